package weir.host.state;

import java.util.Arrays;
import weir.host.bridge.KeyValueStore;

/**
 * The changes that the store does not have yet: changed values and cells, and earlier changes.
 *
 * <p>A deletion goes to the log at once, so a deleted cell needs no memory. Reads of the store may
 * miss any change until {@link #publish}. Whoever forgets a change must therefore publish before
 * the next read that could be affected.
 */
final class WriteBuffer {
  /** The log may grow to this size rather than wait for a snapshot that is being written. */
  private static final int MAX_LOG_BYTES = 4 << 20;

  private static final int INITIAL_CELLS = 64;

  final ValueLog values = new ValueLog();
  private final KeyValueStore store;
  private Cell[] changed = new Cell[INITIAL_CELLS];
  private int count;
  private int epoch = 1;
  private ChangeBatch log = new ChangeBatch();
  private FrozenChanges frozen;
  private boolean unpublished;
  private volatile boolean closed;

  WriteBuffer(KeyValueStore store) {
    this.store = store;
  }

  /** Must precede each change to a cell's value, other than its deletion. */
  void beforeChange(Cell cell) {
    if (cell.epoch == epoch) {
      return;
    }
    if (preserveFrozen(cell)) {
      cell.value = cell.value.clone();
    }
    cell.stored |= cell.value != null;
    if (count == changed.length) {
      changed = Arrays.copyOf(changed, 2 * count);
    }
    cell.epoch = epoch;
    cell.slot = count;
    changed[count++] = cell;
  }

  /** Makes the cell absent. Returns whether the store is affected. */
  boolean delete(Cell cell) {
    boolean stored = cell.stored;
    if (cell.epoch == epoch) {
      unlist(cell);
    } else {
      preserveFrozen(cell);
      stored |= cell.value != null;
    }
    cell.epoch = 0;
    cell.stored = false;
    cell.value = null;
    cell.length = 0;
    if (stored) {
      delete(cell.key);
    }
    return stored;
  }

  /** Deletes a key that has no cell. */
  void delete(byte[] key) {
    log.delete(key);
    writeLogIfFull();
  }

  /** Writes a key that has no cell. */
  void put(byte[] key, byte[] value, int length) {
    log.put(key, value, length);
    writeLogIfFull();
  }

  void put(ValueRecord record) {
    log.put(record);
    writeLogIfFull();
  }

  /** Moves the cell's change, if it has one, to the log. */
  void writeBack(Cell cell) {
    if (cell.epoch == epoch) {
      unlist(cell);
      cell.epoch = 0;
      put(cell.key, cell.value, cell.length);
    }
  }

  /** Makes all changes visible to reads of the store, except those of changed values and cells. */
  void publish() {
    if (unpublished || log.size() > 0) {
      finishSnapshot();
      log.writeTo(store, false);
      unpublished = false;
    }
  }

  /** Makes all changes visible to reads of the store. */
  void flush() {
    for (ChangedValues records = values.takeChanges(); records.hasNext(); ) {
      put(records.next());
    }
    while (count > 0) {
      writeBack(changed[count - 1]);
    }
    publish();
  }

  /** Begins a snapshot of all changes so far. It reads and copies none of them. */
  FrozenChanges freeze(long checkpoint) {
    finishSnapshot();
    store.beginSnapshot(checkpoint);
    ChangedValues records = values.takeChanges();
    frozen = new FrozenChanges(store, checkpoint, log, records, changed, count, () -> closed);
    unpublished |= records.mayHaveAny() || count > 0 || log.size() > 0;
    log = new ChangeBatch();
    changed = new Cell[INITIAL_CELLS];
    count = 0;
    epoch++;
    return frozen;
  }

  /** Nothing else may be left to write the frozen changes of an aborted checkpoint. */
  void checkpointAborted(long checkpoint) {
    if (frozen != null && frozen.checkpoint() == checkpoint) {
      finishSnapshot();
    }
  }

  /** Stops a snapshot that is being written. Thread-safe. */
  void close() {
    closed = true;
  }

  /** Newer changes must not reach the store before the open snapshot is sealed. */
  private void finishSnapshot() {
    if (frozen != null) {
      frozen.writeNow();
      frozen = null;
    }
  }

  private boolean preserveFrozen(Cell cell) {
    if (frozen == null || cell.epoch != epoch - 1 || frozen.isSealed()) {
      return false;
    }
    frozen.preserve(cell);
    return true;
  }

  private void unlist(Cell cell) {
    Cell last = changed[--count];
    last.slot = cell.slot;
    changed[cell.slot] = last;
    changed[count] = null;
  }

  private void writeLogIfFull() {
    if (log.size() < ChangeBatch.TARGET_BYTES
        || frozen != null && !frozen.isSealed() && log.size() < MAX_LOG_BYTES) {
      return;
    }
    finishSnapshot();
    log.writeTo(store, true);
    unpublished = true;
  }
}
