package weir.host.client;

import java.util.stream.Stream;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.DeploymentOptions;
import org.apache.flink.core.execution.PipelineExecutor;
import org.apache.flink.core.execution.PipelineExecutorFactory;
import org.apache.flink.core.execution.PipelineExecutorServiceLoader;

/**
 * Sends jobs to Weir. It is also registered as a service, which only environments that a program
 * constructs itself look up.
 */
public final class WeirExecutorFactory
    implements PipelineExecutorFactory, PipelineExecutorServiceLoader {
  static final String NAME = "weir";
  private static volatile WeirExecutor active;

  public WeirExecutorFactory() {}

  /** Returns a loader that selects Weir whatever {@code execution.target} the program sets. */
  static PipelineExecutorServiceLoader activate(WeirExecutor executor) {
    active = executor;
    return new WeirExecutorFactory();
  }

  static WeirExecutor activeExecutor() {
    if (active == null) {
      throw new WeirException("a job can be submitted only from the program's main()");
    }
    return active;
  }

  @Override
  public String getName() {
    return NAME;
  }

  /** Throws for other targets, because Flink's own executors would otherwise take the job. */
  @Override
  public boolean isCompatibleWith(Configuration configuration) {
    String target = configuration.get(DeploymentOptions.TARGET);
    if (!NAME.equalsIgnoreCase(target)) {
      throw new WeirException(Diagnosis.ownEnvironment("'" + target + "' execution environment"));
    }
    return true;
  }

  @Override
  public PipelineExecutor getExecutor(Configuration configuration) {
    return activeExecutor();
  }

  @Override
  public PipelineExecutorFactory getExecutorFactory(Configuration configuration) {
    return this;
  }

  @Override
  public Stream<String> getExecutorNames() {
    return Stream.of(NAME);
  }
}
