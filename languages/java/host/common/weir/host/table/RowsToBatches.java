package weir.host.table;

import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.streamrecord.LatencyMarker;
import org.apache.flink.streaming.runtime.streamrecord.RecordAttributes;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.tasks.ProcessingTimeService;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import weir.host.arrow.ArrowWriter;

/**
 * Collects a source's rows into Arrow batches. It holds no rows at a barrier, so it has no state.
 */
final class RowsToBatches extends AbstractStreamOperator<byte[]>
    implements OneInputStreamOperator<RowData, byte[]> {
  private static final long serialVersionUID = 1L;
  private static final int ROWS_MAX = 4096;
  private static final long BYTES_MAX = 1 << 20;
  private static final long DELAY_MS = 5;

  private final RowType type;
  private transient ArrowWriter batch;
  private transient boolean hasTimer;

  RowsToBatches(RowType type) {
    this.type = type;
  }

  @Override
  public void open() throws Exception {
    super.open();
    batch = new ArrowWriter(type, true);
  }

  @Override
  public void processElement(StreamRecord<RowData> element) {
    batch.write(element.getValue());
    if (batch.rows() >= ROWS_MAX || batch.bytes() >= BYTES_MAX) {
      flush();
    } else if (!hasTimer) {
      hasTimer = true;
      ProcessingTimeService clock = getProcessingTimeService();
      clock.registerTimer(
          clock.getCurrentProcessingTime() + DELAY_MS,
          time -> {
            hasTimer = false;
            flush();
          });
    }
  }

  @Override
  public void processWatermark(Watermark watermark) throws Exception {
    flush();
    super.processWatermark(watermark);
  }

  @Override
  public void processWatermarkStatus(WatermarkStatus status) throws Exception {
    flush();
    super.processWatermarkStatus(status);
  }

  @Override
  public void prepareSnapshotPreBarrier(long checkpoint) {
    flush();
  }

  @Override
  public void finish() {
    flush();
  }

  private void flush() {
    if (batch.rows() > 0) {
      output.collect(new StreamRecord<>(batch.finish()));
    }
  }

  // Native operators have no use for the other elements.

  @Override
  public void processLatencyMarker(LatencyMarker marker) {}

  @Override
  public void processRecordAttributes(RecordAttributes attributes) {}
}
