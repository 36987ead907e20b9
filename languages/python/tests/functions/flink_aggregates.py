"""The functions of the tests for aggregates and event time. Jobs import this file."""

import datetime as dt
from decimal import Decimal

from pyflink.common import Row
from pyflink.table import AggregateFunction, DataTypes, ListView
from pyflink.table.data_view import MapView
from pyflink.table.udf import udaf, udf


class Total(AggregateFunction):
    def open(self, function_context):
        self.factor = 1

    def create_accumulator(self):
        return Row(total=0)

    def accumulate(self, accumulator, value=1, weight=1):
        accumulator["total"] += (value or 0) * weight * self.factor

    def retract(self, accumulator, value=1, weight=1):
        accumulator["total"] -= (value or 0) * weight * self.factor

    def merge(self, accumulator, accumulators):
        accumulator["total"] += sum(other.total for other in accumulators)

    def get_value(self, accumulator):
        return accumulator.total

    def get_result_type(self):
        return DataTypes.BIGINT()

    def get_accumulator_type(self):
        return DataTypes.ROW([DataTypes.FIELD("total", DataTypes.BIGINT())])


class Third(Total):
    def get_value(self, accumulator):
        return Decimal(accumulator.total) / 3


class Seen(AggregateFunction):
    def create_accumulator(self):
        return []

    def accumulate(self, accumulator, value):
        accumulator.append(value)

    def get_value(self, accumulator):
        return accumulator


class Views(AggregateFunction):
    def create_accumulator(self):
        return Row(ListView(), MapView())

    def accumulate(self, accumulator, value):
        accumulator[0].add(str(value))
        accumulator[1][str(value)] = (accumulator[1].get(str(value)) or 0) + 1

    def get_value(self, accumulator):
        return f"{','.join(accumulator[0])}/{max(accumulator[1].values(), default=0)}"


class Spread(AggregateFunction):
    def create_accumulator(self):
        return []

    def accumulate(self, accumulator, values):
        accumulator.append(values.max() - values.min())

    def get_value(self, accumulator):
        return accumulator[0]


TEXT, NUMBERS = DataTypes.STRING(), DataTypes.ARRAY(DataTypes.INT())
VIEWS = DataTypes.ROW([DataTypes.FIELD("f0", DataTypes.LIST_VIEW(TEXT)), DataTypes.FIELD("f1", DataTypes.MAP_VIEW(TEXT, DataTypes.INT()))])
total = udaf(Total())
third = udaf(Third(), result_type=DataTypes.DECIMAL(10, 2))
seen = udaf(Seen(), result_type=NUMBERS, accumulator_type=NUMBERS)
views = udaf(Views(), result_type=TEXT, accumulator_type=VIEWS)
spread = udaf(Spread(), result_type=DataTypes.INT(), accumulator_type=NUMBERS, func_type="pandas")
mean = udaf(lambda values: values.mean(), result_type=DataTypes.DOUBLE(), func_type="pandas")
dtype = udaf(lambda values: str(values.dtype), result_type=TEXT, func_type="pandas")
moment = udf(lambda seconds: dt.datetime(2020, 1, 1) + dt.timedelta(seconds=seconds), result_type=DataTypes.TIMESTAMP(3))
twice = udf(lambda value: 2 * value, result_type=DataTypes.INT())
