"""A failing worker affects only its job, leaves no process behind, and loses no rows."""

import os
import signal
import sys
import time
from pathlib import Path

import psutil
import pyarrow as pa
import pytest
from support import ENDLESS, Service, eventually, has_exited, rows

import weir


def workers(processes: list[psutil.Process]) -> list[psutil.Process]:
    return [process for process in processes if not has_exited(process) and process.cmdline()[-1:] == ["weir-python-worker"]]


def raises(n):
    raise ValueError(f"bad number {n}")


def crashes(n):
    os.kill(os.getpid(), signal.SIGSEGV)


def hangs(n):
    time.sleep(600)


def grows(n):
    hoard = []
    for _ in range(100):
        hoard.append(b"x" * (10 << 20))
        time.sleep(0.01)
    time.sleep(600)


@pytest.mark.long
def test_faults_fail_only_their_own_job(session):
    session.register_function(weir.udf(lambda n: os.getpid(), result_type="INT", name="pid"))
    session.sql(ENDLESS)
    healthy = session.sql("SELECT pid(n) AS pid FROM ticks").changes()
    changes = iter(healthy)
    first = next(changes).row["pid"]
    for fault, setting, message in [
        (raises, None, r"function 'f' raised ValueError: bad number 1\s+Traceback.*test_faults.py.*in raises\s+raise ValueError"),
        (crashes, None, r"the worker for f ended unexpectedly \(signal: 11.*in crashes"),
        (grows, "'python.worker.memory-limit' = '400 mb'", r"the worker for f used \d+ MiB of memory.*python.worker.memory-limit"),
        (hangs, "'python.worker.timeout' = '2 s'", r"the worker for f made no progress.*python.worker.timeout.*in hangs"),
    ]:
        session.register_function(weir.udf(fault, result_type="INT", name="f"))
        if setting:
            session.sql(f"SET {setting}")
        with pytest.raises(weir.JobError, match=f"(?s){message}"):
            session.sql("SELECT f(1)").to_arrow()
    assert {next(changes).row["pid"] for _ in range(20_000)} == {first}
    assert session.jobs.get(healthy.job_id).status().state == "RUNNING"
    worker = psutil.Process(first)
    healthy.close()
    eventually("the cancelled job's worker has ended", lambda: has_exited(worker))


@pytest.mark.long
def test_a_slow_batch_that_makes_progress_is_no_hang(session):
    session.register_table("numbers", {"n": list(range(100))})
    session.register_function(weir.udf(lambda n: time.sleep(0.1) or n, result_type="BIGINT", name="f"))
    session.sql("SET 'python.worker.timeout' = '4 s'")
    assert rows(session.sql("SELECT SUM(f(n)) FROM numbers")) == [(4950,)]


@pytest.mark.long
def test_waiting_for_the_worker_counts_as_busy(session):
    session.register_function(weir.udf(lambda n: time.sleep(0.001) or n, result_type="INT", name="f"))
    job = session.sql(f"{ENDLESS}; CREATE TEMPORARY TABLE nowhere (n INT) WITH ('connector' = 'blackhole'); INSERT INTO nowhere SELECT f(n) FROM ticks").job

    def is_bottleneck():
        bottleneck = job.status().details["bottleneck"]
        return bottleneck and bottleneck["cause"] == "BUSY" and bottleneck["operator"].startswith("PythonCalc")

    eventually("the function is the bottleneck", is_bottleneck)
    job.cancel()


def test_a_busy_worker_dies_with_its_task_manager(session, tmp_path):
    marker = tmp_path / "pid"

    @weir.udf(result_type="INT")
    def spin():
        marker.write_text(str(os.getpid()))
        # Never releases the interpreter lock.
        return sum(range(10**15))

    session.register_function(spin)
    stream = session.sql("SELECT spin()").changes()
    worker = psutil.Process(int(eventually("the function runs", lambda: marker.exists() and marker.read_text())))
    task_manager = worker.parent()
    assert task_manager in psutil.Process().children(recursive=True)
    task_manager.kill()
    eventually("the worker has ended", lambda: has_exited(worker))
    with pytest.raises(weir.Error):
        list(stream)


