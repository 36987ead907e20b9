"""Cancellation, restarts and the end of a session."""

import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

import psutil
import pytest
from support import ENDLESS, Service, eventually, has_exited, rows

import weir


def state(session, job_id):
    return session.jobs.get(job_id).status().state


def test_closing_or_dropping_a_stream_cancels_its_job(session):
    session.sql(ENDLESS)
    with session.sql("SELECT n FROM ticks").changes() as stream:
        next(stream)
    assert (state(session, stream.job_id), list(stream)) == ("CANCELED", [])

    stream = session.sql("SELECT n FROM ticks").changes()
    job_id = stream.job_id
    del stream
    eventually("the dropped job is cancelled", lambda: state(session, job_id) == "CANCELED")

    quiet = session.sql("SELECT n FROM ticks WHERE n < 0").changes()
    threading.Timer(0.1, quiet.close).start()
    assert list(quiet) == []


def test_a_job_that_someone_else_cancels_raises(session):
    stream = session.sql(f"{ENDLESS}; SELECT n FROM ticks").changes()
    session.jobs.get(stream.job_id).cancel()
    with pytest.raises(weir.JobError, match="CANCELED"):
        list(stream)


def start_client(program, *arguments):
    prelude = f"import os, sys, weir\nsession = weir.connect(*sys.argv[1:])\nsession.sql({ENDLESS!r})\n"
    command = [sys.executable, "-u", "-c", prelude + program, *arguments]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)


def test_ctrl_c_cancels_the_query_and_keeps_the_session():
    program = """
import signal
signal.signal(signal.SIGINT, signal.default_int_handler)
try:
    print(session.address)
    session.sql("SELECT n FROM ticks").to_arrow(timeout=600)
except KeyboardInterrupt:
    print(session.sql("SELECT 42 AS n").to_arrow()["n"][0])
    input()
"""
    with start_client(program) as client, weir.connect(client.stdout.readline().strip()) as observer:
        (job,) = eventually("the query runs", observer.jobs.list)
        os.killpg(client.pid, signal.SIGINT)
        assert client.stdout.readline() == "42\n"
        eventually("the job is cancelled", lambda: state(observer, job.job_id) == "CANCELED")
        client.communicate("\n")


@pytest.mark.long_variations
@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL])
def test_an_insert_that_is_waited_for_ends_with_the_wait(service, remote, ending):
    program = f"""
import signal
signal.signal(signal.SIGINT, signal.default_int_handler)
session.sql("SET 'table.dml-sync' = 'true'; SET 'pipeline.name' = '{ending.name}'; CREATE TEMPORARY TABLE void (n INT) WITH ('connector' = 'blackhole')")
try:
    session.sql("INSERT INTO void SELECT n FROM ticks")
except KeyboardInterrupt:
    sys.stdin.read()
"""
    with start_client(program, service.address) as client:
        (job,) = eventually("the job is submitted", lambda: [job for job in remote.jobs.list() if job.name == ending.name])
        client.send_signal(ending)
        eventually("the job is cancelled", lambda: state(remote, job.job_id) == "CANCELED")


@pytest.mark.long_variations
@pytest.mark.parametrize("embedded", [True, False])
def test_the_session_ends_with_a_killed_parent_despite_a_fork(service, remote, embedded):
    program = """
stream = session.sql("SELECT n FROM ticks WHERE n < 0").changes()
if os.fork() == 0:
    try:
        session.sql("SELECT 1")
    except weir.SessionClosedError:
        print(stream.job_id, session._sidecar.process.pid, session._sidecar.directory)
sys.stdin.read()
"""
    with start_client(program, *([] if embedded else [service.address])) as client:
        job_id, pid, directory = client.stdout.readline().split()
        sidecar = psutil.Process(int(pid))
        client.kill()
        eventually("the session's process exits", lambda: has_exited(sidecar))
    assert not Path(directory).exists()
    assert embedded or state(remote, job_id) == "CANCELED"


