package weir.host.observe;

import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.stream.Collectors;
import org.apache.flink.runtime.metrics.util.MetricUtils;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.JsonNodeFactory;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Frame;
import weir.host.bridge.Messages.CollectMetrics;

/** Runs for the life of a worker process. It reports metrics, and who calls {@code System.exit}. */
public final class WorkerObserver {
  private static final int EXIT_FRAMES = 12;

  private WorkerObserver() {}

  /** Answers each request on the endpoint with the current metrics. */
  public static void run(long handle) {
    Runtime.getRuntime().addShutdownHook(new Thread(WorkerObserver::reportExit, "weir-exit"));
    MetricUtils.instantiateStatusMetrics(TaskMetrics.root(Registry.open()).addGroup("Status"));
    Endpoint endpoint = new Endpoint(handle);
    for (Frame request = endpoint.next(); request != null; request = endpoint.next()) {
      int limit = new CollectMetrics(request.message()).limit();
      endpoint.call(MetricsReport.of(Registry.everything(), limit));
    }
  }

  /** The task manager turns a log line with {@code cause} into the job's failure message. */
  private static void reportExit() {
    Thread.getAllStackTraces().values().stream()
        .flatMap(stack -> exitCallers(stack).stream())
        .findFirst()
        .ifPresent(callers ->
            System.err.println(
                "\n"
                    + JsonNodeFactory.instance
                        .objectNode()
                        .put("cause", "exit")
                        .put("message", "the program called System.exit()" + callers)));
  }

  private static Optional<String> exitCallers(StackTraceElement[] stack) {
    List<StackTraceElement> frames = Arrays.asList(stack);
    if (frames.stream().noneMatch(WorkerObserver::isExit)) {
      return Optional.empty();
    }
    return Optional.of(
        frames.stream()
            .dropWhile(frame -> !isExit(frame))
            .dropWhile(WorkerObserver::isExit)
            .limit(EXIT_FRAMES)
            .map(frame -> "\n\tat " + frame)
            .collect(Collectors.joining()));
  }

  private static boolean isExit(StackTraceElement frame) {
    return frame.getMethodName().equals("exit") && frame.getClassName().startsWith("java.lang.");
  }
}
