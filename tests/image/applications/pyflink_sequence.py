from pyflink.table import EnvironmentSettings, TableEnvironment
from pyflink.table.udf import udf

tables = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
tables.create_temporary_function("line", udf(lambda number: f"{number}\n", result_type="STRING"))
tables.execute_sql("""
    CREATE TABLE numbers (n BIGINT) WITH (
      'connector' = 'datagen', 'rows-per-second' = '2',
      'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '20000')""")
tables.execute_sql("""
    CREATE TABLE files (n STRING) WITH (
      'connector' = 'filesystem', 'path' = 's3://out/pyflink', 'format' = 'raw',
      'sink.rolling-policy.rollover-interval' = '3 s', 'sink.rolling-policy.check-interval' = '1 s')""")
tables.execute_sql("INSERT INTO files SELECT line(n) FROM numbers")
