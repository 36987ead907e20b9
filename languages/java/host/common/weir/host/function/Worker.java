package weir.host.function;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.ExecutionConfig;
import org.apache.flink.api.common.TaskInfoImpl;
import org.apache.flink.api.common.functions.util.RuntimeUDFContext;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.PipelineOptions;
import org.apache.flink.metrics.groups.UnregisteredMetricsGroup;
import org.apache.flink.table.functions.FunctionContext;
import org.apache.flink.table.functions.UserDefinedFunction;
import org.apache.flink.util.InstantiationUtil;
import weir.host.arrow.ArrowReader;
import weir.host.bridge.Messages.FunctionSetup;
import weir.host.library.RuntimeLibrary;
import weir.host.library.UserClassLoaders;

/**
 * Opens the functions of one subtask, answers batches until the task manager disconnects, and
 * closes them.
 */
public final class Worker {
  private final Channel channel;
  private final FunctionSetup setup;
  private final Map<String, String> settings;
  private final ClassLoader loader;

  /** As in Flink, the calls of an operator share equal function objects. */
  private final Map<String, UserDefinedFunction> instances = new HashMap<>();

  private final Deque<Call> opened = new ArrayDeque<>();

  private Worker(Channel channel) {
    this.channel = channel;
    setup = new FunctionSetup(channel.receive(Channel.SETUP));
    settings = setup.settings();
    RuntimeLibrary.initializeFileSystems(Configuration.fromMap(settings));
    loader = UserClassLoaders.ofPaths(setup.jarPaths(), Configuration.fromMap(settings));
    Thread.currentThread().setContextClassLoader(loader);
  }

  public static void main(String[] arguments) {
    ChildProcess.run(channel -> new Worker(channel).run());
  }

  private void run() {
    try {
      serve();
    } catch (Failure failure) {
      failure.send(channel);
      // Under backpressure the message is read late, and an earlier exit would look like a crash.
      channel.waitUntilClosed();
    } finally {
      opened.forEach(Worker::close);
    }
  }

  private void serve() {
    List<CallSpec> specs = setup.calls().stream().map(CallSpec::of).toList();
    List<Call> calls = specs.stream().map(this::load).toList();
    var input = new ArrowReader(CallSpec.inputType(specs), false);
    var failed = new FailedRows(setup.deadLetters());
    var progress = new Progress(channel);
    Evaluation evaluation =
        specs.get(0).isTable()
            ? TableEvaluation.attach(calls.get(0), failed, channel, progress)
            : new ScalarEvaluation(calls, failed);
    FunctionContext context = context();
    calls.forEach(call -> open(call, context));
    channel.send(Channel.READY, "");
    while (true) {
      int rows = input.load(channel.receive(Channel.BATCH));
      for (int row = 0; row < rows; row++) {
        evaluation.evaluate(input, row);
        progress.advance();
      }
      channel.send(Channel.BATCH, evaluation.finish());
    }
  }

  private Call load(CallSpec spec) {
    try {
      Signature signature =
          new Resolver(loader, Configuration.fromMap(settings)).resolve(spec.code());
      String identity = signature.function().functionIdentifier();
      if (!instances.containsKey(identity)) {
        // Flink runs a deserialized copy, so a function may rely on readObject().
        instances.put(identity, InstantiationUtil.clone(signature.function(), loader));
      }
      return new Call(spec, signature, instances.get(identity), loader);
    } catch (ExceptionInInitializerError thrown) {
      throw Failure.raised(spec.name(), thrown);
    } catch (Exception | LinkageError thrown) {
      throw Failure.fatal(spec.name(), "cannot be loaded: " + Traces.summarize(thrown));
    }
  }

  private FunctionContext context() {
    Configuration parameters = Configuration.fromMap(settings);
    parameters
        .getOptional(PipelineOptions.GLOBAL_JOB_PARAMETERS)
        .ifPresent(entries -> entries.forEach(parameters::setString));
    var execution = new ExecutionConfig();
    execution.setGlobalJobParameters(parameters);
    var task =
        new TaskInfoImpl(
            setup.taskName(),
            Math.max(setup.parallelism(), setup.maxParallelism()),
            setup.subtaskIndex(),
            setup.parallelism(),
            (int) setup.attempt());
    var metrics = UnregisteredMetricsGroup.createOperatorMetricGroup();
    return new FunctionContext(
        new RuntimeUDFContext(task, loader, execution, Map.of(), Map.of(), metrics));
  }

  private void open(Call call, FunctionContext context) {
    if (opened.stream().noneMatch(other -> other.function == call.function)) {
      // Flink also closes a function that has failed to open.
      opened.push(call);
      try {
        call.function.open(context);
      } catch (Throwable thrown) {
        throw Failure.raised(call.spec.name(), thrown);
      }
    }
  }

  private static void close(Call call) {
    try {
      call.function.close();
    } catch (Throwable thrown) {
      System.err.println("while closing: " + Failure.raised(call.spec.name(), thrown).getMessage());
    }
  }
}
