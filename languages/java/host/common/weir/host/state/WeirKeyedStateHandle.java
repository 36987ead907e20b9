package weir.host.state;

import org.apache.flink.runtime.state.KeyGroupRange;
import org.apache.flink.runtime.state.KeyedStateHandle;
import org.apache.flink.runtime.state.SharedStateRegistry;
import org.apache.flink.runtime.state.StateHandleID;

/** Carries an encoded {@link KeyedMetadata}. Weir snapshots and restores the entries themselves. */
record WeirKeyedStateHandle(KeyGroupRange keyGroups, byte[] metadata, StateHandleID id)
    implements KeyedStateHandle {

  WeirKeyedStateHandle(KeyGroupRange keyGroups, byte[] metadata) {
    this(keyGroups, metadata, StateHandleID.randomStateHandleId());
  }

  @Override
  public KeyGroupRange getKeyGroupRange() {
    return keyGroups;
  }

  @Override
  public KeyedStateHandle getIntersection(KeyGroupRange range) {
    KeyGroupRange common = keyGroups.getIntersection(range);
    return common.getNumberOfKeyGroups() > 0
        ? new WeirKeyedStateHandle(common, metadata, id)
        : null;
  }

  @Override
  public StateHandleID getStateHandleId() {
    return id;
  }

  @Override
  public long getStateSize() {
    return metadata.length;
  }

  @Override
  public long getCheckpointedSize() {
    return metadata.length;
  }

  @Override
  public void registerSharedStates(SharedStateRegistry registry, long checkpoint) {}

  @Override
  public void discardState() {}
}
