from harness import deploy, deploy_spec, numbers, stop_and_check, wait_for_progress
from pods import eventually

FUNCTION = "SET 'python.files' = 'ballast.py'; CREATE TEMPORARY FUNCTION spell AS 'ballast.spell' LANGUAGE PYTHON;"
RESOURCES = {"requests": {"memory": "2Gi"}, "limits": {"memory": "2Gi"}}


def test_applications_beyond_the_memory_limit_wait(cluster):
    # Each holds 400 MiB in its Python worker, and there are slots for all.
    names = [f"heavy-{number}" for number in range(5)]
    task_manager = {"replicas": 1, "slots": len(names), "resources": RESOURCES}
    cluster.install({"jobmanager": {"replicas": 1}, "taskmanager": task_manager})
    script = FUNCTION + (cluster.code / "sequence.sql").read_text().replace("CAST(n AS STRING)", "spell(n)")
    first, *others = names
    for name in names:
        (cluster.code / f"{name}.sql").write_text(script.replace("out/sql", f"out/{name}"))
        deploy_spec(cluster, {"name": name, "code": f"{name}.sql", "memory": "1gb"}, *([] if name == first else ["--no-wait"]))

    def waits_for_memory(name):
        status = cluster.weir_json("app", "status", name)
        return "memory" in status["health"]["cause"] + status["progress"]

    eventually("the others wait for memory", lambda: all(map(waits_for_memory, others)))
    wait_for_progress(cluster, [first])
    assert not any(numbers(cluster, name) for name in others)
    assert cluster.weir_json("app", "status", first)["job"]["restarts"] == 0

    second, *rest = others
    for name in rest:
        cluster.weir("app", "stop", name, "--force")
    cluster.weir("app", "stop", first)
    wait_for_progress(cluster, [second])
    stop_and_check(cluster, [second])
    assert [pod.oom_kills() for pod in cluster.pods] == [0, 0]


def test_a_leak_restarts_only_its_own_application(cluster):
    cluster.install({"jobmanager": {"replicas": 1}, "taskmanager": {"replicas": 1, "resources": RESOURCES}})
    deploy(cluster, "sql")
    script = (cluster.code / "sequence.sql").read_text().replace("CAST(n AS STRING)", "spell(n)").replace("out/sql", "out/leak")
    (cluster.code / "leak.sql").write_text(FUNCTION.replace("ballast.spell", "ballast.leak") + script)
    deploy_spec(cluster, {"name": "leak", "code": "leak.sql"}, "--no-wait")
    eventually("the worker is killed", lambda: "within its memory limit" in str(cluster.weir_json("app", "status", "leak")))
    wait_for_progress(cluster, ["sql"])
    assert cluster.weir_json("app", "status", "sql")["job"]["restarts"] == 0
    cluster.weir("app", "stop", "leak", "--force")
    stop_and_check(cluster, ["sql"])
    assert [pod.oom_kills() for pod in cluster.pods] == [0, 0]
