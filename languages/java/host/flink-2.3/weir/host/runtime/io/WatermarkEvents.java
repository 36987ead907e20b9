package weir.host.runtime.io;

import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import org.apache.flink.core.memory.DataInputView;
import org.apache.flink.runtime.event.AbstractEvent;
import org.apache.flink.runtime.event.WatermarkEvent;
import org.apache.flink.streaming.runtime.io.PushingAsyncDataInput.DataOutput;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import org.apache.flink.streaming.runtime.watermark.AbstractInternalWatermarkDeclaration;
import org.apache.flink.streaming.runtime.watermark.WatermarkCombiner;
import org.apache.flink.streaming.util.watermark.WatermarkUtils;
import org.apache.flink.util.function.FunctionUtils;
import weir.host.runtime.protocol.UnsupportedFeatureException;

/** Merges the generalized watermarks of DataStream API V2 over the channels of an input. */
final class WatermarkEvents {
  private final Map<String, WatermarkCombiner> combiners = new HashMap<>();

  WatermarkEvents(StreamTask<?, ?> task, int channels) {
    Set<AbstractInternalWatermarkDeclaration<?>> declarations =
        task.getConfiguration().getWatermarkDeclarations(task.getUserCodeClassLoader());
    WatermarkUtils.addEventTimeWatermarkCombinerIfNeeded(declarations, combiners, channels);
    for (AbstractInternalWatermarkDeclaration<?> declaration : declarations) {
      if (declaration.isAligned()) {
        throw new UnsupportedFeatureException(
            "aligned watermark declarations",
            task.getName(),
            "Declare the watermark '%s' with WatermarkDeclarations.newBuilder()."
                .formatted(declaration.getIdentifier()));
      }
      combiners.computeIfAbsent(
          declaration.getIdentifier(),
          identifier -> declaration.createWatermarkCombiner(channels, () -> {}));
    }
  }

  static boolean isOne(AbstractEvent event) {
    return event instanceof WatermarkEvent;
  }

  void read(DataInputView bytes, int channel, DataOutput<Object> output) throws Exception {
    WatermarkEvent event = new WatermarkEvent();
    event.read(bytes);
    combiners
        .get(event.getWatermark().getIdentifier())
        .combineWatermark(
            event.getWatermark(),
            channel,
            FunctionUtils.uncheckedConsumer(
                merged -> output.emitWatermark(new WatermarkEvent(merged, false))));
  }
}
