package weir.host.function;

import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;

/** Reports that rows are being completed, so that a slow batch does not count as a hang. */
final class Progress {
  private static final Duration INTERVAL = Duration.ofMillis(250);

  private final AtomicBoolean hasAdvanced = new AtomicBoolean();

  Progress(Channel channel) {
    ChildProcess.every(
        INTERVAL,
        "progress",
        () -> {
          if (hasAdvanced.getAndSet(false)) {
            channel.send(Channel.PROGRESS, "");
          }
        });
  }

  void advance() {
    hasAdvanced.setOpaque(true);
  }
}
