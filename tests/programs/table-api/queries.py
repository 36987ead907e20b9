"""Prints rows through SQL, through the Table API and through Python functions."""

from pyflink.common import Row
from pyflink.table import DataTypes, EnvironmentSettings, TableEnvironment
from pyflink.table.expressions import col
from pyflink.table.udf import AggregateFunction, ScalarFunction, udaf, udf, udtf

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


class Shifted(ScalarFunction):
    def open(self, function_context):
        self.shift = int(function_context.get_job_parameter("shift", "0"))

    def eval(self, number):
        return number + self.shift


class Product(AggregateFunction):
    def create_accumulator(self):
        return Row(1000)

    def accumulate(self, accumulator, number):
        accumulator[0] *= number

    def get_value(self, accumulator):
        return accumulator[0]


@udtf(result_types=[DataTypes.INT(), DataTypes.STRING()])
def repeated(number):
    yield from [(number * 7, "a")] * number


@udf(result_type="INT")
def configured(number):
    with open("/etc/flink/application_properties.json") as file:
        return number + len(file.read(1))


tables.get_config().set("pipeline.global-job-parameters", "shift:40")
shifted = udf(Shifted(), input_types=[DataTypes.BIGINT()], result_type=DataTypes.INT())
doubled = udf(lambda numbers: numbers * 2, result_type="INT", func_type="pandas")
product = udaf(Product(), result_type="INT", accumulator_type="ROW<product INT>")
statements = tables.create_statement_set()
statements.add_insert("shown", ids.select(doubled(shifted(col("id")))))
statements.add_insert("shown", ids.join_lateral(repeated(col("id")).alias("number", "text")).select(col("number")))
statements.add_insert("shown", ids.group_by(col("id")).select(product(col("id"))))
statements.execute().wait()
ids.select(configured(col("id"))).execute_insert("shown").wait()
