"""Independent readers of the formats. Each returns the records of a file or message as dicts."""

import csv
import io
import json
from decimal import Decimal

import fastavro
import pyarrow as pa
import pyarrow.parquet as pq

from values import Date, Float32, Instant, Local, Time
from weir_types import NANOS, from_arrow

AVRO_TIMES = {"time": Time, "timestamp": Instant, "local-timestamp": Local}
AVRO_UNITS = {"millis": NANOS["ms"], "micros": NANOS["us"], "nanos": NANOS["ns"]}

AVRO_SCALARS = {
    **{pa.int8(): "int", pa.int16(): "int", pa.int32(): "int", pa.int64(): "long", pa.float32(): "float", pa.float64(): "double"},
    **{pa.bool_(): "boolean", pa.string(): "string", pa.binary(): "bytes"},
    pa.uuid(): {"type": "string", "logicalType": "uuid"},
    pa.date32(): {"type": "int", "logicalType": "date"},
    pa.time32("ms"): {"type": "int", "logicalType": "time-millis"},
}


def parse_json(data):
    def refuse(name):
        raise ValueError(f"{name} is not JSON")

    return json.loads(data, parse_float=Decimal, parse_constant=refuse)


def read_json(data, weir_type, names):
    return [parse_json(line) for line in data.split(b"\n") if line]


def read_changes(row_of):
    return lambda data, weir_type, names: [row_of(event) for event in read_json(data, weir_type, names)]


def read_csv(data, weir_type, names):
    # As in PostgreSQL, an empty field is NULL unless it is quoted.
    lines = csv.reader(io.StringIO(data.decode(), newline=""), quoting=csv.QUOTE_NOTNULL)
    records = [dict(zip(names, line or [None], strict=True)) for line in lines]
    return [{**record, "v": split_field(record["v"], weir_type.arrow)} for record in records]


def split_field(text, arrow_type):
    has_empty_value = pa.types.is_list(arrow_type) or arrow_type in (pa.string(), pa.binary())
    if text is None or (text == "" and not has_empty_value):
        return None
    if not pa.types.is_nested(arrow_type):
        return text
    parts = [{"": None, '""': ""}.get(part, part) for part in text.split(";")] if text else []
    return parts if pa.types.is_list(arrow_type) else dict(zip([field.name for field in arrow_type], parts, strict=False))


def read_parquet(data, weir_type, names):
    table = pq.read_table(pa.BufferReader(data))
    return [dict(zip(names, row, strict=True)) for row in zip(*[from_arrow(table[name]) for name in names], strict=True)]


def read_avro_file(data, weir_type, names):
    reader = fastavro.reader(io.BytesIO(data))
    return [avro_record(record, weir_type) for record in reader]


def read_avro(data, schema, weir_type):
    return avro_record(fastavro.schemaless_reader(io.BytesIO(data), schema), weir_type)


def derived_avro_schema(weir_type, is_key):
    """Returns the schema that Flink derives for a table with the column `v`. A key is NOT NULL."""
    column = avro_type(weir_type.arrow)
    return {"type": "record", "name": "record", "fields": [{"name": "v", "type": column if is_key else ["null", column]}]}


def avro_type(arrow_type):
    if pa.types.is_map(arrow_type):
        return {"type": "map", "values": ["null", avro_type(arrow_type.item_type)]}
    if pa.types.is_list(arrow_type):
        return {"type": "array", "items": ["null", avro_type(arrow_type.value_type)]}
    if pa.types.is_struct(arrow_type):
        return {"type": "record", "name": "row", "fields": [{"name": field.name, "type": ["null", avro_type(field.type)]} for field in arrow_type]}
    if pa.types.is_decimal(arrow_type):
        return {"type": "bytes", "logicalType": "decimal", "precision": arrow_type.precision, "scale": arrow_type.scale}
    if pa.types.is_timestamp(arrow_type):
        return {"type": "long", "logicalType": "timestamp-" + {"ms": "millis", "us": "micros", "ns": "nanos"}[arrow_type.unit]}
    return AVRO_SCALARS[arrow_type]


def avro_record(record, weir_type):
    def convert(value):
        if isinstance(value, list):
            return [convert(element) for element in value]
        if isinstance(value, dict):
            return {name: convert(field) for name, field in value.items()}
        # Flink's mapping gives a TIMESTAMP the logical type of an instant, in UTC.
        if isinstance(value, Instant) and not getattr(weir_type.element, "tz", None):
            return Local(value.nanos)
        return Float32(value) if isinstance(value, float) and weir_type.sql == "FLOAT" else value

    return convert(record)


def use_counts_for_avro_times():
    """Python's own types hold neither nanoseconds nor all years."""
    readers = fastavro.read.LOGICAL_READERS
    readers["int-date"] = lambda days, *_: Date(days)
    for name, kind in AVRO_TIMES.items():
        for unit, nanos in AVRO_UNITS.items():
            for physical in ("int", "long"):
                readers[f"{physical}-{name}-{unit}"] = lambda count, *_, kind=kind, nanos=nanos: kind(count * nanos)


use_counts_for_avro_times()
LINE_FORMATS = {
    "json": read_json,
    "csv": read_csv,
    "debezium-json": read_changes(lambda event: event["after"]),
    "canal-json": read_changes(lambda event: event["data"][0]),
    "maxwell-json": read_changes(lambda event: event["data"]),
}
FILE_FORMATS = {**LINE_FORMATS, "avro": read_avro_file, "parquet": read_parquet}
