package weir.host.bridge;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;
import java.util.function.Function;

/**
 * Protobuf's wire format for the classes in {@link Messages}. A getter decodes its field on each
 * call. A setter treats null as absent, and does not copy a message that it is given. Only one
 * field of a oneof may be set.
 *
 * <p>Google's protobuf-java is not used, because its classes come only from protoc, which building
 * Weir does not need, and because programs and connectors would see it beside their own version.
 */
public abstract class WireMessage {
  private static final int VARINT = 0;
  private static final int FIXED_64 = 1;
  private static final int DELIMITED = 2;
  private static final byte[] EMPTY = {};

  /** Converts from and to a stored value. {@code absent} is the stored form of the default. */
  record Type<T>(Object absent, Function<Object, T> read, Function<T, Object> write) {}

  static final Type<Boolean> BOOL = new Type<>(0L, raw -> (Long) raw != 0, flag -> flag ? 1L : 0L);
  static final Type<Integer> INT =
      new Type<>(0L, raw -> ((Long) raw).intValue(), Integer::longValue);
  static final Type<Long> LONG = new Type<>(0L, Long.class::cast, number -> number);
  static final Type<Double> DOUBLE = new Type<>(0.0, Double.class::cast, number -> number);
  static final Type<byte[]> BYTES = new Type<>(EMPTY, byte[].class::cast, bytes -> bytes);
  static final Type<String> STRING =
      new Type<>(
          EMPTY,
          raw -> new String((byte[]) raw, StandardCharsets.UTF_8),
          text -> text.getBytes(StandardCharsets.UTF_8));

  private static final class MapEntry extends WireMessage {
    MapEntry(byte[] bytes) {
      super(bytes);
    }
  }

  /** By field number. A value is a Long, a Double, a byte[] or a WireMessage. */
  private final Map<Integer, List<Object>> fields = new TreeMap<>();

  WireMessage() {}

  WireMessage(byte[] bytes) {
    ByteBuffer input = ByteBuffer.wrap(bytes).order(ByteOrder.LITTLE_ENDIAN);
    while (input.hasRemaining()) {
      int tag = (int) readVarint(input);
      switch (tag & 7) {
        case VARINT -> store(tag >>> 3, readVarint(input));
        case FIXED_64 -> store(tag >>> 3, input.getDouble());
        case DELIMITED -> {
          byte[] content = new byte[Math.toIntExact(readVarint(input))];
          input.get(content);
          store(tag >>> 3, content);
        }
        default -> throw new IllegalArgumentException("Invalid Protobuf tag " + tag);
      }
    }
  }

  public final byte[] encode() {
    ByteArrayOutputStream output = new ByteArrayOutputStream();
    fields.forEach((number, values) -> values.forEach(value -> encode(output, number, value)));
    return output.toByteArray();
  }

  private static void encode(ByteArrayOutputStream output, int number, Object value) {
    if (value instanceof Long integer) {
      writeVarint(output, number << 3 | VARINT);
      writeVarint(output, integer);
    } else if (value instanceof Double real) {
      writeVarint(output, number << 3 | FIXED_64);
      output.writeBytes(
          ByteBuffer.allocate(Double.BYTES).order(ByteOrder.LITTLE_ENDIAN).putDouble(real).array());
    } else {
      byte[] content = value instanceof WireMessage message ? message.encode() : (byte[]) value;
      writeVarint(output, number << 3 | DELIMITED);
      writeVarint(output, content.length);
      output.writeBytes(content);
    }
  }

  private static long readVarint(ByteBuffer input) {
    long value = 0;
    for (int shift = 0; ; shift += 7) {
      byte next = input.get();
      value |= (next & 0x7fL) << shift;
      if (next >= 0) {
        return value;
      }
    }
  }

  private static void writeVarint(ByteArrayOutputStream output, long value) {
    for (; (value & ~0x7fL) != 0; value >>>= 7) {
      output.write((int) value | 0x80);
    }
    output.write((int) value);
  }

  static <E extends Enum<E>> Type<E> enumeration(E[] constants) {
    return new Type<>(0L, raw -> constants[INT.read.apply(raw)], value -> (long) value.ordinal());
  }

  @SuppressWarnings("unchecked")
  static <M extends WireMessage> Type<M> message(Function<byte[], M> parse) {
    return new Type<>(
        EMPTY, raw -> raw instanceof byte[] bytes ? parse.apply(bytes) : (M) raw, value -> value);
  }

  /** The position of the field of a oneof that is set. */
  final int which(int... numbers) {
    for (int position = 0; position < numbers.length; position++) {
      if (fields.containsKey(numbers[position])) {
        return position;
      }
    }
    throw new IllegalStateException("An empty " + getClass().getSimpleName());
  }

  final <T> T read(int number, Type<T> type) {
    return readOptional(number, type).orElseGet(() -> type.read.apply(type.absent));
  }

  final <T> Optional<T> readOptional(int number, Type<T> type) {
    return Optional.ofNullable(fields.get(number))
        .map(values -> type.read.apply(values.get(values.size() - 1)));
  }

  final <T> List<T> readAll(int number, Type<T> type) {
    List<T> all = new ArrayList<>();
    for (Object value : fields.getOrDefault(number, List.of())) {
      if (type.absent instanceof Long && value instanceof byte[] packed) {
        for (ByteBuffer input = ByteBuffer.wrap(packed); input.hasRemaining(); ) {
          all.add(type.read.apply(readVarint(input)));
        }
      } else {
        all.add(type.read.apply(value));
      }
    }
    return all;
  }

  /** Sorted by key. */
  final <T> Map<String, T> readMap(int number, Type<T> type) {
    Map<String, T> map = new TreeMap<>();
    for (WireMessage entry : readAll(number, message(MapEntry::new))) {
      map.put(entry.read(1, STRING), entry.read(2, type));
    }
    return map;
  }

  final <T> void write(int number, Type<T> type, T value) {
    writeAll(number, type, value == null ? List.of() : List.of(value));
  }

  /** Leaves out a default value, as Rust does, so that equal messages have equal bytes. */
  final <T> void writeUnlessDefault(int number, Type<T> type, T value) {
    boolean isDefault = value == null || Objects.deepEquals(type.write.apply(value), type.absent);
    write(number, type, isDefault ? null : value);
  }

  final <T> void writeAll(int number, Type<T> type, Collection<T> values) {
    fields.remove(number);
    values.forEach(value -> append(number, type, value));
  }

  final <T> void writeMap(int number, Type<T> type, Map<String, T> map) {
    fields.remove(number);
    map.forEach((key, value) -> {
      WireMessage entry = new MapEntry(EMPTY);
      entry.write(1, STRING, key);
      entry.write(2, type, value);
      store(number, entry);
    });
  }

  final <T> void append(int number, Type<T> type, T value) {
    store(number, type.write.apply(value));
  }

  private void store(int number, Object value) {
    fields.computeIfAbsent(number, absent -> new ArrayList<>()).add(value);
  }

  @Override
  public final boolean equals(Object other) {
    return other instanceof WireMessage message
        && getClass() == message.getClass()
        && Arrays.equals(encode(), message.encode());
  }

  @Override
  public final int hashCode() {
    return Arrays.hashCode(encode());
  }
}
