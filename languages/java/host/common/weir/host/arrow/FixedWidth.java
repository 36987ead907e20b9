package weir.host.arrow;

import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.time.temporal.ChronoField;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.types.logical.DecimalType;
import org.apache.flink.table.types.logical.LogicalType;

/** Stores the values of a type that has a {@link SqlTypes#width}. */
interface FixedWidth {
  /** Throws an IllegalArgumentException if the value is out of range. */
  void put(ByteBuffer data, int offset, Object value);

  static FixedWidth of(LogicalType type) {
    return switch (type.getTypeRoot()) {
      case TINYINT -> (data, offset, value) -> data.put(offset, (Byte) value);
      case SMALLINT -> (data, offset, value) -> data.putShort(offset, (Short) value);
      case INTEGER, DATE, INTERVAL_YEAR_MONTH ->
          (data, offset, value) -> data.putInt(offset, (Integer) value);
      case BIGINT, INTERVAL_DAY_TIME -> (data, offset, value) -> data.putLong(offset, (Long) value);
      case FLOAT -> (data, offset, value) -> data.putFloat(offset, (Float) value);
      case DOUBLE -> (data, offset, value) -> data.putDouble(offset, (Double) value);
      case TIME_WITHOUT_TIME_ZONE -> FixedWidth::putTime;
      case DECIMAL -> decimals((DecimalType) type);
      case TIMESTAMP_WITHOUT_TIME_ZONE, TIMESTAMP_WITH_LOCAL_TIME_ZONE -> timestamps(type);
      default -> throw new IllegalArgumentException("no Arrow type for " + type);
    };
  }

  private static void putTime(ByteBuffer data, int offset, Object value) {
    int millis = (Integer) value;
    if (!ChronoField.MILLI_OF_DAY.range().isValidValue(millis)) {
      throw outOfRange("TIME");
    }
    data.putInt(offset, millis);
  }

  private static FixedWidth decimals(DecimalType type) {
    return (data, offset, value) -> {
      var decimal = (DecimalData) value;
      if (decimal.scale() != type.getScale() || decimal.precision() > type.getPrecision()) {
        decimal =
            DecimalData.fromBigDecimal(
                decimal.toBigDecimal(), type.getPrecision(), type.getScale());
      }
      if (decimal == null) {
        throw outOfRange(type.toString());
      } else if (decimal.isCompact()) {
        long unscaled = decimal.toUnscaledLong();
        data.putLong(offset, unscaled).putLong(offset + 8, unscaled >> 63);
      } else {
        BigInteger unscaled = decimal.toBigDecimal().unscaledValue();
        data.putLong(offset, unscaled.longValue())
            .putLong(offset + 8, unscaled.shiftRight(64).longValue());
      }
    };
  }

  private static FixedWidth timestamps(LogicalType type) {
    int ticks = SqlTypes.ticksPerMillisecond(type);
    int nanosPerTick = 1_000_000 / ticks;
    String advice =
        nanosPerTick == 1 ? " (the years 1678 to 2261); declare a precision of at most 6" : "";
    return (data, offset, value) -> {
      var time = (TimestampData) value;
      try {
        long whole = Math.multiplyExact(time.getMillisecond(), ticks);
        data.putLong(offset, Math.addExact(whole, time.getNanoOfMillisecond() / nanosPerTick));
      } catch (ArithmeticException overflow) {
        throw outOfRange(type + advice);
      }
    };
  }

  private static IllegalArgumentException outOfRange(String type) {
    return new IllegalArgumentException("a value outside of the range of " + type);
  }
}
