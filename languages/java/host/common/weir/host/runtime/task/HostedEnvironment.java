package weir.host.runtime.task;

import java.io.IOException;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import org.apache.flink.api.common.ExecutionConfig;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.JobInfo;
import org.apache.flink.api.common.JobInfoImpl;
import org.apache.flink.api.common.TaskInfo;
import org.apache.flink.api.common.TaskInfoImpl;
import org.apache.flink.api.common.operators.MailboxExecutor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.accumulators.AccumulatorRegistry;
import org.apache.flink.runtime.broadcast.BroadcastVariableManager;
import org.apache.flink.runtime.checkpoint.CheckpointException;
import org.apache.flink.runtime.checkpoint.CheckpointMetaData;
import org.apache.flink.runtime.checkpoint.CheckpointMetrics;
import org.apache.flink.runtime.checkpoint.TaskStateSnapshot;
import org.apache.flink.runtime.checkpoint.channel.ChannelStateWriteRequestExecutorFactory;
import org.apache.flink.runtime.checkpoint.channel.ChannelStateWriter;
import org.apache.flink.runtime.execution.Environment;
import org.apache.flink.runtime.executiongraph.ExecutionAttemptID;
import org.apache.flink.runtime.externalresource.ExternalResourceInfoProvider;
import org.apache.flink.runtime.io.disk.iomanager.IOManager;
import org.apache.flink.runtime.io.network.TaskEventDispatcher;
import org.apache.flink.runtime.io.network.api.writer.ResultPartitionWriter;
import org.apache.flink.runtime.io.network.partition.consumer.IndexedInputGate;
import org.apache.flink.runtime.jobgraph.JobType;
import org.apache.flink.runtime.jobgraph.JobVertexID;
import org.apache.flink.runtime.jobgraph.tasks.InputSplitProvider;
import org.apache.flink.runtime.jobgraph.tasks.TaskOperatorEventGateway;
import org.apache.flink.runtime.memory.MemoryManager;
import org.apache.flink.runtime.memory.SharedResources;
import org.apache.flink.runtime.metrics.groups.TaskMetricGroup;
import org.apache.flink.runtime.query.TaskKvStateRegistry;
import org.apache.flink.runtime.state.CheckpointStorageAccess;
import org.apache.flink.runtime.state.TaskStateManager;
import org.apache.flink.runtime.taskexecutor.GlobalAggregateManager;
import org.apache.flink.runtime.taskmanager.TaskExecutionState;
import org.apache.flink.runtime.taskmanager.TaskManagerActions;
import org.apache.flink.runtime.taskmanager.TaskManagerRuntimeInfo;
import org.apache.flink.util.FlinkException;
import org.apache.flink.util.UserCodeClassLoader;
import weir.host.runtime.coordination.MasterClient;
import weir.host.runtime.job.Job;
import weir.host.runtime.job.Vertex;

/** What Flink's operators see of the system that runs them. */
final class HostedEnvironment implements Environment, TaskManagerActions {
  private final Job job;
  private final Vertex vertex;
  private final TaskContext context;
  private final TaskState state;
  private final MasterClient master;
  private final TaskMetricGroup metrics;
  private final AccumulatorRegistry accumulators;
  private final Consumer<Throwable> onFailure;
  private final ExecutionConfig executionConfig;
  private final ExecutionAttemptID execution;
  private final TaskInfo taskInfo;

  // Set by the constructor of StreamTask.
  private MailboxExecutor mailbox;
  private ExecutorService asyncOperations;
  private CheckpointStorageAccess checkpointStorage;

  HostedEnvironment(
      Job job,
      TaskContext context,
      TaskState state,
      MasterClient master,
      TaskMetricGroup metrics,
      AccumulatorRegistry accumulators,
      Consumer<Throwable> onFailure)
      throws IOException, ClassNotFoundException {
    this.job = job;
    this.vertex = job.vertex(context.spec().vertex());
    this.context = context;
    this.state = state;
    this.master = master;
    this.metrics = metrics;
    this.accumulators = accumulators;
    this.onFailure = onFailure;
    executionConfig = job.graph().getSerializedExecutionConfig().deserializeValue(job.loader());
    execution = job.execution(vertex, context.spec().index());
    taskInfo =
        new TaskInfoImpl(
            vertex.plan().getName(),
            vertex.maxParallelism(),
            context.spec().index(),
            vertex.parallelism(),
            job.spec().attemptNumber());
  }

  @Override
  public ExecutionConfig getExecutionConfig() {
    return executionConfig;
  }

  @Override
  public JobID getJobID() {
    return job.id();
  }

  @Override
  public JobType getJobType() {
    return job.graph().getJobType();
  }

  @Override
  public JobInfo getJobInfo() {
    return new JobInfoImpl(job.id(), job.spec().jobName());
  }

  @Override
  public JobVertexID getJobVertexId() {
    return vertex.plan().getID();
  }

  @Override
  public ExecutionAttemptID getExecutionId() {
    return execution;
  }

