package weir.host.state;

import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.zip.CRC32C;

/**
 * The layout of keys in the store, which {@link KeyedMetadata} versions.
 *
 * <pre>
 * value, reducing, aggregating: key group (2) | state ID (4) | key and namespace
 * map:                          key group (2) | state ID (4) | key and namespace | user key
 * list:                         key group (2) | state ID (4) | key and namespace | chunk (8)
 * timer:                        key group (2) | state ID (4) | timer
 * </pre>
 *
 * <p>Apart from the list's chunk number, what follows the state ID is in Flink's canonical format,
 * as are the values.
 */
final class StoreKeys {
  static final int PREFIX_BYTES = 6;

  private static final int KEY_GROUP_BYTES = 2;
  private static final long MIX = 0x9e3779b97f4a7c15L;
  private static final VarHandle INT =
      MethodHandles.byteArrayViewVarHandle(int[].class, ByteOrder.BIG_ENDIAN);
  private static final VarHandle LONG =
      MethodHandles.byteArrayViewVarHandle(long[].class, ByteOrder.BIG_ENDIAN);

  private StoreKeys() {}

  /** Derived from the name, because subtasks register their states in any order. */
  static int stateId(String name) {
    CRC32C checksum = new CRC32C();
    checksum.update(name.getBytes(StandardCharsets.UTF_8));
    return (int) checksum.getValue();
  }

  static byte[] prefix(int keyGroup, int stateId) {
    byte[] prefix = new byte[PREFIX_BYTES];
    setKeyGroup(prefix, keyGroup);
    setStateId(prefix, stateId);
    return prefix;
  }

  static int keyGroup(byte[] key) {
    return keyGroup(key, 0);
  }

  static int keyGroup(byte[] bytes, int keyStart) {
    return (bytes[keyStart] & 0xff) << 8 | bytes[keyStart + 1] & 0xff;
  }

  static int stateIdAt(byte[] bytes, int keyStart) {
    return (int) INT.get(bytes, keyStart + KEY_GROUP_BYTES);
  }

  static void setKeyGroup(byte[] key, int keyGroup) {
    key[0] = (byte) (keyGroup >>> 8);
    key[1] = (byte) keyGroup;
  }

  static void setStateId(byte[] key, int stateId) {
    INT.set(key, KEY_GROUP_BYTES, stateId);
  }

  static long readLong(byte[] bytes, int offset) {
    return (long) LONG.get(bytes, offset);
  }

  static byte[] chunkKey(byte[] list, long chunk) {
    byte[] key = Arrays.copyOf(list, list.length + Long.BYTES);
    LONG.set(key, list.length, chunk);
    return key;
  }

  /** The smallest key that is greater than {@code key}. */
  static byte[] successor(byte[] key) {
    return Arrays.copyOf(key, key.length + 1);
  }

  /** The first key after all keys with this prefix, or null for the end of the key group. */
  static byte[] prefixEnd(byte[] prefix) {
    for (int i = prefix.length - 1; i >= KEY_GROUP_BYTES; i--) {
      if (prefix[i] != (byte) 0xff) {
        byte[] end = Arrays.copyOf(prefix, i + 1);
        end[i]++;
        return end;
      }
    }
    return null;
  }

  static boolean startsWith(byte[] key, byte[] prefix) {
    return key.length >= prefix.length && equal(prefix, key, prefix.length);
  }

  /** Whether {@code key} equals the first {@code length} bytes of {@code buffer}. */
  static boolean equal(byte[] key, byte[] buffer, int length) {
    if (key.length != length || length < Long.BYTES) {
      return Arrays.equals(key, 0, key.length, buffer, 0, length);
    }
    // Faster than Arrays.equals for typical keys of two or three words.
    int lastWord = length - Long.BYTES;
    for (int i = 0; i < lastWord; i += Long.BYTES) {
      if (readLong(key, i) != readLong(buffer, i)) {
        return false;
      }
    }
    return readLong(key, lastWord) == readLong(buffer, lastWord);
  }

  /** For tables in memory only. */
  static int hash(byte[] key, int length) {
    return hash(key, 0, length);
  }

  static int hash(byte[] key, int from, int length) {
    long hash = length;
    if (length < Long.BYTES) {
      for (int i = 0; i < length; i++) {
        hash = hash << 8 | key[from + i] & 0xff;
      }
    } else {
      int lastWord = length - Long.BYTES;
      for (int i = 0; i < lastWord; i += Long.BYTES) {
        hash = mix(hash ^ readLong(key, from + i));
      }
      hash = mix(hash ^ readLong(key, from + lastWord));
    }
    return (int) mix(hash);
  }

  private static long mix(long value) {
    long product = value * MIX;
    return product ^ product >>> 32;
  }
}
