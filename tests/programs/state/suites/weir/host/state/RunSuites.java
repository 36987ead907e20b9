package weir.host.state;

import java.io.PrintWriter;
import java.util.Arrays;
import java.util.Set;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.junit.platform.launcher.listeners.TestExecutionSummary;
import weir.host.pojo.PojoPatch;

/** Runs the named test classes of this package, and prints a summary for each. */
public final class RunSuites {
  /** These test queryable state, which Weir does not have. */
  private static final Set<String> EXCLUDED =
      Set.of("testValueStateRace", "testConcurrentMapIfQueryable");

  private RunSuites() {}

  public static void main(String[] classes) {
    PojoPatch.apply();
    long failed = Arrays.stream(classes).filter(name -> !run(name)).count();
    System.exit(failed == 0 ? 0 : 1);
  }

  private static boolean run(String name) {
    PostDiscoveryFilter supported =
        test ->
            FilterResult.includedIf(
                !(test.getSource().orElse(null) instanceof MethodSource method
                    && EXCLUDED.contains(method.getMethodName())));
    SummaryGeneratingListener listener = new SummaryGeneratingListener();
    LauncherFactory.create()
        .execute(
            LauncherDiscoveryRequestBuilder.request()
                .selectors(DiscoverySelectors.selectClass("weir.host.state." + name))
                .filters(supported)
                .build(),
            listener);
    TestExecutionSummary summary = listener.getSummary();
    summary.printFailuresTo(new PrintWriter(System.out, true), 12);
    System.out.printf(
        "%s: %d passed, %d not applicable, %d failed%n",
        name,
        summary.getTestsSucceededCount(),
        summary.getTestsAbortedCount() + summary.getTestsSkippedCount(),
        summary.getTotalFailureCount());
    return summary.getTestsSucceededCount() > 0 && summary.getTotalFailureCount() == 0;
  }
}