@pytest.mark.long
def test_the_exit_of_a_fork_leaves_the_session_alone():
    program = """
stream = session.sql("SELECT n FROM ticks").changes(limit=2000)
if os.fork() == 0:
    sys.exit()
os.wait()
print(len(list(stream)), session.sql("SELECT 1").to_arrow().num_rows)
"""
    with start_client(program) as client:
        assert client.communicate()[0] == "2000 1\n"


def test_closing_commits_the_output_of_an_unbounded_insert(tmp_path):
    with weir.connect() as session:
        session.sql(f"{ENDLESS}; CREATE TABLE sink (n INT) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = ?)", [tmp_path])
        with pytest.warns(weir.WeirWarning, match="checkpoints are off"):
            job = session.sql("INSERT INTO sink SELECT n FROM ticks").job
        with pytest.raises(weir.WaitTimeoutError, match="keeps running"):
            job.wait(0.05)
        eventually("the sink has a hidden file", lambda: list(tmp_path.iterdir()))
        result = session.sql("SELECT 1")
    assert any(path.read_text() for path in tmp_path.glob("part-*"))
    with pytest.raises(weir.SessionClosedError):
        result.to_arrow()
    session.close()


def test_a_bounded_insert_returns_when_it_has_finished(session, tmp_path):
    session.sql("CREATE TABLE t (s STRING) WITH ('connector' = 'filesystem', 'format' = 'json', 'path' = ?)", [tmp_path])
    assert session.sql("INSERT INTO t VALUES (?)", ["it's"]).job.wait().state == "FINISHED"
    assert rows(session.sql("SELECT s FROM t")) == [("it's",)]
    with pytest.raises(weir.JobError, match="it's"):
        session.sql("CREATE TABLE void (n INT) WITH ('connector' = 'blackhole'); INSERT INTO void SELECT CAST(s AS INT) FROM t")


@pytest.mark.long
def test_a_restart_does_not_repeat_rows_silently(tmp_path):
    with Service(tmp_path) as service, weir.connect(service.address, settings={"restart-strategy.type": "fixed-delay"}) as session:
        stream = session.sql(f"{ENDLESS}; SELECT n FROM ticks").changes()
        next(stream)
        for process in service.descendants():
            process.kill()
        with pytest.raises(weir.JobError, match="restarted"):
            list(stream)


def test_closing_reports_output_that_it_cannot_commit(tmp_path):
    (tmp_path / "file").touch()
    session = weir.connect()
    session.sql(f"{ENDLESS}; CREATE TABLE void (n INT) WITH ('connector' = 'blackhole'); INSERT INTO void SELECT n FROM ticks")
    session.sql("SET 'execution.checkpointing.savepoint-dir' = ?", [f"file://{tmp_path}/file/savepoints"])
    with pytest.raises(weir.Error, match="may be incomplete"):
        session.close()


def test_closing_reports_the_loss_of_the_process(monkeypatch):
    session = weir.connect()
    process = session._sidecar.process
    send = process.send_signal
    monkeypatch.setattr(process, "send_signal", lambda _: send(signal.SIGKILL))
    with pytest.raises(weir.ConnectError, match="may be incomplete"):
        session.close()


def test_only_the_owner_can_reach_the_socket(session):
    assert session._sidecar.directory.stat().st_mode & 0o777 == 0o700


def test_the_loss_of_the_process_is_reported(session):
    session._sidecar.process.kill()
    with pytest.raises(weir.ConnectError, match="status -9"):
        session.sql("SELECT 1")


def test_invalid_options_fail_the_connection():
    with pytest.raises(weir.ConnectError, match="taskmanager.slot"):
        weir.connect(conf={"taskmanager.slot": 1})
    with pytest.raises(weir.ConnectError, match="unknown option") as refusal:
        weir.connect(settings={"foo": 1})
    assert (refusal.value.code, refusal.value.retryable) == ("invalid", False)
    with pytest.raises(weir.ConnectError, match="parallelism"):
        weir.connect(parallelism=0)
