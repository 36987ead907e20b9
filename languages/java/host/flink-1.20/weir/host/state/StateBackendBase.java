package weir.host.state;

import org.apache.flink.runtime.state.StateBackend;

/** The part of the state backend that is specific to Flink 1.20. */
abstract class StateBackendBase implements StateBackend {
  private static final long serialVersionUID = 1L;
}
