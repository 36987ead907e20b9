"""Runs a pod under runc as a kubelet would, except for seccomp and the sizes of volumes."""

import functools
import json
import os
import re
import shutil
import subprocess
import time
import urllib.request
import uuid
from dataclasses import dataclass
from pathlib import Path

BRIDGE = "pods"
TIMEOUT_SECONDS = 300
SYSTEM_MOUNTS = [
    {"destination": "/proc", "type": "proc", "source": "proc"},
    {"destination": "/dev", "type": "tmpfs", "source": "tmpfs", "options": ["mode=755"]},
    {"destination": "/dev/shm", "type": "tmpfs", "source": "shm", "options": ["mode=1777", "size=64m"]},
    {"destination": "/sys", "type": "sysfs", "source": "sysfs", "options": ["ro"]},
    {"destination": "/sys/fs/cgroup", "type": "cgroup", "source": "cgroup", "options": ["ro"]},
]


def run(*command, stdin="", fails=False):
    """Returns the output, or the error message if the command is expected to fail."""
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    assert (done.returncode != 0) == fails, f"{' '.join(map(str, command))}\n{done.stdout}{done.stderr}"
    return done.stderr if fails else done.stdout


def eventually(what, condition):
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(1)


def answers(url):
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=3):
            return True
    except OSError:
        return False


@dataclass
class Image:
    root: Path
    config: dict


@functools.cache
def mount_image(name):
    work = Path(os.environ["WEIR_IMAGES"])
    buildah = functools.partial(run, "buildah", "--root", work / "storage", "--runroot", work / "state", "--storage-driver", "overlay")
    container = buildah("from", "--pull-never", name).strip()
    return Image(Path(buildah("mount", container).strip()), json.loads(buildah("inspect", container))["OCIv1"]["config"])


def bind(source, destination, read_only=True):
    return {"destination": destination, "type": "bind", "source": str(source), "options": ["bind", "ro" if read_only else "rw"]}


def to_bytes(quantity):
    return int(quantity[:-2]) << {"Mi": 20, "Gi": 30}[quantity[-2:]]


