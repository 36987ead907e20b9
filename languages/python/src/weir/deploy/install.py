"""Unpacks archives and installs requirements, on a task manager and on the client."""

import shutil
import signal
import stat
import subprocess
import sys
import zipfile
import zlib
from pathlib import Path, PurePosixPath

from . import DeployError

FILES_MAX = 20_000
UNPACKED_BYTES_MAX = 1 << 30

_PIP_LINES_SHOWN = 15


def unpack(archive: Path, target: Path) -> None:
    """Extracts regular files below `target`, and refuses anything else."""
    try:
        with zipfile.ZipFile(archive) as source:
            members = [member for member in source.infolist() if not member.is_dir()]
            # zipfile never returns more bytes than a member declares.
            if len(members) > FILES_MAX or sum(member.file_size for member in members) > UNPACKED_BYTES_MAX:
                raise ValueError(f"it has more than {FILES_MAX} files or {UNPACKED_BYTES_MAX >> 30} GiB of content")
            for member in members:
                _extract(source, member, target)
    except (OSError, ValueError, RuntimeError, EOFError, zipfile.BadZipFile, zlib.error) as error:
        raise DeployError(f"cannot unpack {archive.name}: {error}") from None


def _extract(source: zipfile.ZipFile, member: zipfile.ZipInfo, target: Path) -> None:
    # Some Windows tools write backslashes.
    name = PurePosixPath(member.filename.replace("\\", "/"))
    mode = member.external_attr >> 16
    if name.is_absolute() or ".." in name.parts:
        raise ValueError(f"the entry {member.filename!r} points outside the archive")
    if stat.S_ISLNK(mode):
        raise ValueError(f"the entry {member.filename!r} is a symbolic link")
    if member.filename.endswith("\\"):
        return
    path = target / name
    path.parent.mkdir(parents=True, exist_ok=True)
    with source.open(member) as content, path.open("wb") as file:
        shutil.copyfileobj(content, file)
    if mode & stat.S_IXUSR:
        path.chmod(0o755)


def install(requirements: Path, target: Path, timeout: int) -> None:
    """Runs pip. Package files beside the requirements file are candidates too."""
    command = [sys.executable, "-m", "pip", "install", "--quiet", "--no-input", "--disable-pip-version-check", "--no-compile"]
    command += ["--target", str(target), "--find-links", ".", "--requirement", requirements.name]
    failure = f"cannot install 'python.requirements' with {sys.executable}"
    try:
        done = subprocess.run(
            command, cwd=requirements.parent, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", timeout=timeout, check=False
        )
    except subprocess.TimeoutExpired:
        raise DeployError(f"{failure}: pip did not finish within {timeout} s") from None
    if "No module named pip" in done.stderr:
        raise DeployError(f"{failure}: it has no pip; add it with `{sys.executable} -m ensurepip`")
    if done.returncode != 0:
        output = "\n".join(done.stderr.strip().splitlines()[-_PIP_LINES_SHOWN:])
        raise DeployError(f"{failure}:\n{output}\nWithout a package index, ship the wheels: SET 'python.requirements' = 'requirements.txt#DIRECTORY'")


def main() -> None:
    """Arguments: `unpack` or `install`, a timeout in seconds, the source file and the target directory."""
    action, timeout, source, target = sys.argv[1:]
    try:
        if action == "install":
            install(Path(source), Path(target), int(timeout))
        else:
            signal.alarm(int(timeout))
            unpack(Path(source), Path(target))
    except DeployError as error:
        sys.exit(str(error))