  @Override
  public TaskInfo getTaskInfo() {
    return taskInfo;
  }

  @Override
  public Configuration getTaskConfiguration() {
    return context.backends().taskConfiguration();
  }

  @Override
  public Configuration getJobConfiguration() {
    return job.graph().getJobConfiguration();
  }

  @Override
  public TaskManagerRuntimeInfo getTaskManagerInfo() {
    return job.resources();
  }

  @Override
  public TaskMetricGroup getMetricGroup() {
    return metrics;
  }

  @Override
  public InputSplitProvider getInputSplitProvider() {
    return master;
  }

  @Override
  public TaskOperatorEventGateway getOperatorCoordinatorEventGateway() {
    return master;
  }

  @Override
  public GlobalAggregateManager getGlobalAggregateManager() {
    return master;
  }

  @Override
  public IOManager getIOManager() {
    return job.resources().io();
  }

  @Override
  public MemoryManager getMemoryManager() {
    return job.resources().memory(vertex, context.spec().index());
  }

  @Override
  public SharedResources getSharedResources() {
    return job.resources().shared();
  }

  @Override
  public UserCodeClassLoader getUserCodeClassLoader() {
    return job.userLoader();
  }

  @Override
  public Map<String, Future<Path>> getDistributedCacheEntries() {
    return job.cachedFiles();
  }

  @Override
  public TaskStateManager getTaskStateManager() {
    return state;
  }

  @Override
  public ExternalResourceInfoProvider getExternalResourceInfoProvider() {
    return ExternalResourceInfoProvider.NO_EXTERNAL_RESOURCES;
  }

  @Override
  public AccumulatorRegistry getAccumulatorRegistry() {
    return accumulators;
  }

  @Override
  public ResultPartitionWriter getWriter(int index) {
    return context.outputs().writers()[index];
  }

  @Override
  public ResultPartitionWriter[] getAllWriters() {
    return context.outputs().writers();
  }

  @Override
  public void acknowledgeCheckpoint(long checkpoint, CheckpointMetrics figures) {
    acknowledgeCheckpoint(checkpoint, figures, null);
  }

  @Override
  public void acknowledgeCheckpoint(
      long checkpoint, CheckpointMetrics figures, TaskStateSnapshot snapshot) {
    state.reportTaskStateSnapshots(new CheckpointMetaData(checkpoint, 0), figures, snapshot, null);
  }

  @Override
  public void declineCheckpoint(long checkpoint, CheckpointException cause) {
    state.declined(checkpoint, cause);
  }

  @Override
  public void failExternally(Throwable cause) {
    onFailure.accept(cause);
  }

  @Override
  public TaskManagerActions getTaskManagerActions() {
    return this;
  }

  @Override
  public void notifyFatalError(String message, Throwable cause) {
    onFailure.accept(new FlinkException(message, cause));
  }

  @Override
  public void failTask(ExecutionAttemptID task, Throwable cause) {
    onFailure.accept(cause);
  }

  @Override
  public void setMainMailboxExecutor(MailboxExecutor executor) {
    mailbox = executor;
  }

  @Override
  public MailboxExecutor getMainMailboxExecutor() {
    return mailbox;
  }

  @Override
  public void setAsyncOperationsThreadPool(ExecutorService executor) {
    asyncOperations = executor;
  }

  @Override
  public ExecutorService getAsyncOperationsThreadPool() {
    return asyncOperations;
  }

  @Override
  public void setCheckpointStorageAccess(CheckpointStorageAccess access) {
    checkpointStorage = access;
  }

  @Override
  public CheckpointStorageAccess getCheckpointStorageAccess() {
    return checkpointStorage;
  }

  // The other methods serve parts of Flink that do not run here.

  @Override
  public IndexedInputGate[] getAllInputGates() {
    return new IndexedInputGate[0];
  }

  @Override
  public IndexedInputGate getInputGate(int index) {
    throw new IndexOutOfBoundsException(index);
  }

  @Override
  public TaskKvStateRegistry getTaskKvStateRegistry() {
    return null;
  }

  @Override
  public BroadcastVariableManager getBroadcastVariableManager() {
    throw new UnsupportedOperationException("Weir does not support the DataSet API.");
  }

  @Override
  public TaskEventDispatcher getTaskEventDispatcher() {
    throw new UnsupportedOperationException("Weir does not support task events.");
  }

  @Override
  public ChannelStateWriteRequestExecutorFactory getChannelStateExecutorFactory() {
    throw new UnsupportedOperationException("Flink programs use aligned checkpoints on Weir.");
  }

  /** Part of the interface from Flink 2.3. */
  public ChannelStateWriter getChannelStateWriter() {
    return ChannelStateWriter.NO_OP;
  }

  /** Part of the interface from Flink 2.3. */
  public void setChannelStateWriter(ChannelStateWriter writer) {}

  @Override
  public void updateTaskExecutionState(TaskExecutionState executionState) {}

  @Override
  public void notifyEndOfData(ExecutionAttemptID task) {}
}
