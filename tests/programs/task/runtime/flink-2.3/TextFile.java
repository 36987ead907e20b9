import org.apache.flink.core.fs.FileSystem.WriteMode;
import org.apache.flink.core.fs.Path;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.legacy.io.TextOutputFormat;

/** A sink that empties its file whenever it is opened. */
final class TextFile {
  private TextFile() {}

  @SuppressWarnings("deprecation")
  static void write(DataStream<String> rows, String path) {
    var format = new TextOutputFormat<String>(new Path(path));
    format.setWriteMode(WriteMode.OVERWRITE);
    rows.writeUsingOutputFormat(format);
  }
}
