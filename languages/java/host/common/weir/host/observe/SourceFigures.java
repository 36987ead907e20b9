package weir.host.observe;

import java.util.List;
import java.util.LongSummaryStatistics;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;

/**
 * What a source subtask's connector reports about its input, for the autoscaler and health checks.
 *
 * @param pendingRecords unread records
 * @param behindMs the distance from the newest record
 * @param splits the Kafka partitions or Kinesis shards that it reads
 */
public record SourceFigures(
    OptionalLong pendingRecords, OptionalLong behindMs, OptionalInt splits) {
  private static final String PENDING = "pendingRecords";
  private static final String KAFKA_LAG = "records-lag-max";
  private static final String KINESIS_LAG = "millisBehindLatest";

  /** Gauges that exist once for each split. The plural is that of {@code FlinkKafkaConsumer}. */
  private static final Set<String> PER_SPLIT =
      Set.of("currentOffset", "currentOffsets", KINESIS_LAG);

  static SourceFigures of(List<Registered> metrics) {
    LongSummaryStatistics pending = values(metrics, PENDING);
    OptionalLong pendingRecords =
        pending.getCount() > 0
            ? OptionalLong.of(pending.getSum())
            : maximum(values(metrics, KAFKA_LAG));
    int splits = (int) metrics.stream().filter(it -> PER_SPLIT.contains(it.name())).count();
    return new SourceFigures(
        pendingRecords,
        maximum(values(metrics, KINESIS_LAG)),
        splits > 0 ? OptionalInt.of(splits) : OptionalInt.empty());
  }

  /** Connectors report a negative value until they know the real one. */
  private static LongSummaryStatistics values(List<Registered> metrics, String name) {
    return metrics.stream()
        .filter(it -> it.name().equals(name))
        .flatMapToDouble(it -> it.value().stream())
        .filter(value -> value >= 0)
        .mapToLong(value -> (long) value)
        .summaryStatistics();
  }

  private static OptionalLong maximum(LongSummaryStatistics values) {
    return values.getCount() > 0 ? OptionalLong.of(values.getMax()) : OptionalLong.empty();
  }
}
