package weir.host.runtime.task;

import weir.host.runtime.io.Outputs;
import weir.host.runtime.io.Wakeup;
import weir.host.runtime.protocol.AttemptSpec;

/** The parts of a subtask that its StreamTask works with. */
record TaskContext(
    AttemptSpec.Subtask spec,
    Backends backends,
    Outputs outputs,
    Wakeup wakeup,
    Checkpoints checkpoints,
    EndOfInput end,
    Closing closing) {}
