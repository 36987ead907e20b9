package weir.host.runtime.task;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.RejectedExecutionException;
import org.apache.flink.api.common.operators.MailboxExecutor;
import org.apache.flink.util.function.RunnableWithException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Runs actions on a task's thread, in order, from the moment when its operators are open. */
final class Mail {
  private static final Logger LOG = LoggerFactory.getLogger(Mail.class);

  private final List<RunnableWithException> early = new ArrayList<>();
  private MailboxExecutor mailbox;

  synchronized void open(MailboxExecutor executor) {
    mailbox = executor;
    early.forEach(this::post);
    early.clear();
  }

  synchronized void post(RunnableWithException action) {
    if (mailbox == null) {
      early.add(action);
      return;
    }
    try {
      mailbox.execute(action, "A message from Weir");
    } catch (RejectedExecutionException closed) {
      LOG.debug("Dropped a message for a task that has ended", closed);
    }
  }
}
