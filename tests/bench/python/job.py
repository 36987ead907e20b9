"""One engine for functions.py: `job.py ENGINE [KEY=VALUE]...`. Both engines get the same functions and SQL, at parallelism 1.

It runs a job for each input line `CASE ROWS`, and prints `finished` after each.
"""

import sys

engine, *settings = sys.argv[1:]

if engine == "weir":
    import weir
    from weir.functions import provide_pyflink

    provide_pyflink()

from pyflink.table.udf import udf  # noqa: E402

NUMBERS, TEXT = "a, b", "CONCAT('user-', CAST(a AS STRING))"
CASES = {
    "row_numbers": (udf(lambda a, b: a * 3 + b, result_type="BIGINT"), NUMBERS),
    "row_strings": (udf(lambda text: text.upper(), result_type="STRING"), TEXT),
    "pandas_numbers": (udf(lambda a, b: a * 3 + b, result_type="BIGINT", func_type="pandas"), NUMBERS),
    "pandas_strings": (udf(lambda text: text.str.upper(), result_type="STRING", func_type="pandas"), TEXT),
}


def jobs():
    """The statements of each requested job. The last one is its INSERT."""
    for number, line in enumerate(sys.stdin):
        case, rows = line.split()
        arguments = CASES[case][1]
        yield [
            f"""CREATE TEMPORARY TABLE numbers_{number} (a BIGINT, b BIGINT) WITH (
              'connector' = 'datagen', 'number-of-rows' = '{int(rows)}', 'rows-per-second' = '1000000000',
              'fields.a.min' = '0', 'fields.a.max' = '1000000', 'fields.b.min' = '0', 'fields.b.max' = '1000000')""",
            f"CREATE TEMPORARY TABLE discarded_{number} (r {'BIGINT' if arguments == NUMBERS else 'STRING'}) WITH ('connector' = 'blackhole')",
            f"INSERT INTO discarded_{number} SELECT {case}({arguments}) FROM numbers_{number}",
        ]
        print("finished", flush=True)


if engine == "weir":
    with weir.connect(parallelism=1) as session:
        for name, (function, _) in CASES.items():
            session.register_function(function, name)
        for statements in jobs():
            session.sql(";".join(statements)).job.wait()
else:
    from pyflink.table import EnvironmentSettings, TableEnvironment

    tables = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
    for setting in ["parallelism.default=1", f"python.executable={sys.executable}", *settings]:
        tables.get_config().set(*setting.split("=", 1))
    for name, (function, _) in CASES.items():
        tables.create_temporary_system_function(name, function)
    for *definitions, insert in jobs():
        for statement in definitions:
            tables.execute_sql(statement)
        tables.execute_sql(insert).wait()
