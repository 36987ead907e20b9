"""OpenSearch. A value must be right both in the document and in the index, which sums and range queries use."""

import collections
import json
import re
from decimal import Decimal

import pyarrow as pa

from destinations.base import Destination, Table
from destinations.formats import parse_json
from oracle import NUMBER
from values import DAY, Float32, Instant, Local, Views, Year, days_of
from web import Request, send

UNMAPPED = "unmapped"
# The server has no list of its field types. These are those of its manual, and `columns` keeps the ones that it accepts.
DOCUMENTED = [
    *["binary", "boolean", "byte", "short", "integer", "long", "unsigned_long", "half_float", "float", "double", "scaled_float", "date", "date_nanos"],
    *["keyword", "wildcard", "text", "match_only_text", "search_as_you_type", "completion", "ip", "version", "geo_point", "geo_shape", "xy_point"],
    *["integer_range", "date_range", "ip_range", "object", "nested", "flat_object", "rank_feature", "rank_features", "percolator"],
]
PARAMETERS = {"scaled_float": {"scaling_factor": 100, "store": True}}
# The sink adds fields to these, so that each pair needs a new index.
EXTENDED = {UNMAPPED, "object", "nested"}
NUMERIC = {"byte", "short", "integer", "long", "unsigned_long", "half_float", "float", "double", "scaled_float"}
WITH_DOC_VALUES = NUMERIC | {"boolean", "date", "date_nanos", "keyword"}


class ServerError(Exception):
    pass


class Index(Table):
    def __init__(self, server, column, weir_type, is_keyed):
        super().__init__(column, weir_type, is_keyed)
        self.server = server
        if server.empty_indexes[column]:
            self.name = server.empty_indexes[column].pop()
        else:
            server.create_index(self.name, {} if column == UNMAPPED else {"v": {"type": column, **PARAMETERS.get(column, {})}})

    def drop(self):
        """A new index costs more than the rest of a pair, so one that is still as it was created, apart from `id`, is emptied instead."""
        if self.column in EXTENDED:
            self.server.call("DELETE", f"/{self.name}")
            return
        self.server.delete_documents(self.name)
        self.server.empty_indexes[self.column].append(self.name)

    def sink(self):
        # The default form of a timestamp is no date for the server.
        return self.definition({**self.server.options(self.name), "json.timestamp-format.standard": "ISO-8601"})

    def stored(self):
        mapping = self.server.call("GET", f"/{self.name}/_mapping")[self.name]["mappings"].get("properties", {}).get("v", {})
        # A sub-field has the digits that no numeric or date field can hold.
        field = "v.keyword" if "keyword" in mapping.get("fields", {}) else "v"
        field_type = "keyword" if field == "v.keyword" else mapping.get("type")
        search = {}
        if field_type == "scaled_float":
            # The index has the whole number 1999 for 19.99. Doc values multiply it by an inexact 1 / 100, while a stored field divides it.
            search = {"stored_fields": ["v", "_source"]}
        elif field_type in WITH_DOC_VALUES:
            # A count since the epoch shows what is indexed, whatever the field's format.
            search["docvalue_fields"] = [{"field": "v", "format": "epoch_millis"} if field_type.startswith("date") else field]
        stored = {}
        for hit in self.server.search(self.name, search):
            source = hit["_source"].get("v")
            indexed = [self.indexed(value, field_type, first(source)) for value in hit.get("fields", {}).get(field, [])]
            stored[hit["_source"]["id"]] = Views((source, indexed_like(source, indexed))) if indexed else source
        return stored

    def indexed(self, value, field_type, source):
        if field_type.startswith("date"):
            nanos = int(Decimal(value) * 10**6)
            if pa.types.is_timestamp(self.type.element):
                return Instant(nanos)
            # In ISO 8601, a text of four digits is a year.
            if isinstance(source, str) and re.fullmatch(r"\d{4}", source) and nanos == days_of(int(source), 1, 1) * DAY:
                return Year(int(source))
            # The server takes a number for milliseconds, and a date or a text without an offset for UTC.
            return Local(nanos) if pa.types.is_date(self.type.element) or not NUMBER.fullmatch(str(source)) else Decimal(value)
        if field_type in ("float", "half_float"):
            return Float32.nearest(value)
        return float(value) if field_type in ("double", "scaled_float") else value


def first(source):
    return source[0] if isinstance(source, list) else source


def indexed_like(source, indexed):
    """The index has an array's values without NULLs and, for some types, once. The test's arrays have one distinct value."""
    return [None if element is None else indexed[0] for element in source] if isinstance(source, list) else indexed[0]


class OpenSearch(Destination):
    unsupported = ("INTERVAL",)

    def __init__(self, servers):
        self.port = servers.start("opensearch", "OPENSEARCH_PORT")
        self.empty_indexes = collections.defaultdict(list)

    def call(self, method, path, body=None):
        return self.call_with_text(method, path, "" if body is None else json.dumps(body))

    def call_with_text(self, method, path, text):
        response = send(self.port, Request(method, path, {"content-type": "application/json"}, text.encode()))
        if response.status >= 300:
            raise ServerError(response.body.decode())
        return parse_json(response.body)

    def options(self, index, port=None):
        return {"connector": "opensearch", "hosts": f"http://127.0.0.1:{port or self.port}", "index": index}

    def create_index(self, name, properties):
        settings = {"number_of_replicas": 0, "translog.durability": "async", "refresh_interval": -1}
        self.call("PUT", f"/{name}", {"settings": settings, "mappings": {"properties": properties}})

    def search(self, index, body):
        self.call("POST", f"/{index}/_refresh")
        return self.call("POST", f"/{index}/_search", {"size": 10_000, **body})["hits"]["hits"]

    def delete_documents(self, index):
        lines = [json.dumps({"delete": {"_id": hit["_id"]}}) + "\n" for hit in self.search(index, {"_source": False})]
        if lines:
            assert not self.call_with_text("POST", f"/{index}/_bulk", "".join(lines))["errors"]

    def can_create(self, column):
        try:
            Index(self, column, None, is_keyed=False).drop()
        except ServerError:
            return False
        return True

    def columns(self):
        return [UNMAPPED, *filter(self.can_create, DOCUMENTED)]

    def create(self, column, weir_type, is_keyed):
        return Index(self, column, weir_type, is_keyed)
