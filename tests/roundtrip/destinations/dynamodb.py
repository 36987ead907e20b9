"""DynamoDB Local. A column type is an attribute type: that of the samples, and that of a key."""

import contextlib
from decimal import Decimal
from fractions import Fraction

import boto3
import pyarrow as pa

from destinations.base import Destination, Table
from destinations.databases import NUMBERS
from servers import KEYS
from values import SECOND, Duration, Time, nanos_of
from weir_types import CLOCKS, DAYS, TEXTS

SAMPLES = {
    "S": [*TEXTS, *DAYS, *[clock.replace(" ", "T") + zone for clock in CLOCKS for zone in ("", "Z", "+02:00")]],
    "N": [number for number in NUMBERS if len(number) <= 38 and number != "1e300"] + ["184001", "1e100"],
    "B": [b"data", b"\x00", b"\xff\xfe"],
    "BOOL": [True, False],
    "NULL": [True],
    "SS": [["a"], ["7"]],
    "NS": [["1"], ["1.5"]],
    "BS": [[b"a"]],
    "L": [[], [{"N": "1"}, {"NULL": True}], [{"N": "1.5"}], [{"S": "a"}], [{"BOOL": True}]],
    "M": [{}, {"n": {"N": "1"}}, {"n": {"N": "1.5"}}, {"n": {"S": "a"}}],
}


def attribute_value(attribute, arrow_type):
    ((kind, value),) = attribute.items()
    match kind:
        case "NULL":
            return None
        case "N":
            return number_value(Decimal(value), arrow_type)
        case "NS":
            return [Decimal(number) for number in value]
        case "L":
            return [attribute_value(element, arrow_type) for element in value]
        case "M":
            return {name: attribute_value(element, arrow_type) for name, element in value.items()}
    return value


def number_value(number, arrow_type):
    """The manual has these two encodings from Flink."""
    # A Decimal would round to the precision of its context, or refuse the division.
    exact = Fraction(number)
    if pa.types.is_duration(arrow_type):
        return Duration(exact * SECOND)
    if pa.types.is_time(arrow_type) and exact >= 0:
        return Time(nanos_of(exact // 10_000, exact // 100 % 100) + exact % 100 * SECOND)
    return number


class DynamoTable(Table):
    can_scan = False

    def __init__(self, server, column, weir_type, is_keyed):
        super().__init__(column, weir_type, is_keyed)
        self.server = server
        self.looks_up_by_value = is_keyed
        server.create_table(self.name, *(("v", column) if is_keyed else ("id", "N")))

    def drop(self):
        self.server.client.delete_table(TableName=self.name)

    def sink(self):
        return self.definition(self.server.options(self.name))

    def source(self):
        return self.sink()

    def stored(self):
        return {int(item["id"]["N"]): attribute_value(item.get("v", {"NULL": True}), self.type.element) for item in self.server.scan(self.name)}

    def add_samples(self, first_id):
        samples = [{kind: sample} for kind in self.column.split("+") for sample in SAMPLES[kind]]
        for row_id, sample in enumerate(samples, first_id):
            self.server.client.put_item(TableName=self.name, Item={"id": {"N": str(row_id)}, "v": sample})


class DynamoDb(Destination):
    unsupported = ("UUID", "ARRAY<UUID>", "VARIANT")

    def __init__(self, servers):
        self.port = servers.start("dynamodb", "DYNAMODB_PORT", DYNAMODB_IN_MEMORY="1")
        self.client = boto3.client("dynamodb", endpoint_url=f"http://127.0.0.1:{self.port}", **KEYS)

    def options(self, table, port=None):
        return {"connector": "dynamodb", "table-name": table, "aws.region": KEYS["region_name"], "aws.endpoint": f"http://127.0.0.1:{port or self.port}"}

    def create_table(self, name, key, key_type):
        self.client.create_table(
            TableName=name,
            KeySchema=[{"AttributeName": key, "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": key, "AttributeType": key_type}],
            BillingMode="PAY_PER_REQUEST",
        )

    def scan(self, table):
        return [item for page in self.client.get_paginator("scan").paginate(TableName=table, ConsistentRead=True) for item in page["Items"]]

    def types_of(self, shape):
        return self.client.meta.service_model.shape_for(shape)

    def columns(self):
        key_types = self.types_of("ScalarAttributeType").enum
        # Outside a key, the types differ only in their samples, so the others share a column.
        return [*key_types, "+".join(kind for kind in self.types_of("AttributeValue").members if kind not in key_types)]

    def create(self, column, weir_type, is_keyed):
        if is_keyed and column not in self.types_of("ScalarAttributeType").enum:
            return contextlib.nullcontext()
        return DynamoTable(self, column, weir_type, is_keyed)
