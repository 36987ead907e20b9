package org.apache.flink.test.util;

import java.net.URL;
import java.util.Collection;
import java.util.stream.Stream;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.PipelineExecutorFactory;
import org.apache.flink.core.execution.PipelineExecutorServiceLoader;
import org.apache.flink.core.fs.Path;
import org.apache.flink.runtime.minicluster.MiniCluster;

/** A stand-in through which TestStreamEnvironment submits its jobs. */
public class MiniClusterPipelineExecutorServiceLoader implements PipelineExecutorServiceLoader {
  private final MiniCluster cluster;

  public MiniClusterPipelineExecutorServiceLoader(MiniCluster cluster) {
    this.cluster = cluster;
  }

  /** Adds what {@code weir job run} sets for every program. */
  public static Configuration updateConfigurationForMiniCluster(
      Configuration configuration, Collection<Path> jars, Collection<URL> classPaths) {
    configuration.setString("execution.target", "minicluster");
    configuration.setString("execution.attached", "true");
    configuration.setString("jobmanager.scheduler", "Default");
    configuration.setString("execution.batch.adaptive.auto-parallelism.enabled", "false");
    return configuration;
  }

  @Override
  public PipelineExecutorFactory getExecutorFactory(Configuration configuration) {
    return cluster;
  }

  @Override
  public Stream<String> getExecutorNames() {
    return cluster.getExecutorNames();
  }
}
