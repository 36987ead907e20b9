package weir.host.state;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.state.MapState;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.state.StateTtlConfig;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeutils.base.IntSerializer;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.streaming.api.operators.TimerHeapInternalTimer;
import org.apache.flink.streaming.api.operators.TimerSerializer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Uses a backend as PyFlink does: from a gRPC thread and from the task's thread at once. */
class PythonThreadsTest {
  private static final IntSerializer INT = IntSerializer.INSTANCE;
  private static final int KEYS = 3;
  private static final int WRITES = 6000;

  private final Backends backends = new Backends();
  private final ExecutorService grpc = Executors.newSingleThreadExecutor();
  private final MapStateDescriptor<Integer, Integer> map = new MapStateDescriptor<>("m", INT, INT);
  private final ListStateDescriptor<Integer> list = new ListStateDescriptor<>("l", INT);
  private final ValueStateDescriptor<Integer> value = new ValueStateDescriptor<>("v", INT);
  private WeirKeyedStateBackend<Integer> backend;

  @BeforeEach
  void open() throws Exception {
    backends.operator = "ExternalPythonKeyedProcessOperator_" + new OperatorID() + "_(1/1)";
    var weir = new WeirStateBackend(operator -> new MemoryStore(true), 100_000, 100_000);
    backend = (WeirKeyedStateBackend<Integer>) backends.open(weir, INT, 0, 1, List.of());
  }

  @AfterEach
  void close() {
    grpc.shutdownNow();
    backend.dispose();
    backends.close();
  }

  @Test
  void stateRequestsOverlapWithTimersAndCheckpoints() throws Exception {
    map.enableTimeToLive(StateTtlConfig.newBuilder(Duration.ofDays(1)).build());
    var timers = backend.create("timers", new TimerSerializer<>(INT, INT));
    Future<?> requests = grpc.submit(this::serveRequests);
    for (int round = 0; !requests.isDone(); round++) {
      for (int time = 0; time < 500; time++) {
        timers.add(new TimerHeapInternalTimer<>(time, time % 7, round));
      }
      Backends.snapshot(backend);
      backend.notifyCheckpointComplete(1);
      for (int time = 0; time < 500; time++) {
        assertEquals(new TimerHeapInternalTimer<>(time, time % 7, round), timers.poll());
      }
      assertNull(timers.poll());
    }
    requests.get();
  }

  /** Python's aggregate functions keep the time of their clean-up in state of the task's thread. */
  @Test
  void eachThreadKeepsItsKey() throws Exception {
    ValueState<Integer> state = Backends.state(backend, value);
    backend.setCurrentKey(1);
    grpc.submit(() -> backend.setCurrentKey(2)).get();
    state.update(10);
    assertNull(grpc.submit(state::value).get());
    assertEquals(10, state.value());
  }

  private Void serveRequests() throws Exception {
    for (int i = 0; i < WRITES; i++) {
      backend.setCurrentKey(i % KEYS);
      MapState<Integer, Integer> entries = Backends.state(backend, map);
      entries.put(i, -i);
      Backends.state(backend, list).add(i);
      if (i % 100 == 0) {
        List<Integer> written =
            IntStream.iterate(i % KEYS, n -> n + KEYS).limit(i / KEYS + 1).boxed().toList();
        Map<Integer, Integer> expected = new HashMap<>();
        written.forEach(n -> expected.put(n, -n));
        Map<Integer, Integer> actual = new HashMap<>();
        entries.iterator().forEachRemaining(it -> actual.put(it.getKey(), it.getValue()));
        assertEquals(expected, actual);
        assertEquals(written, Backends.state(backend, list).get());
      }
    }
    return null;
  }
}
