package weir.host.state;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.util.concurrent.CancellationException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import weir.host.bridge.KeyValueStore;

/**
 * The changes of one checkpoint interval, which are written while the task continues. Thread-safe.
 *
 * <p>The cells are shared with the task. Before it changes one, the task replaces the cell's slot
 * with a copy. The writer claims a slot after reading the cell, so a successful claim proves that
 * it read the value of the checkpoint.
 */
final class FrozenChanges {
  private static final VarHandle SLOTS = MethodHandles.arrayElementVarHandle(Cell[].class);
  private static final int MAX_WAITS_FOR_ROOM = 1000;

  private final KeyValueStore store;
  private final long checkpoint;
  private final int count;
  private final BooleanSupplier closed;
  private volatile Cell[] cells;
  private ChangeBatch batch;
  private ChangedValues values;
  private int written;
  private Throwable failure;

  /** {@code log} has the changes that precede those of the values and cells. */
  FrozenChanges(
      KeyValueStore store,
      long checkpoint,
      ChangeBatch log,
      ChangedValues values,
      Cell[] cells,
      int count,
      BooleanSupplier closed) {
    this.store = store;
    this.checkpoint = checkpoint;
    this.batch = log;
    this.values = values;
    this.cells = cells;
    this.count = count;
    this.closed = closed;
  }

  long checkpoint() {
    return checkpoint;
  }

  boolean isSealed() {
    return cells == null;
  }

  /** Keeps the cell's current value for the snapshot. That array must not be modified any more. */
  void preserve(Cell cell) {
    Cell[] slots = cells;
    if (slots != null) {
      Cell copy = new Cell(cell.state, cell.key, cell.value);
      copy.length = cell.length;
      SLOTS.compareAndSet(slots, cell.slot, cell, copy);
    }
  }

  /** Writes the rest and seals the snapshot. */
  void writeNow() {
    while (!isSealed()) {
      writeBatch();
    }
  }

  /** As {@link #writeNow}, but avoids waiting inside the store, which would block the task. */
  void writeInBackground() {
    while (!isSealed()) {
      for (int i = 0; i < MAX_WAITS_FOR_ROOM && !closed.getAsBoolean() && !store.hasRoom(); i++) {
        LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(1));
      }
      writeBatch();
    }
  }

  private synchronized void writeBatch() {
    if (isSealed()) {
      return;
    }
    if (closed.getAsBoolean()) {
      throw new CancellationException("The state backend is closed.");
    }
    // The cache regards these changes as written, so no later snapshot may succeed without them.
    if (failure != null) {
      throw new IllegalStateException("Failed to write checkpoint " + checkpoint + ".", failure);
    }
    try {
      packAndWrite(cells);
    } catch (RuntimeException | Error cause) {
      failure = cause;
      throw cause;
    }
  }

  private void packAndWrite(Cell[] slots) {
    while (written < count && batch.size() < ChangeBatch.TARGET_BYTES) {
      Cell cell = (Cell) SLOTS.getVolatile(slots, written);
      byte[] value = cell.value;
      int length = cell.length;
      if (SLOTS.compareAndSet(slots, written, cell, (Cell) null)) {
        batch.put(cell.key, value, length);
        written++;
      }
    }
    while (values.hasNext() && batch.size() < ChangeBatch.TARGET_BYTES) {
      batch.put(values.next());
    }
    if (batch.size() > 0) {
      batch.writeTo(store, true);
    }
    if (written == count && !values.hasNext()) {
      store.seal();
      batch = null;
      values = null;
      cells = null;
    }
  }
}
