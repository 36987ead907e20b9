"""SQL whose Python functions are in S3, so that a task manager has to inspect them."""

from io import BytesIO
from pathlib import Path
from zipfile import ZipFile

import harness as h

NAME = "counts"
SCRIPT = """
SET 'python.files' = 's3://artifacts/${job.module}';
SET 'python.archives' = 's3://artifacts/data.zip#data';
CREATE TEMPORARY FUNCTION label AS 'labels.label' LANGUAGE PYTHON;
""" + h.script("TAG").replace("'TAG'", "label(n)")
s3 = h.bucket()


def upload(key, content):
    s3.put_object(Bucket=h.BUCKET, Key=key, Body=content)


def zipped(name, content):
    buffer = BytesIO()
    with ZipFile(buffer, "w") as archive:
        archive.writestr(name, content)
    return buffer.getvalue()


def module(number):
    return f"import weir\n@weir.udf\ndef label(n: int) -> str:\n    return open('data/prefix').read() + '{number}'\n"


def properties(key):
    return h.properties(directory=str(Path.cwd()), module=key)


def apply(**configuration):
    h.finish(NAME, h.update(NAME, **configuration))


configuration = {
    "ApplicationCodeConfiguration": h.text_code(SCRIPT),
    "EnvironmentProperties": properties("labels.py"),
    "FlinkApplicationConfiguration": {"CheckpointConfiguration": h.FAST_CHECKPOINTS},
}
upload("data.zip", zipped("prefix", "v"))
upload("labels.py", module(1))
h.create(NAME, ApplicationConfiguration=configuration)

# The version has its own copy, both before and after the inspection.
upload("labels.py", "raise ValueError('broken module')")
h.finish(NAME, h.api.start_application(ApplicationName=NAME))
h.wait_for_rows("exact", "v1")
apply(ApplicationSystemRollbackConfigurationUpdate={"RollbackEnabledUpdate": True})

for text, change in [
    ("broken module", {"ApplicationCodeConfigurationUpdate": {"CodeContentUpdate": {"TextContentUpdate": SCRIPT}}}),
    ("absent.py does not exist", {"EnvironmentPropertyUpdates": properties("absent.py")}),
]:
    h.refused("CodeValidationException", text, h.update, name=NAME, **change)

upload("second.zip", zipped("labels.py", module(2)))
apply(EnvironmentPropertyUpdates=properties("second.zip"))
h.wait_for_rows("exact", "v2")
h.finish(NAME, h.api.rollback_application(ApplicationName=NAME, CurrentApplicationVersionId=h.describe(NAME)["ApplicationVersionId"]))
h.wait_for_rows("exact", "v1")

# This client has no Python with Weir's package.
upload("labels.py", module(3))
Path("counts.sql").write_text(SCRIPT)
h.weir_app("deploy", "counts.sql")
h.wait_for_rows("exact", "v3")
h.weir_app("stop", NAME)
h.assert_exact(h.rows("exact"))
