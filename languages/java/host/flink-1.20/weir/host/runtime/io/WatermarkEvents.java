package weir.host.runtime.io;

import org.apache.flink.core.memory.DataInputView;
import org.apache.flink.runtime.event.AbstractEvent;
import org.apache.flink.streaming.runtime.io.PushingAsyncDataInput.DataOutput;
import org.apache.flink.streaming.runtime.tasks.StreamTask;

/** Flink 1.20 has no generalized watermarks. */
final class WatermarkEvents {
  WatermarkEvents(StreamTask<?, ?> task, int channels) {}

  static boolean isOne(AbstractEvent event) {
    return false;
  }

  void read(DataInputView bytes, int channel, DataOutput<Object> output) {
    throw new IllegalStateException("Flink 1.20 has no watermark events.");
  }
}