@pytest.mark.long
def test_a_row_function_does_not_pay_for_importing_pandas(session):
    @weir.udf(result_type="STRING")
    def uses_pandas_late(text):
        assert "pandas" not in sys.modules
        return pa.array([text]).to_pandas()[0]

    session.register_function(uses_pandas_late)
    assert rows(session.sql("SELECT uses_pandas_late('a')")) == [("a",)]


def test_prints_reach_the_log_and_secrets_do_not_reach_the_worker(tmp_path, monkeypatch):
    monkeypatch.setenv("APP_SECRET_DB", "hidden")
    monkeypatch.setenv("APP_REGION", "visible")

    @weir.udf(result_type="STRING")
    class variables:
        def eval(self):
            os.write(1, b"B\xff printed by a function\n")
            return " ".join(name for name in os.environ if name.startswith(("APP_", "WEIR_", "PROVISIONED_WEIR_")))

        def close(self):
            print("closed the function")

    with Service(tmp_path, "--conf=secrets.env_prefix=APP_SECRET_") as service, weir.connect(service.address) as session:
        session.register_function(variables)
        assert rows(session.sql("SELECT variables()")) == [("APP_REGION",)]
        for line in ("printed by a function", "closed the function"):
            eventually(f"'{line}' is logged", lambda line=line: any(line in log.read_text(errors="replace") for log in tmp_path.rglob("*.log")))


def committed(directory: Path) -> list[str]:
    files = [path for path in directory.rglob("*") if path.is_file() and not any(part[0] in "._" for part in path.relative_to(directory).parts)]
    return [line for path in files for line in path.read_text().splitlines()]


@pytest.mark.long
@pytest.mark.parametrize("unaligned", [False, True])
def test_output_is_exact_across_a_killed_worker_and_a_rescale(service, remote, tmp_path, unaligned):
    output, release = tmp_path / "output", tmp_path / "release"
    # The service is shared with other tests.
    unrelated = set(workers(service.descendants()))

    @weir.udf(result_type="BIGINT")
    def throttle(n):
        """Keeps batches in flight at every barrier."""
        if n % 10 == 0 and not release.exists():
            time.sleep(0.005)
        return n

    remote.register_function(throttle)
    remote.register_function(weir.udtf(lambda n: [2 * n, 2 * n + 1], result_type="BIGINT", name="pair"))
    (tmp_path / "input").mkdir()
    job = remote.sql(f"""
        SET 'execution.checkpointing.dir' = 'file://{tmp_path}/checkpoints';
        SET 'execution.checkpointing.interval' = '200 ms';
        SET 'execution.checkpointing.unaligned.enabled' = '{str(unaligned).lower()}';
        CREATE TEMPORARY TABLE numbers (n BIGINT) WITH (
          'connector' = 'filesystem', 'path' = '{tmp_path}/input', 'format' = 'csv', 'source.monitor-interval' = '100 ms');
        CREATE TEMPORARY TABLE copies (n BIGINT) WITH (
          'connector' = 'filesystem', 'path' = '{output}', 'format' = 'csv', 'sink.rolling-policy.rollover-interval' = '100 ms');
        INSERT INTO copies SELECT m FROM numbers, LATERAL TABLE(pair(throttle(n))) AS p(m)""").job
    fed = 0

    def feed() -> None:
        nonlocal fed
        (tmp_path / "next").write_text("".join(f"{n}\n" for n in range(fed, fed + 150)))
        (tmp_path / "next").rename(tmp_path / "input" / f"{fed}.csv")
        fed += 150

    def feed_until(what, check):
        return eventually(what, lambda: feed() or check())

    def progress():
        before = len(committed(output))
        feed_until("more output is committed", lambda: len(committed(output)) > before)

    progress()
    max(workers(service.descendants()), key=psutil.Process.create_time).kill()
    feed_until("the job has restarted", lambda: (status := job.status()).restarts >= 1 and status.state == "RUNNING")
    progress()
    for _ in range(20):
        feed()
    job.rescale(2)
    progress()
    release.touch()
    eventually("all output is committed", lambda: len(committed(output)) >= 2 * fed)
    job.cancel()
    assert sorted(map(int, committed(output))) == list(range(2 * fed))
    eventually("the job's workers have ended", lambda: set(workers(service.descendants())) <= unrelated)
