package weir.host.runtime.io;

import org.apache.flink.metrics.Counter;
import org.apache.flink.streaming.api.operators.Input;
import org.apache.flink.streaming.api.operators.TwoInputStreamOperator;
import org.apache.flink.streaming.runtime.metrics.WatermarkGauge;

/** Calls an operator with the elements that this version of Flink has. */
public final class OperatorInput extends AbstractOperatorInput {
  public OperatorInput(Input<Object> input, Counter recordsIn, WatermarkGauge watermark) {
    super(input, recordsIn, watermark);
  }

  public OperatorInput(
      TwoInputStreamOperator<Object, Object, ?> operator,
      boolean first,
      Counter recordsIn,
      WatermarkGauge watermark) {
    super(operator, first, recordsIn, watermark);
  }
}
