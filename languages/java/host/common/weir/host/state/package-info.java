/**
 * The state backend of hosted operators.
 *
 * <p>Keyed state is a write-back cache of serialized entries ({@link weir.host.state.StateCache})
 * in front of a {@link weir.host.bridge.KeyValueStore}. All other state of an operator instance is
 * one {@link weir.host.state.StateBlob}. Unless a class says otherwise, only the task's thread uses
 * it. In PyFlink's operators, {@link weir.host.state.SharedKeyedStateBackend} makes other threads
 * take turns with it.
 */
package weir.host.state;
