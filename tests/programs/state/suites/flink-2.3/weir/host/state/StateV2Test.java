package weir.host.state;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.flink.api.common.state.StateTtlConfig;
import org.apache.flink.api.common.state.v2.ListState;
import org.apache.flink.api.common.state.v2.ListStateDescriptor;
import org.apache.flink.api.common.state.v2.MapState;
import org.apache.flink.api.common.state.v2.MapStateDescriptor;
import org.apache.flink.api.common.state.v2.ReducingState;
import org.apache.flink.api.common.state.v2.ReducingStateDescriptor;
import org.apache.flink.api.common.state.v2.State;
import org.apache.flink.api.common.state.v2.StateDescriptor;
import org.apache.flink.api.common.state.v2.ValueState;
import org.apache.flink.api.common.state.v2.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.common.typeutils.base.IntSerializer;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.VoidNamespace;
import org.apache.flink.runtime.state.VoidNamespaceSerializer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Time to live with the State V2 API. The expectations are those of ForSt. */
class StateV2Test {
  private static final IntSerializer INT = IntSerializer.INSTANCE;
  private static final List<Object> PRESENT = List.of(1, List.of(2), 3, 4);
  private static final List<Object> EXPIRED = Arrays.asList(null, List.of(), null, null);

  private final Backends backends = new Backends();
  private TestKeyedBackend<Integer> keyed;
  private ValueState<Integer> value;
  private ListState<Integer> list;
  private MapState<Integer, Integer> map;
  private ReducingState<Integer> sum;

  @AfterEach
  void close() {
    backends.close();
  }

  @Test
  void stateExpires() throws Exception {
    open(StateTtlConfig.newBuilder(Duration.ofSeconds(3)).build());
    write();
    assertEquals(PRESENT, readAt(2999));
    assertEquals(EXPIRED, readAt(3000));
  }

  @Test
  void stateThatWasStoredWithoutTimestampsCountsAsJustWritten() throws Exception {
    open(StateTtlConfig.DISABLED);
    write();
    assertEquals(PRESENT, readAt(10_000));
    open(StateTtlConfig.newBuilder(Duration.ofSeconds(3)).build(), Backends.snapshot(keyed));
    assertEquals(PRESENT, readAt(12_999));
    assertEquals(EXPIRED, readAt(13_000));
  }

  private void open(StateTtlConfig ttl, KeyedStateHandle... from) throws Exception {
    keyed = backends.weir(TestBackend.LARGE, INT, from);
    value = state(new ValueStateDescriptor<>("value", Types.INT), ttl);
    list = state(new ListStateDescriptor<>("list", INT), ttl);
    map = state(new MapStateDescriptor<>("map", Types.INT, Types.INT), ttl);
    sum = state(new ReducingStateDescriptor<Integer>("sum", Integer::sum, INT), ttl);
    keyed.setCurrentKey(7);
  }

  private <S extends State> S state(StateDescriptor<?> descriptor, StateTtlConfig ttl)
      throws Exception {
    if (ttl.isEnabled()) {
      descriptor.enableTimeToLive(ttl);
    }
    return new StateV2Backend<>(keyed)
        .getOrCreateKeyedState(
            VoidNamespace.INSTANCE, VoidNamespaceSerializer.INSTANCE, descriptor);
  }

  private void write() {
    value.update(1);
    list.add(2);
    map.put(0, 3);
    sum.add(1);
    sum.add(3);
  }

  private List<Object> readAt(long time) {
    backends.clock.set(time);
    List<Integer> elements = new ArrayList<>();
    Iterable<Integer> stored = list.get();
    if (stored != null) {
      stored.forEach(elements::add);
    }
    return Arrays.asList(value.value(), elements, map.get(0), sum.get());
  }
}
