package weir.host.state;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.execution.Environment;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.CheckpointableKeyedStateBackend;
import org.apache.flink.runtime.state.DefaultOperatorStateBackendBuilder;
import org.apache.flink.runtime.state.OperatorStateBackend;
import org.apache.flink.util.StringUtils;
import weir.host.bridge.KeyValueStore;

/** The state backend of one subtask, whichever backend the program configures. */
public final class WeirStateBackend extends StateBackendBase {
  private static final long serialVersionUID = 1L;

  /** Flink passes the operator's ID only within a text such as {@code Class_<ID>_(1/4)}. */
  private static final Pattern OPERATOR_ID = Pattern.compile("_(\\p{XDigit}{32})_\\(\\d+/\\d+\\)$");

  private final transient Function<OperatorID, KeyValueStore> stores;
  private final transient MemoryBudget budget;
  private final long minShareBytes;
  private final transient Map<OperatorID, WeirKeyedStateBackend<?>> keyed =
      new ConcurrentHashMap<>();

  /**
   * @param stores the store of each keyed operator in the chain
   * @param totalBytes the heap that all caches in this JVM may use together
   * @param minShareBytes one operator's part of that if all slots are in use
   */
  public WeirStateBackend(
      Function<OperatorID, KeyValueStore> stores, long totalBytes, long minShareBytes) {
    this.stores = stores;
    this.budget = MemoryBudget.ofProcess(totalBytes);
    this.minShareBytes = minShareBytes;
  }

  /** Returns null if the operator has no keyed backend yet, or does not prefetch. */
  public KeyPrefetcher prefetcher(OperatorID operator) {
    WeirKeyedStateBackend<?> backend = keyed.get(operator);
    return backend == null ? null : backend.prefetcher();
  }

  /** The heap that an operator's cache uses. Other threads may get a slightly outdated value. */
  public long cachedBytes(OperatorID operator) {
    WeirKeyedStateBackend<?> backend = keyed.get(operator);
    return backend == null ? 0 : backend.cachedBytes();
  }

  @Override
  public <K> CheckpointableKeyedStateBackend<K> createKeyedStateBackend(
      KeyedStateBackendParameters<K> parameters) throws Exception {
    OperatorID operator = operatorId(parameters.getOperatorIdentifier());
    Configuration config = parameters.getEnv().getJobConfiguration();
    KeyValueStore store = stores.apply(operator);
    // All of PyFlink's operators have this word in the name of their class.
    WeirKeyedStateBackend<K> backend =
        parameters.getOperatorIdentifier().contains("Python")
            ? new SharedKeyedStateBackend<>(parameters, config, store, budget, minShareBytes)
            : new WeirKeyedStateBackend<>(parameters, config, store, budget, minShareBytes);
    keyed.put(operator, backend);
    return backend;
  }

  @Override
  public OperatorStateBackend createOperatorStateBackend(OperatorStateBackendParameters parameters)
      throws Exception {
    Environment environment = parameters.getEnv();
    return new DefaultOperatorStateBackendBuilder(
            environment.getUserCodeClassLoader().asClassLoader(),
            environment.getExecutionConfig(),
            true,
            parameters.getStateHandles(),
            parameters.getCancelStreamRegistry())
        .build();
  }

  @Override
  public boolean supportsNoClaimRestoreMode() {
    return true;
  }

  @Override
  public boolean supportsSavepointFormat(SavepointFormatType format) {
    return format == SavepointFormatType.NATIVE;
  }

  private static OperatorID operatorId(String identifier) {
    Matcher matcher = OPERATOR_ID.matcher(identifier);
    if (!matcher.find()) {
      throw new IllegalArgumentException("No operator ID in '" + identifier + "'.");
    }
    return new OperatorID(StringUtils.hexStringToByte(matcher.group(1)));
  }
}