class Pod:
    """`sources` holds the data of ConfigMaps and secrets by name."""

    def __init__(self, manifest, address, directory, sources, mounts):
        self.name = manifest["metadata"]["name"]
        self.configure(manifest)
        self.address = address
        self.directory = directory / self.name
        self.directory.mkdir()
        self._sources = sources
        self._mounts = mounts
        self._runc = ["runc", "--root", self.directory / "runc"]
        self._process = None
        self._generation = 0
        self._link = f"pod{address.rpartition('.')[2]}"
        run("ip", "netns", "add", self.name)
        run("ip", "link", "add", self._link, "type", "veth", "peer", "name", "eth0", "netns", self.name)
        run("ip", "link", "set", self._link, "master", BRIDGE, "up")
        run("ip", "-n", self.name, "-batch", "-", stdin=f"address add {address}/24 dev eth0\nlink set eth0 up\nlink set lo up\n")

    def configure(self, manifest):
        """Takes effect at the next start."""
        self.manifest = manifest
        self.labels = manifest["metadata"]["labels"]
        self.spec = manifest["spec"]
        (self.container,) = self.spec["containers"]
        self.ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}

    def start(self):
        (self.directory / "config.json").write_text(json.dumps(self._runtime_config()))
        with open(self.directory / "log", "a") as log:
            self._process = subprocess.Popen([*self._runc, "run", "--bundle", self.directory, self.name], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def is_running(self):
        return self._process is not None and self._process.poll() is None

    def wait_until_ready(self):
        probe = self.container["readinessProbe"]["httpGet"]

        def is_ready():
            assert self.is_running(), self.log()
            return answers(f"http://{self.address}:{self.ports[probe['port']]}{probe['path']}")

        eventually(f"{self.name} is ready", is_ready)

    def evict(self):
        """Only its persistent volumes survive."""
        run(*self._runc, "kill", self.name, "TERM")
        assert self._process.wait(self.spec["terminationGracePeriodSeconds"]) == 0, self.log()
        self._generation += 1

    def kill(self):
        """All volumes survive, as when a container crashes."""
        if self.is_running():
            run(*self._runc, "kill", self.name, "KILL")
            self._process.wait(TIMEOUT_SECONDS)

    def lose_volumes(self):
        self.kill()
        for volume in self.spec["volumes"]:
            shutil.rmtree(self.volume(volume["name"]))

    def remove(self):
        self.kill()
        run("ip", "link", "delete", self._link)
        run("ip", "netns", "delete", self.name)

    def exec(self, *command, fails=False):
        return run(*self._runc, "exec", self.name, *command, fails=fails)

    def oom_kills(self):
        # cgroup v2, or else v1.
        events = self.exec("sh", "-c", "cd /sys/fs/cgroup; cat memory.events || cat memory/memory.oom_control")
        return int(re.search(r"^oom_kill (\d+)", events, re.MULTILINE)[1])

    def log(self):
        return (self.directory / "log").read_text()

    def processes(self):
        """The names of the container's processes, including zombies."""
        return self.exec("sh", "-c", "for pid in /proc/[0-9]*; do [ $pid = /proc/$$ ] || cat $pid/comm || true; done").splitlines()

    def exposed_ports(self):
        addresses = [line.split()[3] for line in run("ss", "--net", self.name, "-Hltn").splitlines()]
        return {int(address.rpartition(":")[2]) for address in addresses if not re.search(r"127\.0\.0\.1|\[::1]", address)}

    def _environment(self, image):
        fields = {"metadata.name": self.name, "status.podIP": self.address}
        fields |= {f"metadata.labels['{key}']": value for key, value in self.labels.items()}
        variables = dict(entry.split("=", 1) for entry in image.config["Env"])
        variables["AWS_EC2_METADATA_DISABLED"] = "true"
        for entry in self.container["env"]:
            match entry:
                case {"value": text}:
                    value = re.sub(r"\$\((\w+)\)", lambda reference: variables[reference[1]], text)
                case {"valueFrom": {"fieldRef": field}}:
                    value = fields[field["fieldPath"]]
                case {"valueFrom": {"secretKeyRef": secret}}:
                    value = self._sources[secret["name"]][secret["key"]]
                case _:
                    raise NotImplementedError(entry)
            variables[entry["name"]] = value
        return [f"{name}={value}" for name, value in variables.items()]

    def volume(self, name):
        volume = next(volume for volume in self.spec["volumes"] if volume["name"] == name)
        path = self.directory / (f"{name}-{self._generation}" if "emptyDir" in volume else name)
        path.mkdir(exist_ok=True)
        os.chown(path, 0, self.spec["securityContext"]["fsGroup"])
        path.chmod(0o2775)
        if source := volume.get("configMap") or volume.get("secret"):
            data = self._sources[source.get("name") or source["secretName"]]
            for item in source.get("items", [{"key": key, "path": key} for key in data]):
                file = path / item["path"]
                file.write_text(data[item["key"]])
                file.chmod(source.get("defaultMode", 0o644))
        return path

    def _runtime_config(self):
        image = mount_image(self.container["image"])
        security = self.spec["securityContext"] | self.container["securityContext"]
        assert security["capabilities"] == {"drop": ["ALL"]}
        volumes = [bind(self.volume(mount["name"]), mount["mountPath"], mount.get("readOnly", False)) for mount in self.container["volumeMounts"]]
        return {
            "ociVersion": "1.0.2",
            "hostname": self.name,
            "root": {"path": str(image.root), "readonly": security["readOnlyRootFilesystem"]},
            "mounts": SYSTEM_MOUNTS + volumes + self._mounts,
            "process": {
                "args": self.container.get("command", image.config["Entrypoint"]) + self.container["args"],
                "cwd": image.config["WorkingDir"],
                "env": self._environment(image),
                "user": {"uid": security["runAsUser"], "gid": security["runAsGroup"], "additionalGids": [security["fsGroup"]]},
                "capabilities": {},
                "noNewPrivileges": not security["allowPrivilegeEscalation"],
            },
            "linux": {
                "namespaces": [{"type": "network", "path": f"/run/netns/{self.name}"}, *({"type": kind} for kind in ("pid", "ipc", "uts", "mount", "cgroup"))],
                # A relative path, so that the limits around the test still apply.
                "cgroupsPath": f"weir-test-{uuid.uuid4().hex}",
                "resources": {
                    "memory": {"limit": to_bytes(self.container["resources"]["limits"]["memory"])},
                    # Niceness has no effect across cgroups, so a pod weighs as much as four of the test's threads.
                    "cpu": {"shares": round(4 * 1024 / 1.25 ** os.nice(0))},
                },
            },
        }
