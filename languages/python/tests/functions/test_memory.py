"""The jobs of a task manager share its memory limit."""

import time

import pytest
from support import ENDLESS, Service, eventually

import weir

LIMITED = ["--conf=taskmanager.memory_limit_bytes=768mb", "--conf=taskmanager.memory_bytes=64mb", "--conf=provisioner.max_task_managers=1"]


@pytest.mark.long
def test_jobs_stay_within_the_memory_limit(tmp_path):
    def grows(n):
        hoard = [b"x" * (10 << 20) for _ in range(80)]
        time.sleep(60)
        return len(hoard)

    with Service(tmp_path, *LIMITED) as service, weir.connect(service.address, settings={"restart-strategy.type": "none"}) as session:
        session.register_function(weir.udf(lambda n: 1, result_type="INT", name="modest"))
        session.register_function(weir.udf(grows, result_type="INT", name="grows"))
        session.sql(ENDLESS)
        healthy = session.sql("SELECT modest(n) FROM ticks").changes()
        changes = iter(healthy)
        next(changes)
        with pytest.raises(weir.JobError, match=r"the worker for grows was killed .* memory limit of 768 MiB"):
            session.sql("SELECT grows(1)").to_arrow()
        assert session.jobs.get(healthy.job_id).status().state == "RUNNING"

        script = tmp_path / "large.sql"
        script.write_text(f"{ENDLESS}; CREATE TABLE sink (n BIGINT) WITH ('connector' = 'blackhole'); INSERT INTO sink SELECT n FROM ticks;")
        service.run("app", "deploy", script, "--memory=400mb", "--no-wait")

        def is_waiting():
            return "a slot needs 400 MiB" in service.run("app", "status", "large").stdout

        eventually("the application waits for memory", is_waiting)
        healthy.close()
        eventually("the application gets the memory", lambda: not is_waiting())
