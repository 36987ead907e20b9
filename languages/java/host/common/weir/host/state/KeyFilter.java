package weir.host.state;

/** A Bloom filter of key hashes. A key's bits are in one word, so a probe is one memory access. */
final class KeyFilter {
  /** Beyond this load, more than a sixth of the probes for absent keys are false positives. */
  private static final int MAX_KEYS_PER_WORD = 16;

  private static final int MAX_WORDS = 1 << 27;
  private static final long MIX = 0x9e3779b97f4a7c15L;

  private final long[] words;
  private long keys;

  KeyFilter(long bytes) {
    words = new long[(int) Math.max(1, Math.min(bytes / Long.BYTES, MAX_WORDS))];
  }

  void add(int hash) {
    if (!mayContain(hash)) {
      words[index(hash)] |= bits(hash);
      keys++;
    }
  }

  boolean mayContain(int hash) {
    return (~words[index(hash)] & bits(hash)) == 0;
  }

  boolean isFull() {
    return keys > (long) words.length * MAX_KEYS_PER_WORD;
  }

  long bytes() {
    return (long) words.length * Long.BYTES;
  }

  private int index(int hash) {
    return (int) (Integer.toUnsignedLong(hash) * words.length >>> Integer.SIZE);
  }

  /** A shift uses only the low six bits of its distance. */
  private static long bits(int hash) {
    long mixed = hash * MIX;
    return 1L << (mixed >>> 58)
        | 1L << (mixed >>> 52)
        | 1L << (mixed >>> 46)
        | 1L << (mixed >>> 40);
  }
}
