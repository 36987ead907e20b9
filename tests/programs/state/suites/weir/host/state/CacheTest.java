package weir.host.state;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import org.apache.flink.api.common.state.ListState;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.state.MapState;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.state.StateDescriptor;
import org.apache.flink.api.common.state.StateTtlConfig;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeutils.base.IntSerializer;
import org.apache.flink.api.common.typeutils.base.array.BytePrimitiveArraySerializer;
import org.apache.flink.api.common.typeutils.base.array.IntPrimitiveArraySerializer;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.streaming.api.operators.TimerHeapInternalTimer;
import org.apache.flink.streaming.api.operators.TimerSerializer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** What the cache holds, and when it reads the store. */
class CacheTest {
  private static final IntSerializer INT = IntSerializer.INSTANCE;
  private static final long BUDGET = 200_000;

  /** Each kind of entry has a weight above 30 bytes, so this is at least three times the budget. */
  private static final int MANY = 20_000;

  private final Backends backends = new Backends();
  private final ValueStateDescriptor<Integer> value = new ValueStateDescriptor<>("value", INT);
  private final ListStateDescriptor<Integer> list = new ListStateDescriptor<>("list", INT);
  private final MapStateDescriptor<Integer, Integer> map =
      new MapStateDescriptor<>("map", INT, INT);

  @AfterEach
  void close() {
    backends.close();
  }

  /** RocksDB's backend does this only without assertions, so it cannot be compared directly. */
  @ParameterizedTest
  @ValueSource(longs = {TestBackend.NONE, TestBackend.LARGE})
  void stateIsEmptyBeforeTheFirstKey(long memoryBytes) throws Exception {
    TestKeyedBackend<Integer> first = backends.weir(memoryBytes, INT);
    for (int key = 0; key < 20; key++) {
      first.setCurrentKey(key);
      Backends.state(first, value).update(key);
      Backends.state(first, list).add(key);
      Backends.state(first, map).put(key, key);
    }
    TestKeyedBackend<Integer> backend = backends.weir(memoryBytes, INT, Backends.snapshot(first));
    assertNull(Backends.state(backend, value).value());
    assertNull(Backends.state(backend, list).get());
    assertNull(Backends.state(backend, map).get(0));
    assertTrue(Backends.state(backend, map).isEmpty());
    Backends.state(backend, value).clear();
    Backends.state(backend, map).clear();
    Backends.state(backend, value).update(-1);
    Backends.state(backend, list).update(List.of(-1));
    Backends.state(backend, map).put(-1, -1);
    assertEquals(3 * 20, backend.numKeyValueStateEntries());
    backend.setCurrentKey(0);
    assertEquals(0, Backends.state(backend, value).value());
  }

