"""A release of the chart with its production values, and an S3 server, on a private network."""

import contextlib
import json
import os
import secrets
import shutil
import subprocess
from pathlib import Path

import yaml

from pods import BRIDGE, Pod, answers, bind, eventually, run

HERE = Path(__file__).parent
CHART = HERE / "../../deploy/helm/weir"
SUBNET = "10.244.0"
S3_ADDRESS = f"{SUBNET}.1:9000"
DOMAIN = "streams.svc.cluster.local"
VALUES = {
    "image": {"tag": "base"},
    "flink": {"image": {"tag": "flink"}, "javaOptions": ["-XX:TieredStopAtLevel=1"]},
    "log": {"format": "text"},
    "applications": {"storage": "s3://weir/applications"},
    "s3": {"endpoint": f"http://{S3_ADDRESS}", "region": "us-east-1", "existingSecret": "weir-s3"},
    # All pods share a few cores.
    "jobmanager": {"heartbeatTimeoutMs": 30_000},
    # There is no API server.
    "provisioner": {"enabled": False},
}


def create_network():
    assert os.getpid() == 1, "these tests need namespaces of their own; use `make test-image`"
    # Keeps the names of the pods' network namespaces off the host.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    # Without a fixed MAC address, the bridge's changes as pods come and go.
    run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", f"{SUBNET}.1/24", "dev", BRIDGE)


def certificates(directory):
    def issue(name, *options):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", directory / f"{name}.key"]
        run("openssl", "req", "-x509", "-subj", f"/CN={name}", "-out", directory / f"{name}.crt", *key, *options)

    names = ",".join(f"DNS:{name}.{DOMAIN}" for name in ("weir-jobmanager", "*.weir-jobmanager-headless", "*.weir-taskmanager-headless"))
    issue("ca")
    issue("tls", "-CA", directory / "ca.crt", "-CAkey", directory / "ca.key", "-addext", f"subjectAltName={names}", "-addext", "basicConstraints=CA:FALSE")
    return {name: (directory / name).read_text() for name in ("ca.crt", "tls.crt", "tls.key")}


class Cluster(contextlib.ExitStack):
    """Leaving the context ends its processes."""

    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self.buckets = directory / "s3"
        # Mounted at /code in the job managers, where the client runs.
        self.code = shutil.copytree(HERE / "applications", directory / "code")
        self.job_managers = []
        self.task_managers = []
        self.sources = {
            "weir-tokens": {key: secrets.token_hex() for key in ("cluster-token", "admin-token")},
            "weir-s3": {"access-key-id": "weirtest", "secret-access-key": secrets.token_hex()},
            "weir-tls": certificates(directory),
        }
        self._hosts = directory / "hosts"
        self._hosts.write_text("127.0.0.1 localhost\n")

    @property
    def pods(self):
        return self.job_managers + self.task_managers

    def install(self, values):
        self._start_s3()
        common = self.directory / "values.json"
        common.write_text(json.dumps(VALUES))
        files = f"{CHART}/values-production.yaml,{common},-"
        rendered = run(os.environ["WEIR_HELM"], "template", "weir", CHART, "--namespace", "streams", "--values", files, stdin=json.dumps(values))
        objects = {(item["kind"], item["metadata"]["name"]): item for item in yaml.safe_load_all(rendered) if item}
        self.sources |= {name: item["data"] for (kind, name), item in objects.items() if kind == "ConfigMap"}
        self._add_pods(self.job_managers, objects["StatefulSet", "weir-jobmanager"], [bind(self.code, "/code")])
        self._add_pods(self.task_managers, objects["StatefulSet", "weir-taskmanager"], [])
        for pod in self.pods:
            pod.start()
        for pod in self.pods:
            pod.wait_until_ready()

    def weir(self, *arguments):
        return self.job_managers[0].exec("env", f"WEIR_TOKEN={self.sources['weir-tokens']['admin-token']}", "weir", *arguments)

    def weir_json(self, *arguments):
        return json.loads(self.weir(*arguments, "--format", "json"))

    def _start_s3(self):
        for bucket in ("weir", "out"):
            (self.buckets / bucket).mkdir(parents=True)
        keys = self.sources["weir-s3"]
        environment = {"ROOT_ACCESS_KEY": keys["access-key-id"], "ROOT_SECRET_KEY": keys["secret-access-key"]}
        command = [os.environ["WEIR_S3_SERVER"], "--port", S3_ADDRESS, "--health", "/health", "posix", self.buckets]
        with open(self.directory / "s3.log", "w") as log:
            server = self.enter_context(subprocess.Popen(command, env=environment, stdout=log, stderr=log))
        self.callback(server.kill)
        eventually("S3 answers", lambda: answers(f"http://{S3_ADDRESS}/health"))

    def _add_pods(self, pods, stateful_set, mounts):
        name, spec = stateful_set["metadata"]["name"], stateful_set["spec"]
        template = spec["template"]
        template["spec"]["volumes"] += [{"name": claim["metadata"]["name"]} for claim in spec.get("volumeClaimTemplates", [])]
        mounts = [*mounts, bind(self._hosts, "/etc/hosts"), bind(os.devnull, "/etc/resolv.conf")]
        first = spec.get("ordinals", {}).get("start", 0)
        for index in range(first, first + spec["replicas"]):
            metadata = {"name": f"{name}-{index}", "labels": template["metadata"]["labels"] | {"apps.kubernetes.io/pod-index": str(index)}}
            pod = Pod(template | {"metadata": metadata}, f"{SUBNET}.{len(self.pods) + 2}", self.directory, self.sources, mounts)
            self.callback(pod.remove)
            pods.append(pod)
            with open(self._hosts, "a") as hosts:
                print(pod.address, f"{pod.name}.{spec['serviceName']}.{DOMAIN}", pod.name, f"{name}.{DOMAIN}", file=hosts)
