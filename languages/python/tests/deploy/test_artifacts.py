"""Python files and requirements reach the task managers from every client."""

import json
import os
import subprocess
import zipfile

import pytest
from deploy.files import committed, feed, tables, write_wheel
from support import eventually

import weir

FUNCTION = "import weir\n{imports}\n@weir.udf\ndef label(x: int) -> str:\n    return {result}\n"
CREATE = "CREATE TEMPORARY FUNCTION label AS 'labels.label' LANGUAGE PYTHON;\n"
INSERT = "INSERT INTO results SELECT id, label(id) FROM numbers;\n"


@pytest.fixture(autouse=True)
def _own_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


def write_job(directory, imports, result, settings):
    feed(directory / "in", range(2))
    (directory / "labels.py").write_text(FUNCTION.format(imports=imports, result=result))
    (directory / "job.sql").write_text(settings + tables(directory, "label STRING") + CREATE + INSERT)
    return directory / "job.sql"


def labels(directory):
    return [row["label"] for row in committed(directory / "out")]


@pytest.mark.long
def test_run_ships_files_directories_and_archives(service, tmp_path):
    for path, source in (("lib/a.py", "A = 'a'"), ("package/__init__.py", "B = 'b'")):
        (tmp_path / path).parent.mkdir()
        (tmp_path / path).write_text(source)
    with zipfile.ZipFile(tmp_path / "c.zip", "w") as archive:
        archive.writestr("c.py", "C = 'c'")
    # Larger than what stays in the job graph.
    (tmp_path / "model.bin").write_bytes(os.urandom(5_000_000))
    imports = "import os, a, package, c\nSIZE = os.path.getsize(os.path.dirname(__file__) + '/model.bin')"
    script = write_job(tmp_path, imports, "f'{a.A}{package.B}{c.C} {SIZE} {x}'", "SET 'python.files' = 'labels.py, lib, package/, c.zip, model.bin';\n")
    job = service.run("job", "run", script, "--wait").stdout.strip()
    assert labels(tmp_path) == ["abc 5000000 0", "abc 5000000 1"]
    [storage] = service.directory.glob("data/**/job-artifacts")
    eventually("the job's artifacts are deleted", lambda: not (storage / job).exists())


def test_sql_ships_files_relative_to_the_script(tmp_path):
    script = write_job(tmp_path, "", "f'#{x}'", "SET 'python.files' = 'labels.py';\n")
    subprocess.run([weir.binary_path(), "sql", script], check=True, timeout=120)
    assert labels(tmp_path) == ["#0", "#1"]


@pytest.mark.long
def test_a_session_sees_an_edited_file(remote, tmp_path):
    module = tmp_path / "labels.py"
    module.write_text(FUNCTION.format(imports="", result="'text'"))
    remote.script(f"SET 'python.files' = '{module}'; {CREATE}")
    assert remote.sql("SELECT label(1) AS v").to_arrow().to_pylist() == [{"v": "text"}]
    module.write_text(FUNCTION.format(imports="", result="x + 1").replace("-> str", "-> int"))
    assert remote.sql("SELECT label(1) AS v").to_arrow().to_pylist() == [{"v": 2}]


@pytest.mark.long
def test_a_large_pickle_reaches_the_task_manager(remote):
    blob = os.urandom(1_000_000)

    @weir.udf
    def byte_at(index: int) -> int:
        return blob[index]

    remote.register_function(byte_at)
    assert remote.sql("SELECT byte_at(999999) AS v").to_arrow().to_pylist() == [{"v": blob[-1]}]


@pytest.mark.long
def test_an_application_installs_a_local_wheel_and_deletes_its_artifacts(service, tmp_path):
    write_wheel(tmp_path / "wheels", "weir_test_greeting", "WORD = 'hello'")
    (tmp_path / "requirements.txt").write_text("weir_test_greeting==1.0\n")
    write_job(tmp_path, "from weir_test_greeting import WORD", "f'{WORD} {x}'", "")
    file = tmp_path / "app.yaml"
    file.write_text("name: greeter\ncode: job.sql\nsettings:\n  python.files: labels.py\n  python.requirements: requirements.txt#wheels\n")
    service.run("app", "deploy", file)
    eventually("the rows are written", lambda: labels(tmp_path) == ["hello 0", "hello 1"])
    assert json.loads(service.run("app", "deploy", file, "--dry-run", "--format=json").stdout)["change"] == "NONE"
    [versions] = service.directory.glob("data/**/greeter-*/versions")
    # The script, its Python bundle, the plan, the files and the wheel.
    assert len(os.listdir(versions / "1")) == 5
    # A rescale plans the script again, from the stored bundle alone.
    (tmp_path / "labels.py").unlink()
    assert json.loads(service.run("app", "rescale", "greeter", "--parallelism=2", "--format=json").stdout)["operation"]["to_version"] == 2
    assert len(os.listdir(versions / "2")) == 5
    service.run("app", "delete", "greeter")
    eventually("the artifacts are deleted", lambda: not versions.exists())


@pytest.mark.long
def test_a_failed_installation_fails_the_job_with_pips_message(service, tmp_path):
    (tmp_path / "requirements.txt").write_text("--no-index\nweir_test_absent\n")
    script = write_job(tmp_path, "", "''", "SET 'python.files' = 'labels.py';\nSET 'python.requirements' = 'requirements.txt';\n")
    failed = service.run("job", "run", script, "--wait", check=False)
    assert failed.returncode == 1
    assert "cannot install 'python.requirements'" in failed.stderr
    assert "No matching distribution found for weir" in failed.stderr


@pytest.mark.long_variations
@pytest.mark.parametrize(("files", "message"), [("absent.py", "absent.py does not exist"), ("job.sql", "labels"), ("s3://b/a.py,.", "only local files")])
def test_missing_code_is_refused_on_the_client(service, tmp_path, files, message):
    script = write_job(tmp_path, "", "''", f"SET 'python.files' = '{files}';\n")
    refused = service.run("app", "deploy", script, "--name=missing", check=False, cwd=tmp_path)
    assert refused.returncode == 1
    assert message in refused.stderr
    assert "missing" not in service.run("app", "list").stdout
