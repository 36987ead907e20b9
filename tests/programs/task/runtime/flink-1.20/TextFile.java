import org.apache.flink.core.fs.FileSystem.WriteMode;
import org.apache.flink.streaming.api.datastream.DataStream;

/** A sink that empties its file whenever it is opened. */
final class TextFile {
  private TextFile() {}

  @SuppressWarnings("deprecation")
  static void write(DataStream<String> rows, String path) {
    rows.writeAsText(path, WriteMode.OVERWRITE);
  }
}
