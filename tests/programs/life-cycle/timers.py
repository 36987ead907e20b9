"""Emits each row from a processing-time timer, and each key's total at the end of event time. Arguments: INPUT OUTPUT TAG."""

import sys

from pyflink.common import Duration, Encoder, Types, WatermarkStrategy
from pyflink.datastream import KeyedProcessFunction, StreamExecutionEnvironment, TimeDomain
from pyflink.datastream.connectors.file_system import FileSink, FileSource, RollingPolicy, StreamFormat
from pyflink.datastream.state import ListStateDescriptor, ValueStateDescriptor

INPUT, OUTPUT, TAG = sys.argv[1:]
DELAY_MS = 700


class Accounts(KeyedProcessFunction):
    def open(self, runtime_context):
        self.total = runtime_context.get_state(ValueStateDescriptor("total", Types.LONG()))
        self.waiting = runtime_context.get_list_state(ListStateDescriptor("waiting", Types.LONG()))

    def process_element(self, line, context):
        amount = int(line.split(",")[1])
        self.total.update((self.total.value() or 0) + amount)
        self.waiting.add(amount)
        timers = context.timer_service()
        timers.register_processing_time_timer(timers.current_processing_time() + DELAY_MS)
        timers.register_event_time_timer(0)

    def on_timer(self, timestamp, context):
        if context.time_domain() == TimeDomain.EVENT_TIME:
            yield f"end_{context.get_current_key()}_{self.total.value()}"
            return
        amounts = list(self.waiting.get())
        self.waiting.clear()
        for amount in amounts:
            yield f"row_{amount}_{TAG}"


source = FileSource.for_record_stream_format(StreamFormat.text_line_format(), INPUT).monitor_continuously(Duration.of_millis(100))
sink = FileSink.for_row_format(OUTPUT, Encoder.simple_string_encoder()).with_rolling_policy(RollingPolicy.on_checkpoint_rolling_policy())
env = StreamExecutionEnvironment.get_execution_environment()
env.enable_checkpointing(500)
lines = env.from_source(source.build(), WatermarkStrategy.no_watermarks(), "input").uid("input")
rows = lines.key_by(lambda line: line.split(",")[0], Types.STRING()).process(Accounts(), Types.STRING()).uid("accounts")
rows.sink_to(sink.build()).uid("output")
env.execute()
