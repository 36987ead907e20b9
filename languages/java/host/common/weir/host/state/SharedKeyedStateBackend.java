package weir.host.state;

import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Iterator;
import java.util.concurrent.RunnableFuture;
import org.apache.commons.lang3.ClassUtils;
import org.apache.flink.api.common.state.State;
import org.apache.flink.api.common.state.StateDescriptor;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.state.CheckpointStreamFactory;
import org.apache.flink.runtime.state.KeyGroupedInternalPriorityQueue;
import org.apache.flink.runtime.state.Keyed;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.PriorityComparable;
import org.apache.flink.runtime.state.SnapshotResult;
import org.apache.flink.runtime.state.StateBackend.KeyedStateBackendParameters;
import org.apache.flink.runtime.state.StateSnapshotTransformer.StateSnapshotTransformFactory;
import org.apache.flink.runtime.state.heap.HeapPriorityQueueElement;
import org.apache.flink.util.StateMigrationException;
import weir.host.bridge.KeyValueStore;

/**
 * The backend of PyFlink's operators, which serve Python's state requests on gRPC threads while the
 * task's thread handles timers. States and timers share one cache, so every call takes the
 * backend's monitor, as some of PyFlink's own code does. Each thread has its own current key.
 */
final class SharedKeyedStateBackend<K> extends WeirKeyedStateBackend<K> {
  private final ThreadLocal<K> keys = new ThreadLocal<>();

  /** The thread whose key is selected. */
  private Thread selector;

  SharedKeyedStateBackend(
      KeyedStateBackendParameters<K> parameters,
      ReadableConfig config,
      KeyValueStore store,
      MemoryBudget budget,
      long minShareBytes)
      throws IOException, StateMigrationException {
    super(parameters, config, store, budget, minShareBytes);
  }

  /** Python keeps its state in lists and maps, which are not prefetched. */
  @Override
  KeyPrefetcher prefetcher() {
    return null;
  }

  @Override
  public synchronized void setCurrentKey(K key) {
    super.setCurrentKey(key);
    keys.set(key);
    selector = Thread.currentThread();
  }

  @Override
  public synchronized <N, S extends State> S getPartitionedState(
      N namespace, TypeSerializer<N> namespaces, StateDescriptor<S, ?> descriptor)
      throws Exception {
    return super.getPartitionedState(namespace, namespaces, descriptor);
  }

  @Override
  public synchronized <N, S extends State, V> S getOrCreateKeyedState(
      TypeSerializer<N> namespaces, StateDescriptor<S, V> descriptor) throws Exception {
    return super.getOrCreateKeyedState(namespaces, descriptor);
  }

  @Override
  public synchronized <N, V, E, S extends State, I extends S> I createOrUpdateInternalState(
      TypeSerializer<N> namespaces,
      StateDescriptor<S, V> descriptor,
      StateSnapshotTransformFactory<E> transformer)
      throws StateMigrationException {
    I state = super.createOrUpdateInternalState(namespaces, descriptor, transformer);
    return guard(state);
  }

  @Override
  public synchronized <
          T extends HeapPriorityQueueElement & PriorityComparable<? super T> & Keyed<?>>
      KeyGroupedInternalPriorityQueue<T> create(String name, TypeSerializer<T> serializer) {
    return guard(super.create(name, serializer));
  }

  @Override
  public synchronized RunnableFuture<SnapshotResult<KeyedStateHandle>> snapshot(
      long checkpoint, long timestamp, CheckpointStreamFactory streams, CheckpointOptions options)
      throws IOException, StateMigrationException {
    return super.snapshot(checkpoint, timestamp, streams, options);
  }

  @Override
  public synchronized void notifyCheckpointComplete(long checkpoint) {
    super.notifyCheckpointComplete(checkpoint);
  }

  @Override
  public synchronized void notifyCheckpointAborted(long checkpoint) {
    super.notifyCheckpointAborted(checkpoint);
  }

  /** Reflection costs little beside a request from Python, and no method can be forgotten. */
  @SuppressWarnings("unchecked")
  private <T> T guard(T target) {
    return (T)
        Proxy.newProxyInstance(
            getClass().getClassLoader(),
            ClassUtils.getAllInterfaces(target.getClass()).toArray(new Class<?>[0]),
            (proxy, method, arguments) -> call(target, method, arguments));
  }

  private synchronized Object call(Object target, Method method, Object[] arguments)
      throws Throwable {
    boolean usesKey = target instanceof State || target instanceof Iterable;
    if (usesKey && selector != Thread.currentThread() && keys.get() != null) {
      setCurrentKey(keys.get());
    }
    Object result;
    try {
      result = method.invoke(target, arguments);
    } catch (InvocationTargetException thrown) {
      throw thrown.getCause();
    }
    // These read the cache later. The declared type tells them from the program's own values.
    boolean isLazy =
        method.getReturnType() == Iterable.class
            || Iterator.class.isAssignableFrom(method.getReturnType())
            || result instanceof MapIterator<?, ?, ?>.LazyEntry;
    return isLazy && result != null ? guard(result) : result;
  }
}
