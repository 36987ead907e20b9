"""Prints rows through SQL, through the Table API and through a Python function."""

from pyflink.table import EnvironmentSettings, TableEnvironment
from pyflink.table.expressions import col
from pyflink.table.udf import udf

tables = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
tables.execute_sql("CREATE VIEW ids AS SELECT * FROM (VALUES (1), (2)) AS v (id)")
tables.execute_sql("CREATE TABLE shown WITH ('connector' = 'print') AS SELECT id FROM ids").wait()
tables.execute_sql(
    """EXECUTE STATEMENT SET BEGIN
    INSERT INTO shown SELECT id + 10 FROM ids;
    INSERT INTO shown SELECT id + 20 FROM ids;
    END"""
).wait()
ids = tables.from_path("ids")
ids.select(col("id") * 100).execute_insert("shown").wait()
tables.create_temporary_function("negated", udf(lambda number: -number, result_type="INT"))
tables.execute_sql("INSERT INTO shown SELECT negated(id) FROM ids").wait()
