package weir.host.runtime.task;

import java.util.Set;
import org.apache.flink.api.java.functions.KeySelector;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.checkpoint.SubTaskInitializationMetricsBuilder;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.state.StateBackend;
import org.apache.flink.runtime.state.hashmap.HashMapStateBackend;
import org.apache.flink.runtime.state.ttl.TtlTimeProvider;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.api.operators.InternalTimeServiceManager;
import org.apache.flink.streaming.api.operators.InternalTimeServiceManagerImpl;
import org.apache.flink.streaming.api.operators.StreamTaskStateInitializer;
import org.apache.flink.streaming.api.operators.StreamTaskStateInitializerImpl;
import org.apache.flink.streaming.api.operators.sorted.state.BatchExecutionStateBackend;
import org.apache.flink.streaming.runtime.tasks.StreamTask;
import weir.host.runtime.io.Prefetch;
import weir.host.runtime.job.Job;
import weir.host.runtime.job.Vertex;
import weir.host.runtime.protocol.AttemptSpec;
import weir.host.state.SnapshotStorage;
import weir.host.state.WeirStateBackend;

/** Replaces the state backend and the checkpoint storage that a program has chosen with Weir's. */
final class Backends {
  private final StreamConfig config;
  private final WeirStateBackend weir;

  /** Flink's backend for sorted inputs in BATCH mode, or else Weir's. */
  private final StateBackend backend;

  Backends(Job job, Vertex vertex, AttemptSpec.Subtask spec) {
    weir =
        new WeirStateBackend(
            spec.stores()::get, job.spec().stateCacheBytes(), job.spec().operatorMemoryBytes());
    config = new StreamConfig(vertex.plan().getConfiguration().clone());
    backend =
        job.isBatch()
                && config.getStateBackend(job.loader()) instanceof BatchExecutionStateBackend batch
            ? batch
            : weir;
    // StreamTask deserializes a backend of its own, which initializer() leaves unused.
    config.setStateBackend(new HashMapStateBackend());
    config.setCheckpointStorage(new SnapshotStorage(job.resources().getTmpWorkingDirectory()));
    config.serializeAllConfigs();
    // Weir decides when a task may close, so Flink need not wait for the final checkpoint.
    config
        .getConfiguration()
        .set(CheckpointingOptions.ENABLE_CHECKPOINTS_AFTER_TASKS_FINISH, false);
  }

  Configuration taskConfiguration() {
    return config.getConfiguration();
  }

  StreamTaskStateInitializer initializer(
      StreamTask<?, ?> task, SubTaskInitializationMetricsBuilder metrics) {
    InternalTimeServiceManager.Provider timers =
        config.getTimerServiceProvider(task.getUserCodeClassLoader());
    return new StreamTaskStateInitializerImpl(
        task.getEnvironment(),
        backend,
        metrics,
        TtlTimeProvider.DEFAULT,
        timers == null ? InternalTimeServiceManagerImpl::create : timers,
        task::isCanceled);
  }

  /** The heap that the caches of keyed state use. May be called on any thread. */
  long cachedBytes(Set<OperatorID> operators) {
    return operators.stream().mapToLong(weir::cachedBytes).sum();
  }

  /** For one input of the chain's head. */
  Prefetch prefetch(int input, ClassLoader loader) {
    KeySelector<Object, ?> keys = config.getStatePartitioner(input, loader);
    OperatorID head = config.getOperatorID();
    return keys == null || backend != weir
        ? Prefetch.NONE
        : new Prefetch(() -> weir.prefetcher(head), keys);
  }
}
