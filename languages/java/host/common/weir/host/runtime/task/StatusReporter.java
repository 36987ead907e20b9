package weir.host.runtime.task;

import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import org.apache.flink.metrics.groups.OperatorIOMetricGroup;
import org.apache.flink.runtime.metrics.TimerGauge;
import org.apache.flink.runtime.metrics.groups.TaskIOMetricGroup;
import org.apache.flink.streaming.api.operators.MultipleInputStreamOperator;
import org.apache.flink.streaming.api.operators.StreamOperator;
import org.apache.flink.streaming.runtime.tasks.StreamOperatorWrapper;
import weir.host.bridge.Messages.Report;
import weir.host.bridge.Messages.SubtaskMetrics;
import weir.host.cdc.CdcMonitor;
import weir.host.observe.SourceFigures;
import weir.host.observe.TaskMetrics;
import weir.host.runtime.job.Threads;
import weir.host.runtime.protocol.AttemptSpec;
import weir.host.runtime.protocol.Reports;

/** Tells Weir the figures of a running subtask, for the job's status and the autoscaler. */
final class StatusReporter {
  private static final ScheduledExecutorService TIMER =
      Executors.newSingleThreadScheduledExecutor(work -> Threads.create("Weir task status", work));

  private final HostedTask task;
  private final AttemptSpec.Subtask spec;
  private final Backends backends;
  private final TaskMetrics metrics;
  private final CdcMonitor databases;
  private final long startedAt = System.nanoTime();
  private final Stopwatch idle = new Stopwatch();
  private final Stopwatch backpressured = new Stopwatch();
  private final ScheduledFuture<?> schedule;

  StatusReporter(HostedTask task, TaskContext context, TaskMetrics metrics, CdcMonitor databases) {
    this.databases = databases;
    this.task = task;
    this.spec = context.spec();
    this.backends = context.backends();
    this.metrics = metrics;
    TaskIOMetricGroup io = metrics.group().getIOMetricGroup();
    io.getIdleTimeMsPerSecond().registerListener(idle);
    io.registerBackPressureListener(backpressured);
    schedule = TIMER.scheduleWithFixedDelay(this::report, 1, 1, TimeUnit.SECONDS);
  }

  /** Sends the final figures. */
  void stop() {
    schedule.cancel(false);
    report();
  }

  private synchronized void report() {
    OperatorIOMetricGroup head = task.chain().getMainOperator().getMetricGroup().getIOMetricGroup();
    long in =
        task.chain().getMainOperator() instanceof MultipleInputStreamOperator
                || !spec.inputs().isEmpty()
            ? head.getNumRecordsInCounter().getCount()
            : head.getNumRecordsOutCounter().getCount();
    SubtaskMetrics report = new SubtaskMetrics().recordsIn(in);
    report.recordsOut(spec.outputs().isEmpty() ? writtenBySinks() : sent());
    putTimes(report);
    report.memoryBytes(backends.cachedBytes(spec.stores().keySet()));
    long watermark = task.watermark();
    if (watermark != Long.MIN_VALUE) {
      report.watermarkMs(watermark);
    }
    SourceFigures source = metrics.source();
    source.pendingRecords().ifPresent(report::pendingRecords);
    source.behindMs().ifPresent(report::behindMs);
    source.splits().ifPresent(report::splits);
    report.retainedLogBytes(databases.retainedBytes());
    Reports.send(spec.endpoint(), new Report().metrics(report));
  }

  private long sent() {
    return metrics.group().getIOMetricGroup().getNumRecordsOutCounter().getCount();
  }

  /** The records that reached the last operator that handles records, not committables. */
  private long writtenBySinks() {
    long records = 0;
    for (StreamOperatorWrapper<?, ?> wrapper : task.chain().getAllOperators()) {
      StreamOperator<?> operator = wrapper.getStreamOperator();
      if (!EndOfInput.isCommitter(operator)) {
        records = operator.getMetricGroup().getIOMetricGroup().getNumRecordsInCounter().getCount();
      }
    }
    return records;
  }

  private void putTimes(SubtaskMetrics report) {
    long blocked = backpressured.millis();
    long waited = idle.millis();
    long rest =
        Math.max(
            0, TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - startedAt) - blocked - waited);
    // A SourceFunction does not tell when it waits, so its load is unknown.
    boolean measured = task instanceof ChainTask;
    report.backpressuredMs(blocked);
    report.busyMs(measured ? rest : 0);
    report.idleMs(measured ? waited : waited + rest);
  }

  /** Unlike Flink's gauges, this includes the period that is still going on. */
  private static final class Stopwatch implements TimerGauge.StartStopListener {
    private int running;
    private long since;
    private long nanos;

    @Override
    public synchronized void markStart() {
      if (running++ == 0) {
        since = System.nanoTime();
      }
    }

    @Override
    public synchronized void markEnd() {
      if (running > 0 && --running == 0) {
        nanos += System.nanoTime() - since;
      }
    }

    synchronized long millis() {
      return TimeUnit.NANOSECONDS.toMillis(nanos + (running > 0 ? System.nanoTime() - since : 0));
    }
  }
}
