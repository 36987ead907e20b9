package org.apache.flink.weir;

import java.io.PrintStream;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeoutException;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.TestPlan;

/** Writes a line for each test of a class: outcome, class, test, milliseconds and cause. */
final class Results implements TestExecutionListener {
  private final String testClass;
  private final PrintStream out;
  private final Set<TestIdentifier> unfinished = new HashSet<>();
  private TestPlan plan;
  private long since = System.nanoTime();
  private boolean timedOut;
  private boolean closed;

  Results(String testClass, PrintStream out) {
    this.testClass = testClass;
    this.out = out;
  }

  /** The time since a test last started or ended. */
  synchronized Duration silence() {
    return Duration.ofNanos(System.nanoTime() - since);
  }

  /** Returns false if the current test was already marked. */
  synchronized boolean markTimedOut() {
    boolean first = !timedOut;
    timedOut = true;
    return first;
  }

  /** Counts the tests that never ended as failed. */
  synchronized void close() {
    unfinished.forEach(test -> write("FAIL", name(test), new TimeoutException("Did not end")));
    closed = true;
  }

  @Override
  public synchronized void testPlanExecutionStarted(TestPlan started) {
    plan = started;
    plan.getRoots().forEach(root -> unfinished.addAll(testsBelow(root)));
  }

  @Override
  public synchronized void dynamicTestRegistered(TestIdentifier test) {
    unfinished.addAll(testsBelow(test));
  }

  @Override
  public synchronized void executionStarted(TestIdentifier test) {
    since = System.nanoTime();
  }

  @Override
  public synchronized void executionSkipped(TestIdentifier test, String reason) {
    settle(test, "SKIP", null);
  }

  @Override
  public synchronized void executionFinished(TestIdentifier test, TestExecutionResult result) {
    Throwable cause = result.getThrowable().orElse(null);
    if (timedOut) {
      settle(test, "FAIL", new TimeoutException("Timed out"));
    } else if (result.getStatus() == TestExecutionResult.Status.FAILED) {
      cause.printStackTrace();
      if (!settle(test, "FAIL", cause)) {
        write("FAIL", name(test), cause);
      }
    } else if (result.getStatus() == TestExecutionResult.Status.ABORTED) {
      settle(test, "ABORT", cause);
    } else if (test.isTest()) {
      settle(test, "PASS", null);
    }
    // The interrupt that ended one test must not reach the next.
    Thread.interrupted();
    timedOut = false;
    since = System.nanoTime();
  }

  synchronized void write(String outcome, String test, Throwable cause) {
    Throwable root = cause;
    while (root != null && root.getCause() != null) {
      root = root.getCause();
    }
    if (!closed) {
      String text = root == null ? "" : root.toString().replaceAll("\\s+", " ");
      out.printf("%s\t%s\t%s\t%d\t%.300s%n", outcome, testClass, test, silence().toMillis(), text);
      out.flush();
    }
  }

  /** Returns false if no test at or below the node was still open. */
  private boolean settle(TestIdentifier node, String outcome, Throwable cause) {
    List<TestIdentifier> open = testsBelow(node).stream().filter(unfinished::remove).toList();
    open.forEach(test -> write(outcome, name(test), cause));
    return !open.isEmpty();
  }

  private List<TestIdentifier> testsBelow(TestIdentifier node) {
    return node.isTest()
        ? List.of(node)
        : plan.getDescendants(node).stream().filter(TestIdentifier::isTest).toList();
  }

  private static String name(TestIdentifier test) {
    return test.getLegacyReportingName().replaceAll("\\s+", " ");
  }
}
