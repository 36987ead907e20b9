import os
from pathlib import Path

import pytest

from harness import deploy, deploy_spec, stop_and_check, wait_for_progress
from pods import eventually

RELEASED_CHART = Path(os.environ["WEIR_IMAGES"]) / "released/deploy/helm/weir"


@pytest.mark.skipif(not RELEASED_CHART.exists(), reason="run tools/build-release.sh 90df8c1")
def test_an_upgrade_from_90df8c1_and_enabling_profiles_keep_all_state(cluster):
    running = ["sql", "jar"]
    names = [*running, "stopped"]
    values = {"flink": {"enabled": True}, "jobmanager": {"replicas": 1}, "taskmanager": {"replicas": 2, "slots": len(names)}}
    cluster.install(values | {"image": {"repository": "weir-released"}}, RELEASED_CHART)
    for name in running:
        deploy(cluster, name)
    deploy_spec(cluster, {"name": "stopped", "sql": (cluster.code / "sequence.sql").read_text().replace("out/sql", "out/stopped")})
    wait_for_progress(cluster, names)
    cluster.weir("app", "stop", "stopped")

    def summary(name):
        status = cluster.weir_json("app", "status", name)
        return {key: status[key] for key in ("status", "version", "job_id")}

    before = {name: summary(name) for name in names}
    snapshot = cluster.weir_json("app", "status", "stopped")["latest_snapshot"]["name"]
    cluster.install(values)
    wait_for_progress(cluster, running)
    assert {name: summary(name) for name in names} == before

    values["profiles"] = {"default": cluster.add_profile("default", [f"s3://out/{name}" for name in names]) | {"userCode": True}}
    cluster.install(values)
    storage = cluster.buckets / "weir/applications/_profiles/default"

    def has_moved(name):
        now = summary(name)
        return now["status"] == "RUNNING" and now["job_id"] != before[name]["job_id"] and any(storage.glob(f"{name}-*/checkpoints/*"))

    eventually("the applications run in the profile", lambda: all(map(has_moved, running)))
    values["taskmanager"]["replicas"] = 0
    cluster.install(values)
    # The profile's S3 user cannot read the location in which this snapshot was taken.
    cluster.weir("app", "start", "stopped", "--from-snapshot", snapshot)
    wait_for_progress(cluster, names)
    stop_and_check(cluster, names)
