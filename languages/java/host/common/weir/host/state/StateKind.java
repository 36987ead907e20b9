package weir.host.state;

import org.apache.flink.api.common.state.StateDescriptor;

/** The kinds of keyed state. Their names are stored. */
enum StateKind {
  VALUE,
  LIST,
  MAP,
  REDUCING,
  AGGREGATING,
  TIMERS;

  static StateKind of(StateDescriptor.Type type) {
    return switch (type) {
      case VALUE -> VALUE;
      case LIST -> LIST;
      case MAP -> MAP;
      case REDUCING -> REDUCING;
      case AGGREGATING -> AGGREGATING;
      default -> throw new UnsupportedOperationException(type + " state is not supported.");
    };
  }
}
