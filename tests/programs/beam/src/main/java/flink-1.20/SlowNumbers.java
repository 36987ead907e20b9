import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Arrays;
import org.apache.beam.sdk.Pipeline;
import org.apache.beam.sdk.io.GenerateSequence;
import org.apache.beam.sdk.options.PipelineOptionsFactory;
import org.apache.beam.sdk.transforms.MapElements;
import org.apache.beam.sdk.transforms.ProcessFunction;
import org.apache.beam.sdk.values.TypeDescriptors;

/**
 * Writes numbers slowly, each thread into a file of its own. Arguments: the directory, how many
 * numbers or -1, and Beam's options.
 */
public final class SlowNumbers {
  private SlowNumbers() {}

  public static void main(String[] arguments) {
    String directory = arguments[0];
    long count = Long.parseLong(arguments[1]);
    String[] options = Arrays.copyOfRange(arguments, 2, arguments.length);
    Pipeline pipeline = Pipeline.create(PipelineOptionsFactory.fromArgs(options).create());
    pipeline
        .apply(count < 0 ? GenerateSequence.from(0) : GenerateSequence.from(0).to(count))
        .apply(
            MapElements.into(TypeDescriptors.longs())
                .via((ProcessFunction<Long, Long>) number -> write(directory, number)));
    pipeline.run();
  }

  private static long write(String directory, long number)
      throws IOException, InterruptedException {
    Thread.sleep(2);
    String thread = ProcessHandle.current().pid() + "-" + Thread.currentThread().threadId();
    Files.writeString(
        Path.of(directory, thread),
        number + "\n",
        StandardOpenOption.CREATE,
        StandardOpenOption.APPEND);
    return number;
  }
}
