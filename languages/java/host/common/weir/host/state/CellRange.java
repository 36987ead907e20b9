package weir.host.state;

import java.util.Arrays;
import java.util.TreeMap;

/**
 * The cached cells of one map or list. Their keys begin with the key of this entry.
 *
 * <p>Within the known interval, a key without a cell is absent. Outside it, such a key has to be
 * read from the store, and a deleted key keeps a cell without a value.
 */
final class CellRange extends Entry {
  static final int TREE_NODE_BYTES = 32;
  private static final int OVERHEAD_BYTES = 136;

  final TreeMap<byte[], Cell> cells = new TreeMap<>(Arrays::compareUnsigned);

  /** The inclusive start of the known interval, or null if there is none. */
  byte[] knownFrom;

  /** The exclusive end of the known interval, or null if it includes the last key. */
  byte[] knownTo;

  /** The last chunk of a list, if elements can be appended to it. */
  Cell tail;

  long cellBytes;

  CellRange(CachedState state, byte[] prefix, boolean known) {
    super(state, prefix);
    knownFrom = known ? prefix : null;
  }

  @Override
  long weight() {
    return OVERHEAD_BYTES + key.length + cellBytes;
  }

  boolean isComplete() {
    return knownFrom == key && knownTo == null;
  }

  boolean knows(byte[] cellKey) {
    return isComplete() || startsBy(cellKey) && !endsBy(cellKey);
  }

  /** Whether the known interval has this key or ends exactly at it. */
  boolean reaches(byte[] cellKey) {
    return knows(cellKey) || Arrays.equals(cellKey, knownTo);
  }

  boolean endsBy(byte[] cellKey) {
    return knownTo != null && Arrays.compareUnsigned(knownTo, cellKey) <= 0;
  }

  private boolean startsBy(byte[] cellKey) {
    return knownFrom != null && Arrays.compareUnsigned(knownFrom, cellKey) <= 0;
  }
}
