package weir.host.client;

import org.apache.flink.api.common.JobID;
import org.apache.flink.runtime.client.JobExecutionException;

/** What a failed job throws in main(). */
public final class JobFailure extends JobExecutionException {
  private static final long serialVersionUID = 1L;

  private final String report;

  JobFailure(JobID job, String report, Throwable cause) {
    super(job, "Job execution failed.", cause);
    this.report = report;
  }

  /** Names the job and the subtask, and has the original stack trace. */
  public String report() {
    return report;
  }
}