  @Test
  void aMapIteratorGivesNullAtItsEndAsOnRocksDb() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    backend.setCurrentKey(1);
    MapState<Integer, Integer> state = Backends.state(backend, map);
    assertNull(state.keys().iterator().next());
    assertNull(state.values().iterator().next());
    assertNull(state.iterator().next());
  }

  @Test
  void hotKeysStayWhileColdKeysPassThrough() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    ValueState<Integer> state = Backends.state(backend, value);
    for (int i = 0; i < MANY; i++) {
      for (int key : new int[] {i % 100, 1000 + i}) {
        backend.setCurrentKey(key);
        Integer count = key < 100 ? state.value() : null;
        state.update(count == null ? 1 : count + 1);
      }
      assertWithinBudget(backend);
    }
    assertEquals(0, backend.store.reads());
    backend.setCurrentKey(7);
    assertEquals(MANY / 100, state.value());
  }

  @Test
  void newKeysRarelyNeedAReadAfterEviction() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    ValueState<Integer> values = Backends.state(backend, value);
    MapState<Integer, Integer> maps = Backends.state(backend, map);
    for (int key = 0; key < MANY / 2; key++) {
      backend.setCurrentKey(key);
      assertNull(values.value());
      assertTrue(maps.isEmpty());
      values.update(key);
      maps.put(1, key);
      assertWithinBudget(backend);
    }
    assertTrue(backend.store.reads() < MANY / 50, () -> backend.store.reads() + " reads");
    for (int key = 0; key < MANY / 2; key++) {
      backend.setCurrentKey(key);
      assertEquals(key, values.value());
      assertEquals(key, maps.get(1));
    }
  }

  @Test
  void valuesAndDeletionsSurviveAFullKeyFilter() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET / 10, INT);
    ValueState<Integer> state = Backends.state(backend, value);
    for (int key = 0; key < MANY; key++) {
      backend.setCurrentKey(key);
      state.update(key);
      if (key % 1000 == 0) {
        Backends.snapshot(backend);
      }
      if (key % 2 == 0) {
        state.clear();
      }
    }
    for (int key = 0; key < MANY; key++) {
      backend.setCurrentKey(key);
      assertEquals(key % 2 == 0 ? null : key, state.value());
    }
  }

  @ParameterizedTest
  @ValueSource(longs = {20_000, 2_000_000, TestBackend.LARGE})
  void valuesOfAnySizeMatchAMapAcrossSnapshots(long memoryBytes) throws Exception {
    var descriptor = new ValueStateDescriptor<>("bytes", BytePrimitiveArraySerializer.INSTANCE);
    SplittableRandom random = new SplittableRandom(memoryBytes);
    TestKeyedBackend<Integer> backend = backends.weir(memoryBytes, INT);
    byte[][] expected = new byte[3000][];
    for (int round = 0; round < 9; round++) {
      ValueState<byte[]> state = Backends.state(backend, descriptor);
      var snapshot = Backends.beginSnapshot(backend);
      byte[][] frozen = expected.clone();
      for (int step = 0; step < 8000; step++) {
        int key = random.nextInt(1 + random.nextInt(expected.length));
        backend.setCurrentKey(key);
        switch (random.nextInt(5)) {
          case 0, 1 -> assertArrayEquals(expected[key], state.value());
          case 2 -> state.update(expected[key] = null);
          default -> {
            expected[key] = new byte[random.nextInt(random.nextInt(100) == 0 ? 300_000 : 4)];
            random.nextBytes(expected[key]);
            state.update(expected[key]);
          }
        }
      }
      KeyedStateHandle handle = Backends.finish(snapshot);
      if (round % 3 == 2) {
        backend = backends.weir(memoryBytes, INT, handle);
        expected = frozen;
      }
    }
  }

  @Test
  void replacedValuesDoNotDisplaceColdOnes() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    ValueState<Integer> state = Backends.state(backend, value);
    for (int round = 0; round < 40; round++) {
      var snapshot = Backends.beginSnapshot(backend);
      for (int key = 0; key < (round == 0 ? 3600 : 3000); key++) {
        backend.setCurrentKey(key);
        state.update(round);
      }
      assertFalse(backend.store.lastSnapshot().isDone(), "the task has written the snapshot");
      Backends.finish(snapshot);
    }
    backend.setCurrentKey(3599);
    assertEquals(0, state.value());
    assertEquals(0, backend.store.reads());
    assertWithinBudget(backend);
  }

  @Test
  void aClosedCacheReturnsItsShare() throws Exception {
    MemoryBudget budget = new MemoryBudget(BUDGET);
    StateCache first = new StateCache(null, budget, BUDGET);
    first.open();
    var second = new StateCache(null, budget, BUDGET).open();
    assertEquals(BUDGET / 2, first.limitBytes());
    second.close();
    assertEquals(BUDGET, first.limitBytes());
  }

  @Test
  void smallMapsAndListsTakeLittleMemory() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    for (int round = 0; round < 2; round++) {
      for (int key = 0; key < 800; key++) {
        backend.setCurrentKey(key);
        Backends.state(backend, map).put(round, key);
        Backends.state(backend, list).add(round);
      }
    }
    for (int key = 0; key < 800; key++) {
      backend.setCurrentKey(key);
      assertEquals(key, Backends.state(backend, map).get(0));
      assertEquals(List.of(0, 1), Backends.state(backend, list).get());
    }
    assertEquals(0, backend.store.reads());
  }

  /** The maps grow beyond the size of a packed one, and shrink again. */
  @ParameterizedTest
  @ValueSource(longs = {5_000, 50_000, TestBackend.LARGE})
  void mapsOfAnySizeMatchAModelAcrossSnapshots(long memoryBytes) throws Exception {
    SplittableRandom random = new SplittableRandom(memoryBytes);
    TestKeyedBackend<Integer> backend = backends.weir(memoryBytes, INT);
    Map<List<Integer>, Integer> expected = new HashMap<>();
    for (int round = 0; round < 12; round++) {
      MapState<Integer, Integer> state = Backends.state(backend, map);
      var snapshot = Backends.beginSnapshot(backend);
      Map<List<Integer>, Integer> frozen = new HashMap<>(expected);
      for (int step = 0; step < 5000; step++) {
        int key = random.nextInt(1 + random.nextInt(100));
        int userKey = random.nextInt(key < 10 ? 80 : 4);
        backend.setCurrentKey(key);
        List<Integer> both = List.of(key, userKey);
        int action = random.nextInt(200);
        if (action < 90) {
          state.put(userKey, step);
          expected.put(both, step);
        } else if (action < 130) {
          state.remove(userKey);
          expected.remove(both);
        } else if (action < 180) {
          assertEquals(expected.get(both), state.get(userKey));
        } else if (action < 199) {
          Map<List<Integer>, Integer> found = new HashMap<>();
          state
              .entries()
              .forEach(entry -> found.put(List.of(key, entry.getKey()), entry.getValue()));
          assertTrue(expected.entrySet().containsAll(found.entrySet()));
          assertEquals(
              expected.keySet().stream().filter(other -> other.get(0) == key).count(),
              found.size());
        } else {
          state.clear();
          expected.keySet().removeIf(other -> other.get(0) == key);
        }
      }
      KeyedStateHandle handle = Backends.finish(snapshot);
      if (round % 3 == 2) {
        backend = backends.weir(memoryBytes, INT, handle);
        expected = frozen;
      }
    }
  }

  @Test
  void oneMapMayBeLargerThanMemory() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    MapState<Integer, Integer> state = Backends.state(backend, map);
    backend.setCurrentKey(1);
    for (int i = MANY - 1; i >= 0; i--) {
      state.put(i, -i);
      assertWithinBudget(backend);
    }
    int expected = 0;
    for (Map.Entry<Integer, Integer> entry : state.entries()) {
      assertEquals(Map.entry(expected, -expected++), entry);
      assertWithinBudget(backend);
    }
    assertEquals(MANY, expected);
    state.clear();
    assertEquals(0, backend.numKeyValueStateEntries());
  }

  @Test
  void appendingToEvictedListsDoesNotRead() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    ListState<Integer> state = Backends.state(backend, list);
    for (int i = 0; i < MANY; i++) {
      backend.setCurrentKey(i % 5000);
      state.add(i);
      assertWithinBudget(backend);
    }
    assertEquals(0, backend.store.reads());
    assertEquals(List.of(4999, 9999, 14999, 19999), state.get());
  }

  @Test
  void timersMayBeLargerThanMemory() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    var timers = backend.create("timers", new TimerSerializer<>(INT, INT));
    for (int i = 0; i < MANY; i++) {
      timers.add(new TimerHeapInternalTimer<>(i * 7919L % MANY, i, 0));
      assertWithinBudget(backend);
    }
    for (long time = 0; time < MANY; time++) {
      assertEquals(time, timers.poll().getTimestamp());
      assertWithinBudget(backend);
    }
    assertNull(timers.poll());
  }

  @Test
  void smallRestoredStateNeedsNoReads() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT, snapshotOfValues(100));
    ValueState<Integer> state = Backends.state(backend, value);
    long reads = backend.store.reads();
    for (int key = 0; key < 200; key++) {
      backend.setCurrentKey(key);
      assertEquals(key < 100 ? key : null, state.value());
    }
    assertEquals(reads, backend.store.reads());
  }

  @Test
  void aPrefetchedBatchNeedsOneRead() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT, snapshotOfValues(MANY));
    ValueState<Integer> state = Backends.state(backend, value);
    KeyPrefetcher prefetcher = backend.prefetcher();
    for (int batch = 0; batch < 3; batch++) {
      long reads = backend.store.reads();
      assertEquals(batch > 0, prefetcher.wanted());
      for (int i = 0; batch > 0 && i < 100; i++) {
        prefetcher.add(batch * 100 + i);
      }
      prefetcher.fetch();
      for (int i = 0; i < 100; i++) {
        backend.setCurrentKey(batch * 100 + i);
        assertEquals(batch * 100 + i, state.value());
      }
      assertEquals(batch > 0, backend.store.reads() == reads + 1);
    }
  }

  @Test
  void keysAndValuesAreIdentifiedByTheirBytes() throws Exception {
    // With one key group, it does not matter that an array's hash code is its identity.
    backends.maxParallelism = 1;
    IntPrimitiveArraySerializer arrays = IntPrimitiveArraySerializer.INSTANCE;
    TestKeyedBackend<int[]> backend = backends.weir(BUDGET, arrays);
    ValueState<int[]> state = Backends.state(backend, new ValueStateDescriptor<>("v", arrays));
    var timers = backend.create("timers", new TimerSerializer<>(arrays, INT));
    int[] reused = {1};
    backend.setCurrentKey(reused);
    timers.add(new TimerHeapInternalTimer<>(5, reused, 0));
    reused[0] = 2;
    state.update(reused);
    reused[0] = 3;
    state.value()[0] = 4;
    timers.add(new TimerHeapInternalTimer<>(5, new int[] {1}, 0));

    backend.setCurrentKey(new int[] {1});
    assertArrayEquals(new int[] {2}, state.value());
    assertArrayEquals(new int[] {1}, timers.poll().getKey());
    assertTrue(timers.isEmpty());
  }

  @Test
  void anAbortedCheckpointLosesNoChanges() throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    backend.setCurrentKey(1);
    Backends.state(backend, value).update(5);
    Backends.beginSnapshot(backend).cancel(true);
    assertFalse(backend.store.lastSnapshot().isDone());
    backend.notifyCheckpointAborted(1);
    assertTrue(backend.store.lastSnapshot().isDone());

    backend = backends.weir(BUDGET, INT, Backends.snapshot(backend));
    backend.setCurrentKey(1);
    assertEquals(5, Backends.state(backend, value).value());
  }

  @ParameterizedTest
  @ValueSource(longs = {20_000, TestBackend.LARGE})
  void expiredEntriesAreDeletedWithoutBeingAccessed(long memoryBytes) throws Exception {
    for (StateDescriptor<?, ?> descriptor : List.of(value, list, map)) {
      descriptor.enableTimeToLive(StateTtlConfig.newBuilder(Duration.ofMillis(100)).build());
    }
    TestKeyedBackend<Integer> backend = backends.weir(memoryBytes, INT);
    writeAllKinds(backend, 1000);
    assertEquals(3000, backend.numKeyValueStateEntries());
    backends.clock.set(60);
    writeAllKinds(backend, 10);
    backends.clock.set(120);
    // The first may only complete a pass that began earlier.
    backend.notifyCheckpointComplete(1);
    backend.notifyCheckpointComplete(2);
    assertEquals(30, backend.numKeyValueStateEntries());

    // Anything that is only hidden would reappear now.
    backends.clock.set(60);
    backend.setCurrentKey(3);
    assertEquals(60, Backends.state(backend, value).value());
    assertEquals(60, Backends.state(backend, list).get().iterator().next());
    assertEquals(60, Backends.state(backend, map).keys().iterator().next());
  }

  private void writeAllKinds(TestKeyedBackend<Integer> backend, int keys) throws Exception {
    int now = (int) backends.clock.get();
    for (int key = 0; key < keys; key++) {
      backend.setCurrentKey(key);
      Backends.state(backend, value).update(now);
      Backends.state(backend, list).add(now);
      Backends.state(backend, map).put(now, now);
    }
  }

  private KeyedStateHandle snapshotOfValues(int keys) throws Exception {
    TestKeyedBackend<Integer> backend = backends.weir(BUDGET, INT);
    for (int key = 0; key < keys; key++) {
      backend.setCurrentKey(key);
      Backends.state(backend, value).update(key);
    }
    return Backends.snapshot(backend);
  }

  /** One operation may exceed the budget by a page. */
  private static void assertWithinBudget(TestKeyedBackend<?> backend) {
    assertTrue(backend.cachedBytes() <= BUDGET + 50_000, () -> backend.cachedBytes() + " bytes");
  }
}
