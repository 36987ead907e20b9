from harness import CODE, deploy, stop_and_check, wait_for_progress


def test_default_image_runs_python_functions_and_survives_a_kill(cluster):
    names = ["sql", "function"]
    cluster.install({"jobmanager": {"replicas": 1}, "taskmanager": {"replicas": 1}})
    (pod,) = cluster.task_managers
    for name in names:
        deploy(cluster, name)
    wait_for_progress(cluster, names)
    pod.kill()
    pod.start()
    pod.wait_until_ready()
    wait_for_progress(cluster, names)
    # An orphan, which the init process must reap.
    pod.exec("sh", "-c", "(sleep 0.1 &)")
    stop_and_check(cluster, names)
    assert pod.exec("find", "/var/lib/weir", "-maxdepth", "1", "-type", "f") == ""


def test_all_kinds_stay_exact_through_a_drain_and_a_rolling_restart(cluster):
    # Either task manager has room for all applications.
    task_managers = {"replicas": 2, "slots": len(CODE), "resources": {"limits": {"memory": "8Gi"}}}
    cluster.install({"flink": {"enabled": True}, "taskmanager": task_managers})
    for name in ("sql", "function", "jar"):
        deploy(cluster, name)
    for pod in cluster.pods:
        assert pod.exposed_ports() == set(pod.ports.values()), "the NetworkPolicy knows only the declared ports"
    # PyFlink opens further ports, for the Python processes in its own pod.
    deploy(cluster, "pyflink")
    wait_for_progress(cluster, CODE)

    # A task manager returns only once the applications run without it, so each of them moves.
    for pod in reversed(cluster.pods):
        pod.evict()
        wait_for_progress(cluster, CODE)
        pod.start()
        pod.wait_until_ready()
    restarts = {name: cluster.weir_json("app", "status", name)["job"]["restarts"] for name in CODE}
    stop_and_check(cluster, CODE)
    assert restarts == dict.fromkeys(CODE, 0)
