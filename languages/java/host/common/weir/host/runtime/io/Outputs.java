package weir.host.runtime.io;

import java.io.IOException;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.apache.flink.runtime.execution.CancelTaskException;
import org.apache.flink.runtime.io.AvailabilityProvider;
import org.apache.flink.runtime.io.network.api.writer.ResultPartitionWriter;
import org.apache.flink.runtime.metrics.TimerGauge;
import weir.host.bridge.Channels;

/**
 * The outgoing edges of a subtask, and their backpressure.
 *
 * <p>While Weir has no room, the outputs are unavailable: Flink's mailbox then stops reading input
 * but still runs timers and notifications. An operator that keeps emitting within one call, and the
 * thread of a legacy source, are blocked after a bounded overdraft.
 */
public final class Outputs implements AvailabilityProvider {
  private static final long OVERDRAFT_BUFFERS = 2;

  private final Channels channels;
  private final TimerGauge blockedTime;
  private final EdgeWriter[] writers;
  private volatile CompletableFuture<?> available = AVAILABLE;
  private volatile long overdraft;
  private volatile long largestOverdrawn;
  private volatile boolean cancelled;
  private volatile boolean cutShort;

  /**
   * One of Flink's outputs. In a batch graph it may have several consumers of equal parallelism,
   * for which Weir has consecutive outputs.
   *
   * @param keyGroups the maximum parallelism of the consumers
   */
  public record Edge(int firstOutput, int consumers, int channels, int keyGroups) {}

  public Outputs(Channels channels, List<Edge> edges, TimerGauge blockedTime) {
    this.channels = channels;
    this.blockedTime = blockedTime;
    writers = new EdgeWriter[edges.size()];
    Arrays.setAll(writers, output -> new EdgeWriter(this, edges.get(output)));
  }

  public ResultPartitionWriter[] writers() {
    return writers;
  }

  @Override
  public CompletableFuture<?> getAvailableFuture() {
    return available;
  }

  public void flush() {
    for (EdgeWriter writer : writers) {
      writer.flushAll();
    }
  }

  /** Makes the outputs available if Weir has room. Otherwise Weir will say when it has. */
  public synchronized void checkForRoom() {
    if (available != AVAILABLE && (cancelled || channels.flush())) {
      CompletableFuture<?> waiting = available;
      available = AVAILABLE;
      overdraft = 0;
      largestOverdrawn = 0;
      waiting.complete(null);
    }
  }

  /** A drain ends the subtask's data, of which there is more if the job is restored. */
  public void cutShort() {
    cutShort = true;
  }

  public boolean isCutShort() {
    return cutShort;
  }

  /** Releases a blocked writer and makes later writes fail. */
  public void cancel() {
    cancelled = true;
    checkForRoom();
  }

  void barrier(long checkpoint) {
    flush();
    channels.barrier(checkpoint);
  }

  void send(Edge edge, int channel, byte[] bytes, int length) {
    for (int consumer = 0; consumer < edge.consumers() && !cancelled; consumer++) {
      if (!channels.send(edge.firstOutput() + consumer, channel, bytes, length)) {
        overdraw(length);
      }
    }
  }

  /** The slowest consumer of an edge holds up the others, so the first stands for all. */
  int chunkBytes(Edge edge, int channel) {
    return cancelled ? 0 : channels.chunkBytes(edge.firstOutput(), channel);
  }

  /** Called by the writing thread, which must hold no buffer's lock. */
  void limitOverdraft(int bufferBytes) throws IOException {
    if (overdraft > OVERDRAFT_BUFFERS * Math.max(bufferBytes, largestOverdrawn)) {
      awaitRoom();
    }
    if (cancelled) {
      throw new CancelTaskException();
    }
  }

  private synchronized void overdraw(int bytes) {
    overdraft += bytes;
    largestOverdrawn = Math.max(largestOverdrawn, bytes);
    if (available == AVAILABLE) {
      available = new CompletableFuture<>();
      // Weir's notification may have come before the outputs were marked as unavailable.
      checkForRoom();
    }
  }

  private void awaitRoom() throws IOException {
    blockedTime.markStart();
    try {
      available.get();
    } catch (InterruptedException | ExecutionException cause) {
      throw new IOException("Interrupted while waiting for room in the outputs.", cause);
    } finally {
      blockedTime.markEnd();
    }
  }
}
