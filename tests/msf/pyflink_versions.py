"""Usage: pyflink_versions.py TALLY. Updates a PyFlink program and rolls it back, with its state."""

import sys
from pathlib import Path
from zipfile import ZipFile

import harness as h

NAME = "tally"
expected = []


def code(label):
    # This API has no program arguments.
    arguments = ["main.py", str(Path("input").absolute()), str(Path("output").absolute())]
    with ZipFile("app.zip", "w") as archive:
        archive.writestr("main.py", f"import sys\nsys.argv = {arguments}\n" + Path(sys.argv[1]).read_text().replace("{LABEL}", label))
    return Path("app.zip").read_bytes()


def written():
    return sorted(line for file in Path("output").rglob("part-*") for line in file.read_text().splitlines())


def assert_processed_by(label):
    step = len(expected) + 1
    expected.append(f"{step},0,{step},{label}")
    Path("staged").write_text(f"{step},0\n")
    Path("staged").rename(f"input/{step}.csv")
    h.eventually(f"step {step} is committed", lambda: len(written()) >= step)
    h.expect(written(), expected)


Path("input").mkdir()
groups = {"kinesis.analytics.flink.run.options": {"python": "main.py"}, "job": {"label": "unused"}}
configuration = {
    "ApplicationCodeConfiguration": {"CodeContentType": "ZIPFILE", "CodeContent": {"ZipFileContent": code("one")}},
    "EnvironmentProperties": {"PropertyGroups": [{"PropertyGroupId": name, "PropertyMap": values} for name, values in groups.items()]},
    "FlinkApplicationConfiguration": {"CheckpointConfiguration": h.FAST_CHECKPOINTS},
}
h.create(NAME, runtime="FLINK-2_3", ApplicationConfiguration=configuration)
h.finish(NAME, h.api.start_application(ApplicationName=NAME))
assert_processed_by("one")
h.finish(NAME, h.update(NAME, ApplicationCodeConfigurationUpdate={"CodeContentUpdate": {"ZipFileContentUpdate": code("two")}}))
assert_processed_by("two")
h.finish(NAME, h.api.rollback_application(ApplicationName=NAME, CurrentApplicationVersionId=2))
assert_processed_by("one")
