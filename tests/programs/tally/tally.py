"""Tally.java in PyFlink. Stored applications are updated to this program, so its state and UIDs must not change."""

import json
import sys
from pathlib import Path

from pyflink.common import Duration, Encoder, Types, WatermarkStrategy
from pyflink.datastream import MapFunction, StreamExecutionEnvironment
from pyflink.datastream.connectors.file_system import FileSink, FileSource, RollingPolicy, StreamFormat
from pyflink.datastream.state import ValueStateDescriptor

groups = json.loads(Path("/etc/flink/application_properties.json").read_text())
LABEL = next(group["PropertyMap"]["label"] for group in groups if group["PropertyGroupId"] == "job")


class Count(MapFunction):
    def open(self, runtime_context):
        self.count = runtime_context.get_state(ValueStateDescriptor("count", Types.LONG()))

    def map(self, line):
        self.count.update((self.count.value() or 0) + 1)
        return f"{line},{self.count.value()},{LABEL}"


source = FileSource.for_record_stream_format(StreamFormat.text_line_format(), sys.argv[1]).monitor_continuously(Duration.of_millis(100))
sink = FileSink.for_row_format(sys.argv[2], Encoder.simple_string_encoder()).with_rolling_policy(RollingPolicy.on_checkpoint_rolling_policy())
env = StreamExecutionEnvironment.get_execution_environment()
lines = env.from_source(source.build(), WatermarkStrategy.no_watermarks(), "input").uid("input")
counts = lines.key_by(lambda line: line.split(",")[1], Types.STRING()).map(Count(), Types.STRING()).uid("count")
counts.sink_to(sink.build()).uid("output")
env.execute()
