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
CURL = ["curl", "--silent", "--show-error", "--noproxy", "*", "--output", os.devnull]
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


def issue(directory, name, *options):
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", directory / f"{name}.key"]
    run("openssl", "req", "-x509", "-subj", f"/CN={name}", "-out", directory / f"{name}.crt", *key, *options)


def tls_secret(directory, name, *hosts):
    names = ",".join(f"DNS:{host}.{DOMAIN}" for host in hosts)
    authority = ["-CA", directory / "ca.crt", "-CAkey", directory / "ca.key"]
    issue(directory, name, *authority, "-addext", f"subjectAltName={names}", "-addext", "basicConstraints=CA:FALSE")
    files = {"ca.crt": "ca.crt", "tls.crt": f"{name}.crt", "tls.key": f"{name}.key"}
    return {key: (directory / file).read_text() for key, file in files.items()}


def s3_status(keys, method, path, *options):
    signature = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{keys['access-key-id']}:{keys['secret-access-key']}"]
    request = ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--request", method, *options, f"http://{S3_ADDRESS}/{path}"]
    return int(run(*CURL, "--write-out", "%{http_code}", *signature, *request))


class Cluster(contextlib.ExitStack):
    """Leaving the context ends its processes."""

    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self.buckets = directory / "s3"
        # Mounted at /code in the job managers, where the client runs.
        self.code = shutil.copytree(HERE / "applications", directory / "code")
        self.pods = []
        issue(directory, "ca")
        self.sources = {
            "weir-tokens": {key: secrets.token_hex() for key in ("cluster-token", "admin-token")},
            "weir-s3": {"access-key-id": "weirtest", "secret-access-key": secrets.token_hex()},
            "weir-tls": tls_secret(directory, "weir", "weir-jobmanager", "*.weir-jobmanager-headless", "*.weir-taskmanager-headless"),
        }
        self._addresses = (f"{SUBNET}.{number}" for number in range(2, 255))
        self._policies = {}
        self._hosts = directory / "hosts"
        self._hosts.write_text("127.0.0.1 localhost\n")

    @property
    def job_managers(self):
        return [pod for pod in self.pods if pod.container["name"] == "jobmanager"]

    @property
    def task_managers(self):
        return [pod for pod in self.pods if pod.container["name"] == "taskmanager"]

    def pod(self, name):
        return next(pod for pod in self.pods if pod.name == name)

    def install(self, values):
        """As `helm upgrade --install` does, it adds and removes pods, and replaces the changed ones one at a time."""
        objects = self._render(values)
        self.sources |= {item["metadata"]["name"]: item["data"] for item in objects if item["kind"] == "ConfigMap"}
        wanted = {pod["metadata"]["name"]: pod for item in objects if item["kind"] == "StatefulSet" for pod in manifests(item)}
        existing = {pod.name: pod for pod in self.pods}
        added = [self._add_pod(manifest) for name, manifest in wanted.items() if name not in existing]
        for pod in added:
            pod.start()
        for name, pod in existing.items():
            if name not in wanted:
                pod.evict()
                self.pods.remove(pod)
            elif wanted[name] != pod.manifest:
                pod.evict()
                pod.configure(wanted[name])
                pod.start()
                pod.wait_until_ready()
        for pod in added:
            # A job manager that did not know its profile yet may have turned it away.
            if existing and not pod.is_running():
                pod.start()
            pod.wait_until_ready()

    def add_profile(self, name, data):
        """Creates a profile's secrets, and an S3 user for its storage and the locations in `data`. Returns its values."""
        password = secrets.token_hex()
        self.sources |= {
            f"{name}-token": {"token": secrets.token_hex()},
            f"{name}-tls": tls_secret(self.directory, name, f"*.weir-profile-{name}-headless"),
            f"{name}-s3": {"access-key-id": name, "secret-access-key": password},
            f"{name}-secrets": {f"{name}-db": secrets.token_hex()},
        }
        root = self.sources["weir-s3"]
        admin = ["admin", "--access", root["access-key-id"], "--secret", root["secret-access-key"], "--endpoint-url", f"http://{S3_ADDRESS}"]
        run("env", "-i", os.environ["WEIR_S3_SERVER"], *admin, "create-user", "--access", name, "--secret", password, "--role", "user")
        for location in (f"s3://weir/applications/_profiles/{name}", *data):
            if location.startswith("s3://"):
                self._allow(name, *location.removeprefix("s3://").split("/", 1))
        return {
            "replicas": 1,
            "dataLocations": data,
            "tokenSecret": f"{name}-token",
            "tlsSecret": f"{name}-tls",
            "s3": {"existingSecret": f"{name}-s3"},
            "secrets": {"existingSecrets": [f"{name}-secrets"]},
            "flink": {"javaOptions": VALUES["flink"]["javaOptions"]},
        }

    def weir(self, *arguments, user="admin", fails=False):
        token = self.sources["weir-tokens"][f"{user}-token"]
        return self.job_managers[0].exec("env", f"WEIR_TOKEN={token}", "weir", *arguments, fails=fails)

    def weir_json(self, *arguments):
        return json.loads(self.weir(*arguments, "--format", "json"))

    def start_s3(self):
        for bucket in ("weir", "out", "code"):
            (self.buckets / bucket).mkdir(parents=True)
        keys = self.sources["weir-s3"]
        environment = {"ROOT_ACCESS_KEY": keys["access-key-id"], "ROOT_SECRET_KEY": keys["secret-access-key"]}
        users = self.directory / "s3-users"
        users.mkdir()
        command = [os.environ["WEIR_S3_SERVER"], "--port", S3_ADDRESS, "--health", "/health", "--iam-dir", users, "posix", self.buckets]
        with open(self.directory / "s3.log", "w") as log:
            server = self.enter_context(subprocess.Popen(command, env=environment, stdout=log, stderr=log))
        self.callback(server.kill)
        eventually("S3 answers", lambda: answers(f"http://{S3_ADDRESS}/health"))

    def _allow(self, user, bucket, prefix):
        allow = {"Effect": "Allow", "Principal": {"AWS": [user]}}
        actions = ["s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"]
        arn = f"arn:aws:s3:::{bucket}"
        statements = self._policies.setdefault(bucket, [])
        statements += [
            allow | {"Action": actions, "Resource": [f"{arn}/{prefix}", f"{arn}/{prefix}/*"]},
            allow | {"Action": ["s3:ListBucket"], "Resource": [arn], "Condition": {"StringLike": {"s3:prefix": [f"{prefix}/*"]}}},
        ]
        # As in the manual's policy, only file sinks get this.
        if bucket != "weir":
            statements.append(allow | {"Action": ["s3:ListBucketMultipartUploads"], "Resource": [arn]})
        assert s3_status(self.sources["weir-s3"], "PUT", f"{bucket}?policy=", "--data", json.dumps({"Statement": statements})) == 204

    def _render(self, values):
        production = yaml.safe_load((CHART / "values-production.yaml").read_text())
        command = [os.environ["WEIR_HELM"], "template", "weir", CHART, "--namespace", "streams"]
        for index, layer in enumerate((production, VALUES, values)):
            file = self.directory / f"values-{index}.json"
            file.write_text(json.dumps(layer))
            command += ["--values", file]
        return [item for item in yaml.safe_load_all(run(*command)) if item]

    def _add_pod(self, manifest):
        mounts = [bind(self._hosts, "/etc/hosts"), bind(os.devnull, "/etc/resolv.conf")]
        service = manifest["spec"]["subdomain"].removesuffix("-headless")
        if service == "weir-jobmanager":
            mounts.append(bind(self.code, "/code"))
        pod = Pod(manifest, next(self._addresses), self.directory, self.sources, mounts)
        self.callback(pod.remove)
        self.pods.append(pod)
        with open(self._hosts, "a") as hosts:
            print(pod.address, host_name(pod), pod.name, f"{service}.{DOMAIN}", file=hosts)
        return pod


def host_name(pod):
    return f"{pod.name}.{pod.spec['subdomain']}.{DOMAIN}"


def manifests(stateful_set):
    name, spec = stateful_set["metadata"]["name"], stateful_set["spec"]
    metadata, pod = spec["template"]["metadata"], spec["template"]["spec"]
    claims = [{"name": claim["metadata"]["name"]} for claim in spec.get("volumeClaimTemplates", [])]
    first = spec.get("ordinals", {}).get("start", 0)
    for index in range(first, first + spec["replicas"]):
        yield {
            "metadata": metadata | {"name": f"{name}-{index}", "labels": metadata["labels"] | {"apps.kubernetes.io/pod-index": str(index)}},
            "spec": pod | {"subdomain": spec["serviceName"], "volumes": pod["volumes"] + claims},
        }
