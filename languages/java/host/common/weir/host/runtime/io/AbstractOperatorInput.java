package weir.host.runtime.io;

import org.apache.flink.metrics.Counter;
import org.apache.flink.streaming.api.operators.Input;
import org.apache.flink.streaming.api.operators.TwoInputStreamOperator;
import org.apache.flink.streaming.api.watermark.Watermark;
import org.apache.flink.streaming.runtime.io.PushingAsyncDataInput.DataOutput;
import org.apache.flink.streaming.runtime.io.RecordProcessorUtils;
import org.apache.flink.streaming.runtime.metrics.WatermarkGauge;
import org.apache.flink.streaming.runtime.streamrecord.LatencyMarker;
import org.apache.flink.streaming.runtime.streamrecord.RecordAttributes;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import org.apache.flink.util.function.ThrowingConsumer;

/** Calls an operator with the elements of one of its inputs. */
abstract class AbstractOperatorInput implements DataOutput<Object> {
  /** Null for an operator with two inputs. */
  final Input<Object> input;

  final TwoInputStreamOperator<Object, Object, ?> operator;
  final boolean first;
  private final ThrowingConsumer<StreamRecord<Object>, Exception> records;
  private final Counter recordsIn;
  private final WatermarkGauge watermark;

  AbstractOperatorInput(Input<Object> input, Counter recordsIn, WatermarkGauge watermark) {
    this.input = input;
    this.operator = null;
    this.first = true;
    this.records = RecordProcessorUtils.getRecordProcessor(input);
    this.recordsIn = recordsIn;
    this.watermark = watermark;
  }

  AbstractOperatorInput(
      TwoInputStreamOperator<Object, Object, ?> operator,
      boolean first,
      Counter recordsIn,
      WatermarkGauge watermark) {
    this.input = null;
    this.operator = operator;
    this.first = first;
    this.records =
        first
            ? RecordProcessorUtils.getRecordProcessor1(operator)
            : RecordProcessorUtils.getRecordProcessor2(operator);
    this.recordsIn = recordsIn;
    this.watermark = watermark;
  }

  @Override
  public void emitRecord(StreamRecord<Object> record) throws Exception {
    recordsIn.inc();
    records.accept(record);
  }

  @Override
  public void emitWatermark(Watermark mark) throws Exception {
    watermark.setCurrentWatermark(mark.getTimestamp());
    if (input != null) {
      input.processWatermark(mark);
    } else if (first) {
      operator.processWatermark1(mark);
    } else {
      operator.processWatermark2(mark);
    }
  }

  @Override
  public void emitWatermarkStatus(WatermarkStatus status) throws Exception {
    if (input != null) {
      input.processWatermarkStatus(status);
    } else if (first) {
      operator.processWatermarkStatus1(status);
    } else {
      operator.processWatermarkStatus2(status);
    }
  }

  @Override
  public void emitLatencyMarker(LatencyMarker marker) throws Exception {
    if (input != null) {
      input.processLatencyMarker(marker);
    } else if (first) {
      operator.processLatencyMarker1(marker);
    } else {
      operator.processLatencyMarker2(marker);
    }
  }

  @Override
  public void emitRecordAttributes(RecordAttributes attributes) throws Exception {
    if (input != null) {
      input.processRecordAttributes(attributes);
    } else if (first) {
      operator.processRecordAttributes1(attributes);
    } else {
      operator.processRecordAttributes2(attributes);
    }
  }
}
