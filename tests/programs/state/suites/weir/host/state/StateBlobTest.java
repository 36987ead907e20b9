package weir.host.state;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.state.ListStateDescriptor;
import org.apache.flink.api.common.state.MapStateDescriptor;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeutils.base.StringSerializer;
import org.apache.flink.core.fs.CloseableRegistry;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.checkpoint.FinishedOperatorSubtaskState;
import org.apache.flink.runtime.checkpoint.OperatorSubtaskState;
import org.apache.flink.runtime.state.CheckpointStorageLocationReference;
import org.apache.flink.runtime.state.CheckpointStreamFactory;
import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyGroupRangeOffsets;
import org.apache.flink.runtime.state.KeyGroupsStateHandle;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.OperatorStateBackend;
import org.apache.flink.runtime.state.OperatorStateBackendParametersImpl;
import org.apache.flink.runtime.state.OperatorStateHandle;
import org.apache.flink.runtime.state.memory.ByteStreamStateHandle;
import org.apache.flink.streaming.api.operators.TimerHeapInternalTimer;
import org.apache.flink.streaming.api.operators.TimerSerializer;
import org.apache.flink.util.concurrent.FutureUtils;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** The stored formats, and the redistribution of operator state. */
class StateBlobTest {
  private static final StringSerializer TEXT = StringSerializer.INSTANCE;
  private static final ListStateDescriptor<String> SPLIT = new ListStateDescriptor<>("split", TEXT);
  private static final ListStateDescriptor<String> UNION = new ListStateDescriptor<>("union", TEXT);
  private static final MapStateDescriptor<String, String> MAP =
      new MapStateDescriptor<>("map", TEXT, TEXT);
  private static final Path FIXTURES = Path.of(System.getProperty("fixtures", "."));

  private final Backends backends = new Backends();

  @TempDir Path directory;

  /** The size of the last blob without its files. */
  private int heapBytes;

  @AfterEach
  void close() {
    backends.close();
  }

  @Test
  void aSubtaskKeepsItsOwnPartAtTheSameParallelism() throws Exception {
    String large = "x".repeat(100_000);
    RestoredOperator operator = restored(blob(0, large, "a", "b", "c"), blob(1, large, "d"));
    assertEquals(List.of("a", "b", "c"), split(operator, 0, 2));
    assertEquals(List.of("d"), split(operator, 1, 2));
    OperatorStateBackend second = open(operator.subtaskState(1, 2, 4).getManagedOperatorState());
    assertEquals(List.of("u0", "u1"), list(second.getUnionListState(UNION).get()));
    assertEquals(large, second.getBroadcastState(MAP).get("rule"));
    assertArrayEquals(new byte[] {9}, operator.coordinatorState());
    assertFalse(operator.isFinished());
  }

  @Test
  void largeStateBypassesTheHeapAndLeavesNoFile() throws Exception {
    String large = "x".repeat(1_000_000);
    RestoredOperator operator = restored(blob(0, large, "a"));
    assertTrue(heapBytes < 1000, heapBytes + " bytes");
    assertArrayEquals(new String[0], directory.toFile().list());
    OperatorStateBackend backend = open(operator.subtaskState(0, 1, 4).getManagedOperatorState());
    assertEquals(large, backend.getBroadcastState(MAP).get("rule"));
  }

  @Test
  void rescalingDividesListsAndCopiesUnionAndBroadcastState() throws Exception {
    RestoredOperator operator = restored(blob(0, "r", "a", "b", "c"), blob(1, "r", "d"));
    assertEquals(List.of("a", "b", "c", "d"), split(operator, 0, 1));
    for (int index = 0; index < 4; index++) {
      assertEquals(List.of("abcd".substring(index, index + 1)), split(operator, index, 4));
      OperatorSubtaskState state = operator.subtaskState(index, 4, 4);
      OperatorStateBackend backend = open(state.getManagedOperatorState());
      assertEquals(List.of("u0", "u1"), list(backend.getUnionListState(UNION).get()));
      assertEquals("r", backend.getBroadcastState(MAP).get("rule"));
      KeyGroupsStateHandle raw = (KeyGroupsStateHandle) state.getRawKeyedState().iterator().next();
      assertEquals(KeyGroupRange.of(index, index), raw.getKeyGroupRange());
      try (InputStream in = raw.openInputStream()) {
        assertEquals(index, in.readAllBytes()[(int) raw.getOffsetForKeyGroup(index)]);
      }
    }
  }

  @Test
  void aSubtaskWithoutStateStillGetsUnionState() throws Exception {
    assertEquals(0, StateBlob.encode(null, null, null).length);
    RestoredOperator operator = restored(new byte[0], blob(1, "r", "d"));
    OperatorStateBackend first = open(operator.subtaskState(0, 2, 4).getManagedOperatorState());
    assertEquals(List.of("u1"), list(first.getUnionListState(UNION).get()));
    assertNull(operator.coordinatorState());
    assertTrue(
        restored(StateBlob.encode(FinishedOperatorSubtaskState.INSTANCE, null, null)).isFinished());
  }

