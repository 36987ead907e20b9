"""Discovers signatures by importing functions from the packed code, as a worker will."""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from . import DeployError
from .install import install
from .pack import artifact
from .requirements import Requirements

_IMPORT_TIMEOUT = 300
_INSTALL_TIMEOUT = 600


def describe(import_paths: Sequence[str], search_path: Sequence[Path], requirements: Requirements, scratch: Path) -> Any:
    """Installs the requirements on the client only if the import fails without them."""
    try:
        return _run(import_paths, search_path, None, scratch)
    except DeployError as error:
        if not requirements.lines or not any(words in str(error) for words in ("No module named", "cannot import name")):
            raise
    return _run(import_paths, search_path, _installed(requirements, scratch), scratch)


def _run(import_paths: Sequence[str], search_path: Sequence[Path], packages: Path | None, scratch: Path) -> Any:
    inherited = [os.path.abspath(path) for path in os.environ.get("PYTHONPATH", "").split(os.pathsep) if path]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join([str(packages), *inherited] if packages else inherited)}
    command = [sys.executable, "-m", "weir.functions", "describe", *(f"--path={path}" for path in search_path), "--", *import_paths]
    # In an empty directory, no module or file is found that a task manager would lack.
    empty = tempfile.mkdtemp(dir=scratch)
    try:
        done = subprocess.run(
            command,
            cwd=empty,
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=_IMPORT_TIMEOUT,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise DeployError(f"importing {', '.join(import_paths)} did not finish within {_IMPORT_TIMEOUT} s") from None
    if done.returncode != 0 or not done.stdout:
        message = done.stderr.strip() or f"Python exited with code {done.returncode} while importing {', '.join(import_paths)}"
        for path in search_path:
            message = message.replace(f"{path}{os.sep}", "")
        raise DeployError(message)
    return json.loads(done.stdout)


def _installed(requirements: Requirements, scratch: Path) -> Path:
    packages = [artifact(path)["sha256"] for path in requirements.packages.values()]
    key = hashlib.sha256(repr([sys.executable, sys.version, requirements.text, packages]).encode()).hexdigest()
    cache = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "weir", "requirements").absolute()
    try:
        cache.mkdir(parents=True, exist_ok=True)
    except OSError:
        cache = scratch
    if not (cache / key).is_dir():
        with tempfile.TemporaryDirectory(dir=cache) as staging:
            for name, path in requirements.packages.items():
                shutil.copyfile(path, Path(staging, name))
            Path(staging, "requirements.txt").write_text(requirements.text, encoding="utf-8")
            Path(staging, "target").mkdir()
            install(Path(staging, "requirements.txt"), Path(staging, "target"), _INSTALL_TIMEOUT)
            try:
                Path(staging, "target").rename(cache / key)
            except OSError:
                # Another command may have installed the same requirements meanwhile.
                if not (cache / key).is_dir():
                    raise
    return cache / key
