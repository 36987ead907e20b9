"""Registered tables."""

import datetime as dt
import uuid
from decimal import Decimal

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from support import rows

import weir

INSTANT = dt.datetime(2024, 3, 10, 2, 30, 0, 123456, dt.UTC)
COLUMNS = {
    "a `b`; --": (pa.bool_(), True),
    "u8": (pa.uint8(), 255),
    "u64": (pa.uint64(), 2**64 - 1),
    "f": (pa.float32(), 0.5),
    "d": (pa.decimal128(38, 10), Decimal("-1.0000000001")),
    "s": (pa.large_string(), "ü"),
    "category": (pa.dictionary(pa.int8(), pa.string()), "x"),
    "b": (pa.binary(2), b"\x00\x01"),
    "id": (pa.uuid(), uuid.UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11")),
    "day": (pa.date32(), dt.date(1900, 1, 1)),
    "time": (pa.time64("us"), dt.time(1, 2, 3, 4000)),
    "local": (pa.timestamp("s"), dt.datetime(2024, 1, 1)),
    "instant": (pa.timestamp("ns", "Asia/Tokyo"), INSTANT),
    "span": (pa.duration("us"), dt.timedelta(days=500, milliseconds=1)),
    "list": (pa.large_list(pa.list_(pa.int16())), [[1, None], None]),
    "map": (pa.map_(pa.string(), pa.int32()), [("k", None)]),
    "row": (pa.struct([("x", pa.int64()), ("X y", pa.string())]), {"x": 1, "X y": "z"}),
    "nothing": (pa.null(), None),
}


@pytest.mark.long_variations
@pytest.mark.parametrize("where", ["session", "remote"])
def test_arrow_types_survive_a_query(request, where):
    session = request.getfixturevalue(where)
    table = pa.table({name: pa.array([value, None], type_) for name, (type_, value) in COLUMNS.items()})
    session.register_table("all types", table)
    assert session.sql("SELECT * FROM `all types`").to_arrow().to_pylist() == table.to_pylist()
    assert rows(session.sql("SELECT t.`row`.`X y`, u8 FROM `all types` AS t")) == [("z", 255), (None, None)]
    assert rows(session.sql("SELECT COUNT(*) FROM `all types`")) == [(2,)]


def test_uuids_reach_pandas_at_every_depth(session):
    value = uuid.UUID(int=5)
    frame = session.sql("SELECT 1 AS n, u, ARRAY[u] AS a, MAP['k', u] AS m FROM (SELECT CAST(? AS UUID) AS u)", [value]).to_pandas()
    assert frame.to_dict("records") == [{"n": 1, "u": value, "a": [value], "m": {"k": value}}]


def test_a_python_function_refuses_a_uuid(session):
    session.register_function(weir.udf(lambda value: str(value), result_type="STRING"), "shown")
    with pytest.raises(weir.SqlError, match="cannot take an argument of type UUID"):
        session.sql("SELECT shown(ARRAY[UUID_V4()])").to_arrow()


def test_pandas_and_polars_frames_replace_each_other(session):
    frame = pd.DataFrame({"k": ["a", None], "v": [1.5, np.nan], "c": pd.Categorical(["x", "y"])}, index=pd.Index([7, 8], name="id"))
    session.register_table("t", frame)
    earlier = session.sql("SELECT * FROM t")
    session.register_table("t", pl.DataFrame({"k": ["b"], "tags": [["x"]], "c": pl.Series(["z"], dtype=pl.Categorical)}))
    assert rows(session.sql("SELECT * FROM t")) == [("b", ["x"], "z")]
    assert rows(earlier) == [(7, "a", 1.5, "x"), (8, None, None, "y")]
    session.register_table("t", frame.iloc[:0])
    assert rows(session.sql("SELECT id FROM t")) == []


@pytest.mark.parametrize(
    ("data", "message"),
    [
        ([1, 2], "not list"),
        (pd.Series([1]), "Series has no name"),
        (pl.Series([1]), "Series has no name"),
        (pd.DataFrame({"mixed": [1, "a"]}), "mixed"),
        (pd.DataFrame({"month": pd.period_range("2024-01", periods=2, freq="M")}), "'month'"),
        (pa.table({"fine": [dt.timedelta(microseconds=1)]}), "'fine'.*lose data"),
        (pa.table([[1], [2]], names=["a", "a"]), "distinct"),
    ],
)
def test_unsupported_tables_are_explained(shared_session, data, message):
    with pytest.raises(weir.DataError, match=message):
        shared_session.register_table("t", data)


def test_a_named_series_is_a_table(shared_session):
    for series in (pd.Series([1, 2], name="n"), pl.Series("n", [1, 2])):
        shared_session.register_table("t", series)
        assert rows(shared_session.sql("SELECT n FROM t")) == [(1,), (2,)]


@pytest.mark.long
def test_only_a_service_limits_the_size(session, remote):
    fits, too_large = ({"n": np.arange(count)} for count in (1_000_000, 1_100_000))
    with pytest.raises(weir.DataError, match="limit on a service is 8 MiB"):
        remote.register_table("t", too_large)
    for target, data in [(remote, fits), (session, too_large)]:
        target.register_table("t", data)
        assert np.array_equal(target.sql("SELECT n FROM t").to_arrow()["n"], data["n"])


@pytest.mark.long_variations
@pytest.mark.parametrize("zone", [None, "UTC"])
def test_windows_over_an_event_time_count_every_row(session, zone):
    seconds = np.random.default_rng(1).integers(0, 600, 30_000)
    frame = pd.DataFrame({"ts": pd.to_datetime(seconds, unit="s").tz_localize(zone)})
    session.register_table("events", frame, event_time="ts")
    session.sql("SET 'parallelism.default' = '3'")
    counts = "SELECT MINUTE(window_start) AS m, COUNT(*) AS n FROM TUMBLE(TABLE events, DESCRIPTOR(ts), INTERVAL '1' MINUTE) GROUP BY window_start, window_end"
    assert sorted(session.sql(counts).to_pandas().itertuples(index=False, name=None)) == list(enumerate(np.bincount(seconds // 60)))


@pytest.mark.parametrize(
    ("columns", "message"),
    [
        ({"other": [INSTANT]}, "the columns are"),
        ({"ts": ["2024-01-01"]}, "convert it to timestamps"),
        ({"ts": [INSTANT, None]}, "missing in 1 rows"),
        ({"ts": [INSTANT]}, "finer than milliseconds"),
    ],
)
def test_an_unfit_event_time_is_refused(session, columns, message):
    with pytest.raises(weir.DataError, match=message):
        session.register_table("events", columns, event_time="ts")


NOON = dt.datetime(2026, 1, 1, 12)


@pytest.mark.parametrize(
    "values",
    [
        [NOON.date(), NOON],
        [[NOON], [NOON.replace(tzinfo=dt.timezone(dt.timedelta(hours=2)))]],
        [dt.time(12, tzinfo=dt.UTC)],
        [NOON, pd.Timestamp("2026-01-01 00:00:00.000000001")],
    ],
    ids=["date", "zone", "time", "nanoseconds"],
)
def test_python_objects_are_not_cut_to_the_type_of_the_first(shared_session, values):
    for data in ({"t": values}, pd.DataFrame({"t": pd.Series(values, dtype=object)})):
        with pytest.raises(weir.DataError, match=r"column '?t"):
            shared_session.register_table("times", data)
