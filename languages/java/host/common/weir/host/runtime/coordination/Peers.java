package weir.host.runtime.coordination;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.flink.util.ExceptionUtils;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.SerializedThrowable;
import org.apache.flink.util.concurrent.FutureUtils;
import weir.host.bridge.Endpoint;
import weir.host.bridge.Messages.Report;
import weir.host.runtime.job.Job;

/** Sends messages to the JVMs of an attempt, including this one. Thread-safe. */
public final class Peers {
  private final Endpoint endpoint;
  private final ClassLoader loader;
  private final List<Integer> slots;
  private final int self;
  private final AtomicLong nextRequest = new AtomicLong();
  private final Map<Long, CompletableFuture<Object>> pending = new ConcurrentHashMap<>();

  public Peers(Job job) {
    endpoint = job.spec().endpoint();
    loader = job.loader();
    slots = job.spec().slots();
    self = job.spec().jvm();
  }

  public boolean hostsMaster() {
    return slots.get(0) == self;
  }

  public void toMaster(Message message) {
    send(slots.get(0), message);
  }

  public CompletableFuture<Object> askMaster(Query query) {
    return ask(slots.get(0), query);
  }

  /** The serialized accumulators of all subtasks of the job. */
  public CompletableFuture<List<Object>> gatherAccumulators() {
    List<CompletableFuture<Object>> answers =
        slots.stream().distinct().map(jvm -> ask(jvm, new Query.Accumulators())).toList();
    return FutureUtils.combineAll(answers)
        .thenApply(
            lists -> lists.stream().<Object>flatMap(list -> ((List<?>) list).stream()).toList());
  }

  public Message decode(byte[] bytes) throws IOException, ClassNotFoundException {
    return InstantiationUtil.deserializeObject(bytes, loader);
  }

  public void respond(int to, Message.Request request, CompletableFuture<?> answer) {
    answer
        .thenAccept(value -> send(to, new Message.Response(request.id(), value, null)))
        .exceptionally(cause -> {
          Throwable failure = ExceptionUtils.stripCompletionException(cause);
          send(to, new Message.Response(request.id(), null, new SerializedThrowable(failure)));
          return null;
        });
  }

  public void receive(Message.Response response) {
    CompletableFuture<Object> answer = pending.remove(response.id());
    if (response.failure() == null) {
      answer.complete(response.value());
    } else {
      answer.completeExceptionally(response.failure().deserializeError(loader));
    }
  }

  /** Fails the requests that can no longer be answered. */
  public void close() {
    pending.values().forEach(answer -> answer.cancel(false));
  }

  void toOperator(Message.ToOperator message) {
    send(slots.get(message.subtask()), message);
  }

  private CompletableFuture<Object> ask(int to, Query query) {
    long id = nextRequest.getAndIncrement();
    CompletableFuture<Object> answer = new CompletableFuture<>();
    pending.put(id, answer);
    try {
      send(to, new Message.Request(id, query));
    } catch (RuntimeException cause) {
      pending.remove(id);
      answer.completeExceptionally(cause);
    }
    return answer;
  }

  private void send(int to, Message message) {
    try {
      endpoint.call(new Report().sendTo(to), InstantiationUtil.serializeObject(message));
    } catch (IOException cause) {
      throw new UncheckedIOException(cause);
    }
  }
}
