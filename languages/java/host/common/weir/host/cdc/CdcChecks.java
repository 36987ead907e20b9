package weir.host.cdc;

import java.io.IOException;
import java.sql.SQLException;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import weir.host.bridge.Messages.CdcAnswer;
import weir.host.bridge.Messages.TableConnection;
import weir.host.cdc.Catalog.Phase;

/** Checks the databases of a job's sources before it is deployed, and before it starts. */
public final class CdcChecks {
  private static final Logger LOG = LoggerFactory.getLogger(CdcChecks.class);

  private CdcChecks() {}

  /** Changes nothing unless {@code dropsSlots} is set. */
  public static CdcAnswer answer(Collection<CdcSource> sources, boolean dropsSlots) {
    CdcAnswer answer = new CdcAnswer();
    for (CdcSource source : sources) {
      TableConnection result = new TableConnection().table(source.name());
      answer.addToConnections(result);
      if (dropsSlots && source.replicationSlot().isEmpty()) {
        continue;
      }
      try (Catalog catalog = dropsSlots ? source.connectToDropSlot() : source.connect()) {
        if (dropsSlots) {
          catalog.dropSlot();
        } else {
          result.error(String.join("; ", catalog.check(Phase.DEPLOYMENT)));
        }
      } catch (CdcException refusal) {
        result.error(refusal.getMessage()).isFatal(true);
      } catch (SQLException failure) {
        result.error(explain(failure)).isFatal(true);
      }
    }
    return answer;
  }

  /** Also publishes the captured tables. */
  public static void beforeStart(Map<OperatorID, CdcSource> sources, Set<OperatorID> restored)
      throws IOException {
    for (Map.Entry<OperatorID, CdcSource> entry : sources.entrySet()) {
      CdcSource source = entry.getValue();
      if (source.isPostgres() && source.settings().get(SourceSettings.NATIVE).isPresent()) {
        CdcPatches.requirePostgres(source.loader());
      }
      try (Catalog catalog = source.connect()) {
        List<String> warnings =
            catalog.check(restored.contains(entry.getKey()) ? Phase.RESTORE : Phase.FIRST_START);
        warnings.forEach(warning -> LOG.warn("Table '{}': {}", source.name(), warning));
      } catch (CdcException refusal) {
        throw about(source, refusal);
      } catch (SQLException failure) {
        throw unavailable(source, failure);
      }
    }
  }

  static IOException unavailable(CdcSource source, SQLException failure) {
    return new IOException(
        "Cannot look up table '%s' in its database: %s".formatted(source.name(), explain(failure)));
  }

  static CdcException about(CdcSource source, CdcException refusal) {
    return new CdcException("Cannot read table '%s': %s", source.name(), refusal.getMessage());
  }

  private static String explain(SQLException failure) {
    String message = String.valueOf(failure.getMessage()).replaceAll("\\s+", " ");
    return message.contains("Public Key Retrieval")
        ? message + ". Use TLS, or set 'jdbc.properties.allowPublicKeyRetrieval' = 'true'."
        : message;
  }
}
