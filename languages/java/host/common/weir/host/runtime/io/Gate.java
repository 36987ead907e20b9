package weir.host.runtime.io;

import java.io.IOException;
import java.util.List;
import weir.host.bridge.Channels;

/** Passes what Weir's input gate delivers to the inputs of an operator. Task thread only. */
public final class Gate {
  /** Where the bytes of a channel go: to an input, which numbers its channels from 0. */
  public record Route(EdgeInput input, int channel) {}

  /** Is told that a barrier has arrived on all channels. */
  public interface BarrierListener {
    void onBarrier(long checkpoint) throws Exception;
  }

  private final Channels channels;
  private final Route[] routes;
  private final EdgeInput[] inputs;
  private final Wakeup wakeup;
  private final BarrierListener barriers;
  private final Channels.Event event = new Channels.Event();

  /** The last poll found nothing, so Weir will signal the next arrival. */
  private boolean dry;

  public Gate(Channels channels, List<Route> routes, Wakeup wakeup, BarrierListener barriers) {
    this.channels = channels;
    this.routes = routes.toArray(Route[]::new);
    this.inputs = routes.stream().map(Route::input).distinct().toArray(EdgeInput[]::new);
    this.wakeup = wakeup;
    this.barriers = barriers;
    dry = routes.isEmpty();
  }

  /** Whether the operator has read everything that was polled. */
  public boolean isDrained() {
    for (EdgeInput input : inputs) {
      if (input.hasUnread()) {
        return false;
      }
    }
    return true;
  }

  /** Whether it is worth polling without waiting for the {@link Wakeup}. */
  public boolean mayHaveMore() {
    return !dry;
  }

  /** Takes one chunk or barrier from Weir. Returns false if there was none. */
  public boolean poll() throws Exception {
    if (dry && !wakeup.isSignalled()) {
      return false;
    }
    wakeup.reset();
    if (routes.length == 0) {
      return false;
    }
    channels.poll(event);
    dry = event.kind() == Channels.Event.Kind.NONE;
    if (event.kind() == Channels.Event.Kind.DATA) {
      Route route = routes[event.channel()];
      route.input().offer(route.channel(), event.bytes());
    } else if (event.kind() == Channels.Event.Kind.BARRIER) {
      barriers.onBarrier(event.checkpoint());
    }
    return !dry;
  }

  /** Discards all further records. Barriers still arrive. */
  public void closeInputs() throws IOException {
    for (EdgeInput input : inputs) {
      input.close();
    }
  }
}
