"""How the binary reaches a cluster, and the commands that it runs there."""

from __future__ import annotations

import json
import math
import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any

from ._binary import binary_path
from .errors import Error, OperationError, from_failure

StrPath = str | os.PathLike[str]
Setting = str | int | float | bool


@dataclass(frozen=True)
class Tls:
    """PEM files for a service that uses TLS. `certificate` and `key` are needed only for client authentication."""

    ca: StrPath
    certificate: StrPath | None = None
    key: StrPath | None = None
    server_name: str | None = None

    def _configuration(self) -> dict[str, Setting]:
        files = {"ca": self.ca, "certificate": self.certificate, "key": self.key}
        keys: dict[str, Setting] = {f"tls.{name}": os.path.abspath(path) for name, path in files.items() if path is not None}
        if self.server_name is not None:
            keys["tls.server_name"] = self.server_name
        return keys


def setting_text(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else f"{value}"


def flags(**values: object) -> list[str]:
    """Command-line flags. Each value is attached with `=`, so that it cannot be read as another flag."""
    result = []
    for name, value in values.items():
        flag = "--" + name.replace("_", "-")
        if isinstance(value, Mapping):
            result += [f"{flag}={key}={setting_text(item)}" for key, item in value.items()]
        elif value is True:
            result.append(flag)
        elif value is not None and value is not False:
            result.append(f"{flag}={os.fspath(value) if isinstance(value, os.PathLike) else value}")
    return result


def duration_text(seconds: float | None) -> str | None:
    return None if seconds is None else f"{math.ceil(seconds * 1000)}ms"


def run_binary(command: Sequence[str], options: Sequence[str], arguments: Sequence[StrPath | None], **process: Any) -> tuple[bytes, str, Error | None]:
    """Returns the standard output, the standard error, and the error if the command has failed."""
    line = [binary_path(), *command, *options, "--json-errors", "--", *(argument for argument in arguments if argument is not None)]
    done = subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, check=False, **process)
    stderr = done.stderr.decode(errors="replace")
    if done.returncode == 0:
        return done.stdout, stderr, None
    return done.stdout, stderr, failure_of(stderr) or Error(f"`weir {' '.join(command)}` exited with code {done.returncode}")


def known_fields(cls: Any, values: Mapping[str, Any]) -> dict[str, Any]:
    """The values that a dataclass has fields for. Later releases may add others."""
    return {it.name: values[it.name] for it in fields(cls) if it.name in values}


@dataclass(frozen=True)
class Target:
    """The address, global flags and environment of commands."""

    address: str
    options: Sequence[str]
    environment: Mapping[str, str] = field(repr=False)

    def run(self, command: Sequence[str], *arguments: StrPath | None, **options: object) -> list[dict[str, Any]]:
        """Runs a client command and returns the JSON objects that it prints."""
        line = [*self.options, *flags(jobmanager=self.address, format="json", **options)]
        stdout, _, error = run_binary(command, line, arguments, env=self.environment, start_new_session=True)
        objects = [json.loads(text) for text in stdout.splitlines() if text.startswith(b"{")]
        if error is None:
            return objects
        if any(printed.get("operation") for printed in objects):
            failed = OperationError(str(error))
            failed.code, failed.retryable = error.code, error.retryable
            raise failed
        raise error


def failure_of(stderr: str) -> Error | None:
    """The error that a command with `--json-errors` has printed last."""
    text = stderr.strip()
    try:
        return from_failure(json.loads(text.rpartition("\n")[2])["error"])
    except (ValueError, KeyError, TypeError):
        # Invalid arguments are reported as text, followed by usage hints.
        return Error(text.partition("\n\n")[0].removeprefix("error: ")) if text else None