  @Test
  void newerAndTruncatedBlobsAreRefused() throws Exception {
    byte[] blob = blob(0, "r", "a");
    for (int length = 1; length < blob.length; length++) {
      RestoredOperator truncated = restored(Arrays.copyOf(blob, length));
      assertThrows(IOException.class, truncated::coordinatorState);
    }
    blob[3] = 2;
    String message = assertThrows(IOException.class, restored(blob)::isFinished).getMessage();
    assertTrue(message.contains("format version 2"), message);
  }

  @Test
  void readsOperatorStateOfVersion1() throws Exception {
    RestoredOperator operator = restored(Files.readAllBytes(FIXTURES.resolve("operator-v1.bin")));
    OperatorStateBackend backend = open(operator.subtaskState(0, 1, 4).getManagedOperatorState());
    assertEquals(List.of("a", "b"), list(backend.getListState(SPLIT).get()));
    assertEquals(List.of("u0"), list(backend.getUnionListState(UNION).get()));
    assertEquals("r", backend.getBroadcastState(MAP).get("rule"));
    assertArrayEquals(new byte[] {9}, operator.coordinatorState());
  }

  @Test
  void readsKeyedStateOfVersion1() throws Exception {
    byte[] bytes = Files.readAllBytes(FIXTURES.resolve("keyed-v1.bin"));
    KeyedStateHandle handle =
        new KeyGroupsStateHandle(
            new KeyGroupRangeOffsets(0, 7), new ByteStreamStateHandle("fixture", bytes));
    TestKeyedBackend<String> backend = backends.weir(TestBackend.LARGE, TEXT, handle);
    backend.setCurrentKey("key");
    var value = new ValueStateDescriptor<>("value", TEXT);
    assertEquals("v", backend.getPartitionedState("window", TEXT, value).value());
    Backends.state(backend, SPLIT).add("c");
    assertEquals(List.of("a", "b", "c"), Backends.state(backend, SPLIT).get());
    assertEquals("v", Backends.state(backend, MAP).get("k"));
    assertEquals(
        new TimerHeapInternalTimer<>(-5, "key", "window"),
        backend.create("timers", new TimerSerializer<>(TEXT, TEXT)).poll());
  }

  /** The blob of one of two subtasks that have two key groups each. */
  byte[] blob(int index, String rule, String... split) throws Exception {
    OperatorStateBackend backend = open(List.of());
    backend.getListState(SPLIT).addAll(List.of(split));
    backend.getUnionListState(UNION).add("u" + index);
    backend.getBroadcastState(MAP).put("rule", rule);
    CheckpointStreamFactory streams =
        new SnapshotStorage(directory.toFile())
            .createCheckpointStorage(new JobID())
            .resolveCheckpointStorageLocation(1, CheckpointStorageLocationReference.getDefault());
    OperatorStateHandle managed =
        FutureUtils.runIfNotDoneAndGet(
                backend.snapshot(
                    1, 1, streams, CheckpointOptions.forCheckpointWithDefaultLocation()))
            .getJobManagerOwnedSnapshot();
    int first = 2 * index;
    KeyGroupsStateHandle raw =
        new KeyGroupsStateHandle(
            new KeyGroupRangeOffsets(first, first + 1, new long[] {0, 1}),
            new ByteStreamStateHandle("raw", new byte[] {(byte) first, (byte) (first + 1)}));
    return encode(
        OperatorSubtaskState.builder()
            .setManagedOperatorState(managed)
            .setRawKeyedState(raw)
            .build(),
        index == 0 ? new byte[] {9} : null);
  }

  /** Inserts the files, as Rust does. */
  private byte[] encode(OperatorSubtaskState state, byte[] coordinator) throws IOException {
    Map<Integer, String> files = new TreeMap<>();
    byte[] fields = StateBlob.encode(state, coordinator, (file, offset) -> files.put(offset, file));
    heapBytes = fields.length;
    ByteArrayOutputStream blob = new ByteArrayOutputStream();
    int copied = 0;
    for (Map.Entry<Integer, String> file : files.entrySet()) {
      blob.write(fields, copied, file.getKey() - copied);
      Files.copy(Path.of(file.getValue()), blob);
      copied = file.getKey();
    }
    blob.write(fields, copied, fields.length - copied);
    state.discardState();
    return blob.toByteArray();
  }

  private static RestoredOperator restored(byte[]... blobs) {
    return RestoredOperator.fromBlobs(blobs.length, index -> blobs[index]);
  }

  private List<String> split(RestoredOperator operator, int index, int parallelism)
      throws Exception {
    OperatorSubtaskState state = operator.subtaskState(index, parallelism, 4);
    return list(open(state.getManagedOperatorState()).getListState(SPLIT).get());
  }

  private OperatorStateBackend open(Collection<OperatorStateHandle> handles) throws Exception {
    return new TestBackend(0)
        .createOperatorStateBackend(
            new OperatorStateBackendParametersImpl(
                backends.environment, "test", handles, new CloseableRegistry()));
  }

  private static List<String> list(Iterable<String> elements) {
    List<String> list = new ArrayList<>();
    elements.forEach(list::add);
    return list;
  }
}
