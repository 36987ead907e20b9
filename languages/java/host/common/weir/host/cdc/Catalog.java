package weir.host.cdc;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.OptionalLong;
import org.apache.flink.util.function.ThrowingRunnable;
import weir.host.cdc.Inventory.Captured;

/** A connection to the database of a source. The checks throw {@link CdcException}. */
abstract class Catalog implements AutoCloseable {
  static final int TIMEOUT_SECONDS = 10;

  /** When a source is checked. */
  enum Phase {
    /** Nothing may change. */
    DEPLOYMENT,
    /** The source has no state yet. */
    FIRST_START,
    RESTORE,
    /** Only what the stream of changes does not show counts. */
    RUNNING
  }

  final CdcSource source;
  final SourceSettings settings;
  final TableFilter filter;

  private Connection connection;

  Catalog(CdcSource source) throws ReflectiveOperationException {
    this.source = source;
    settings = source.settings();
    filter = source.filter();
  }

  final void use(Connection opened) {
    connection = opened;
  }

  /** Returns warnings. */
  abstract List<String> check(Phase phase) throws SQLException;

  abstract Inventory inventory() throws SQLException;

  /** Stands in for the inventory of a snapshot that has none. */
  Inventory reconstruct(Inventory found) throws SQLException {
    return Inventory.EMPTY;
  }

  /**
   * Refuses what has added or removed rows without a change in the log. Returns {@code found} with
   * what the next comparison needs to know.
   */
  final Inventory compare(Inventory earlier, Inventory found) throws SQLException {
    List<Captured> tables = new ArrayList<>(found.tables());
    for (Captured table : earlier.tables()) {
      // An update of the job may have left the table out.
      if (!filter.includes(table.schema(), table.table())) {
        continue;
      }
      Captured now =
          found.tables().stream()
              .filter(table::matches)
              .findAny()
              .orElseThrow(() ->
                  SourceSettings.lostRows(
                      table.schema() + "." + table.table(), "dropped, detached or renamed"));
      Partitions partitions = new Partitions(this, now, earlier.transaction());
      tables.set(
          found.tables().indexOf(now),
          now.withPartitions(partitions.compareWith(table.partitions())));
    }
    return new Inventory(tables, found.transaction());
  }

  /** The log that the server keeps for the source's replication slot. */
  OptionalLong retainedBytes() throws SQLException {
    return OptionalLong.empty();
  }

  void dropSlot() throws SQLException {}

  final List<List<String>> rows(String query, String... parameters) throws SQLException {
    try (PreparedStatement statement = connection.prepareStatement(query)) {
      statement.setQueryTimeout(TIMEOUT_SECONDS);
      for (int index = 0; index < parameters.length; index++) {
        statement.setString(index + 1, parameters[index]);
      }
      ResultSet result = statement.executeQuery();
      List<List<String>> rows = new ArrayList<>();
      while (result.next()) {
        String[] row = new String[result.getMetaData().getColumnCount()];
        for (int index = 0; index < row.length; index++) {
          row[index] = result.getString(index + 1);
        }
        rows.add(Arrays.asList(row));
      }
      return rows;
    }
  }

  /** The first column. */
  final List<String> values(String query, String... parameters) throws SQLException {
    return rows(query, parameters).stream().map(row -> row.get(0)).toList();
  }

  final void execute(String command) throws SQLException {
    try (Statement statement = connection.createStatement()) {
      statement.setQueryTimeout(TIMEOUT_SECONDS);
      statement.execute(command);
    }
  }

  /** Repeats a failed check, because its queries can see both sides of a concurrent change. */
  static void confirm(ThrowingRunnable<SQLException> check) throws SQLException {
    try {
      check.run();
    } catch (CdcException doubt) {
      check.run();
    }
  }

  static CdcException noTable(String options) {
    return new CdcException(
        "no table that the user can see matches %s. Correct these options, or create the table"
            + " first.",
        options);
  }

  @Override
  public final void close() throws SQLException {
    connection.close();
  }
}
