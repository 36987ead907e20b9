"""Counts generated numbers by the remainder that a Python function computes. The argument is the divisor."""

import sys

from pyflink.table import EnvironmentSettings, TableEnvironment
from pyflink.table.udf import udf

DIVISOR = int(sys.argv[1])

tables = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
tables.create_temporary_function("remainder", udf(lambda number: number % DIVISOR, result_type="INT"))
tables.execute_sql("CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen', 'rows-per-second' = '10')")
tables.execute_sql("CREATE TABLE counts (r INT, c BIGINT) WITH ('connector' = 'blackhole')")
tables.execute_sql("INSERT INTO counts SELECT remainder(n), COUNT(*) FROM numbers GROUP BY remainder(n)")
