"""Each application writes 1, 2, 3 and so on to s3://out/NAME, so lost state shows as a gap or a repetition."""

import json
import zipfile

from pods import eventually, mount_image, run

CODE = {"sql": "sequence.sql", "function": "function.sql", "jar": "sequence.jar", "pyflink": "pyflink_sequence.py"}


def build_jar(directory):
    libraries = mount_image("weir:flink").root.glob("opt/weir/flink/*/lib/*.jar")
    run("javac", "--release", "17", "-proc:none", "-cp", ":".join(map(str, libraries)), "-d", directory / "classes", directory / "Sequence.java")
    run("jar", "--create", "--file", directory / CODE["jar"], "--main-class", "Sequence", "-C", directory / "classes", ".")


def build_requirement(directory):
    name = "digits-1-py3-none-any.whl"
    with zipfile.ZipFile(directory / name, "w") as wheel:
        wheel.writestr("digits.py", "spell = str\n")
        wheel.writestr("digits-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: digits\nVersion: 1\n")
        wheel.writestr("digits-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr("digits-1.dist-info/RECORD", "")
    (directory / "requirements.txt").write_text(f"--no-index\n./{name}\n")


def deploy(cluster, name):
    spec = {"name": name, "code": CODE[name], "checkpoints": {"interval": "5s"}}
    if name == "function":
        build_requirement(cluster.code)
    if name == "jar":
        build_jar(cluster.code)
    if name in ("jar", "pyflink"):
        spec["flink_version"] = "1.20"
    (cluster.code / f"{name}.yaml").write_text(json.dumps(spec))
    cluster.weir("app", "deploy", f"/code/{name}.yaml")


def numbers(cluster, name):
    return sorted(int(line) for part in (cluster.buckets / "out" / name).rglob("part-*") for line in part.read_text().split())


def wait_for_progress(cluster, names):
    # The first new file may stem from a checkpoint before the disruption.
    for _ in range(2):
        counts = {name: len(numbers(cluster, name)) for name in names}
        for name, count in counts.items():
            eventually(f"{name} writes more than {count} rows", lambda name=name, count=count: len(numbers(cluster, name)) > count)


def stop_and_check(cluster, names):
    for name in names:
        cluster.weir("app", "stop", name)
        written = numbers(cluster, name)
        assert written == list(range(1, len(written) + 1)), name
        cluster.weir("app", "delete", name)
    for pod in cluster.pods:
        eventually(f"no worker or zombie is left in {pod.name}", lambda pod=pod: sorted(pod.processes()) == ["tini", "weir"])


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
