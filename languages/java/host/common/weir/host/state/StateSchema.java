package weir.host.state;

import org.apache.flink.runtime.state.KeyGroupRange;

/**
 * How one state is serialized in a range of key groups. The serializer snapshots stay serialized,
 * so a state that the program no longer registers is kept even if its classes are gone.
 *
 * @param namespaces empty for timers
 */
record StateSchema(
    String name, StateKind kind, KeyGroupRange keyGroups, byte[] namespaces, byte[] values) {

  StateSchema within(KeyGroupRange range) {
    return new StateSchema(name, kind, keyGroups.getIntersection(range), namespaces, values);
  }
}
