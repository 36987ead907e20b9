"""Each application writes 1, 2, 3 and so on to s3://out/NAME, so lost state shows as a gap or a repetition."""

import json
import os
import zipfile

from pods import eventually, mount_image, run

CODE = {"sql": "sequence.sql", "function": "function.sql", "jar": "sequence.jar", "pyflink": "pyflink_sequence.py"}


def build_jar(directory, main_class):
    libraries = mount_image("weir:flink").root.glob("opt/weir/flink/*/lib/*.jar")
    jdk = os.environ["WEIR_IMAGE_JDK"]
    run(f"{jdk}/bin/javac", "-proc:none", "-cp", ":".join(map(str, libraries)), "-d", directory / "classes", directory / f"{main_class}.java")
    run(f"{jdk}/bin/jar", "--create", "--file", directory / f"{main_class.lower()}.jar", "--main-class", main_class, "-C", directory / "classes", ".")


def build_requirement(directory):
    name = "digits-1-py3-none-any.whl"
    with zipfile.ZipFile(directory / name, "w") as wheel:
        wheel.writestr("digits.py", "spell = str\n")
        wheel.writestr("digits-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: digits\nVersion: 1\n")
        wheel.writestr("digits-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr("digits-1.dist-info/RECORD", "")
    (directory / "requirements.txt").write_text(f"--no-index\n./{name}\n")


def deploy_spec(cluster, spec, *arguments, **options):
    file = f"{spec['name']}.yaml"
    (cluster.code / file).write_text(json.dumps({"checkpoints": {"interval": "5s"}} | spec))
    return cluster.weir("app", "deploy", f"/code/{file}", *arguments, **options)


def deploy(cluster, name, user="admin", **fields):
    spec = {"name": name, "code": CODE[name], **fields}
    if name == "function":
        build_requirement(cluster.code)
    if name == "jar":
        build_jar(cluster.code, "Sequence")
    if name in ("jar", "pyflink"):
        spec["flink_version"] = "1.20"
    deploy_spec(cluster, spec, user=user)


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
