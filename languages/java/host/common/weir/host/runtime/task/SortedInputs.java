package weir.host.runtime.task;

import java.io.Serializable;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.java.functions.KeySelector;
import org.apache.flink.core.memory.ManagedMemoryUseCase;
import org.apache.flink.runtime.execution.Environment;
import org.apache.flink.streaming.api.graph.StreamConfig;
import org.apache.flink.streaming.api.operators.InputSelectable;
import org.apache.flink.streaming.api.operators.sort.MultiInputSortingDataInput;
import org.apache.flink.streaming.api.operators.sort.SortingDataInput;
import org.apache.flink.streaming.runtime.io.StreamTaskInput;
import org.apache.flink.streaming.runtime.tasks.StreamTask;

/** Puts Flink's sorters in front of the keyed inputs of an operator in BATCH mode. */
final class SortedInputs {
  private SortedInputs() {}

  /**
   * Replaces the inputs in the list.
   *
   * @return the order in which several inputs must be read, or null for a single one
   */
  static InputSelectable wrap(
      StreamTask<?, ?> task,
      StreamConfig.InputConfig[] configs,
      List<StreamTaskInput<Object>> inputs) {
    if (inputs.size() > 1) {
      return wrapSeveral(task, configs, inputs);
    }
    StreamConfig config = task.getConfiguration();
    ClassLoader loader = task.getUserCodeClassLoader();
    Environment environment = task.getEnvironment();
    inputs.set(
        0,
        new SortingDataInput<Object, Serializable>(
            inputs.get(0),
            config.getTypeSerializerIn(0, loader),
            config.getStateKeySerializer(loader),
            config.getStatePartitioner(0, loader),
            environment.getMemoryManager(),
            environment.getIOManager(),
            environment.getExecutionConfig().isObjectReuseEnabled(),
            memoryFraction(task),
            environment.getTaskManagerInfo().getConfiguration(),
            task,
            environment.getExecutionConfig()));
    return null;
  }

  @SuppressWarnings("unchecked") // Flink takes arrays of generic types.
  private static InputSelectable wrapSeveral(
      StreamTask<?, ?> task,
      StreamConfig.InputConfig[] configs,
      List<StreamTaskInput<Object>> inputs) {
    StreamConfig config = task.getConfiguration();
    ClassLoader loader = task.getUserCodeClassLoader();
    Environment environment = task.getEnvironment();
    Map<Boolean, List<Integer>> bySorting =
        IntStream.range(0, configs.length)
            .boxed()
            .collect(Collectors.partitioningBy(i -> StreamConfig.requiresSorting(configs[i])));
    List<Integer> sorted = bySorting.get(true);
    List<Integer> passed = bySorting.get(false);
    MultiInputSortingDataInput.SelectableSortingInputs wrapped =
        MultiInputSortingDataInput.wrapInputs(
            task,
            sorted.stream().map(inputs::get).toArray(StreamTaskInput[]::new),
            sorted.stream()
                .map(i -> config.getStatePartitioner(i, loader))
                .toArray(KeySelector[]::new),
            sorted.stream()
                .map(i -> config.getTypeSerializerIn(i, loader))
                .toArray(TypeSerializer[]::new),
            config.getStateKeySerializer(loader),
            passed.stream().map(inputs::get).toArray(StreamTaskInput[]::new),
            environment.getMemoryManager(),
            environment.getIOManager(),
            environment.getExecutionConfig().isObjectReuseEnabled(),
            memoryFraction(task),
            environment.getTaskManagerInfo().getConfiguration(),
            environment.getExecutionConfig());
    for (int i = 0; i < sorted.size(); i++) {
      inputs.set(sorted.get(i), (StreamTaskInput<Object>) wrapped.getSortedInputs()[i]);
    }
    for (int i = 0; i < passed.size(); i++) {
      inputs.set(passed.get(i), (StreamTaskInput<Object>) wrapped.getPassThroughInputs()[i]);
    }
    return wrapped.getInputSelectable();
  }

  private static double memoryFraction(StreamTask<?, ?> task) {
    return task.getConfiguration()
        .getManagedMemoryFractionOperatorUseCaseOfSlot(
            ManagedMemoryUseCase.OPERATOR,
            task.getJobConfiguration(),
            task.getEnvironment().getTaskManagerInfo().getConfiguration(),
            task.getUserCodeClassLoader());
  }
}
