"""One run of functions.py: `job.py ENGINE CASE ROWS [KEY=VALUE]...`. Both engines get the same functions and SQL, at parallelism 1."""

import sys

engine, case, rows, *settings = sys.argv[1:]

if engine == "weir":
    import weir
    from weir.functions import provide_pyflink

    provide_pyflink()

from pyflink.table.udf import udf  # noqa: E402

NUMBERS, TEXT = "a, b", "CONCAT('user-', CAST(a AS STRING))"
function, arguments = {
    "row_numbers": (udf(lambda a, b: a * 3 + b, result_type="BIGINT"), NUMBERS),
    "row_strings": (udf(lambda text: text.upper(), result_type="STRING"), TEXT),
    "pandas_numbers": (udf(lambda a, b: a * 3 + b, result_type="BIGINT", func_type="pandas"), NUMBERS),
    "pandas_strings": (udf(lambda text: text.str.upper(), result_type="STRING", func_type="pandas"), TEXT),
}[case]

TABLES = [
    f"""CREATE TEMPORARY TABLE numbers (a BIGINT, b BIGINT) WITH (
      'connector' = 'datagen', 'number-of-rows' = '{int(rows)}', 'rows-per-second' = '1000000000',
      'fields.a.min' = '0', 'fields.a.max' = '1000000', 'fields.b.min' = '0', 'fields.b.max' = '1000000')""",
    f"CREATE TEMPORARY TABLE discarded (r {'BIGINT' if arguments == NUMBERS else 'STRING'}) WITH ('connector' = 'blackhole')",
]
INSERT = f"INSERT INTO discarded SELECT f({arguments}) FROM numbers"

if engine == "weir":
    with weir.connect(parallelism=1) as session:
        session.register_function(function, "f")
        session.sql(";".join([*TABLES, INSERT])).job.wait()
else:
    from pyflink.table import EnvironmentSettings, TableEnvironment

    tables = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
    for setting in ["parallelism.default=1", f"python.executable={sys.executable}", *settings]:
        tables.get_config().set(*setting.split("=", 1))
    tables.create_temporary_system_function("f", function)
    for statement in TABLES:
        tables.execute_sql(statement)
    tables.execute_sql(INSERT).wait()
