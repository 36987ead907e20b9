"""Packs 'python.files' and 'python.archives' into archives whose hash depends only on the files' names and content."""

import hashlib
import os
import shutil
import stat
import tarfile
import zipfile
import zlib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path, PurePosixPath

from ..functions.loading import ARCHIVES_DIRECTORY
from . import DeployError
from .install import FILES_MAX, UNPACKED_BYTES_MAX, unpack

# A request to the job manager carries all artifacts, and is limited to 64 MiB.
PACKED_BYTES_MAX = 48 << 20

_ARCHIVES = (".zip", ".whl", ".egg")


def pack_files(paths: Sequence[Path], output: Path, packages: Sequence[Path] = ()) -> list[Path]:
    """One archive per entry of the module search path. Single files share one, so that a module finds its data files.

    `packages` follow `paths`. A directory among them is a package even without `__init__.py`.
    """
    entries: list[Path | dict[str, Path]] = []
    single: dict[str, Path] = {}
    for place, path in enumerate([*paths, *packages]):
        if path.is_dir():
            is_package = place >= len(paths) or ((path / "__init__.py").is_file() and path.name not in ("", ".."))
            entries.append(dict(_walk(path, f"{path.name}/" if is_package else "")))
        elif not path.is_file():
            raise DeployError(f"'python.files': {path} does not exist; paths are relative to the script or the application file")
        elif path.suffix.lower() in _ARCHIVES:
            entries.append(path)
        else:
            if not single:
                entries.append(single)
            if not single.setdefault(path.name, path).samefile(path):
                raise DeployError(f"'python.files': {single[path.name]} and {path} have the same name; list their directory instead")
    return [entry if isinstance(entry, Path) else _write(entry, output / f"files-{number}.zip") for number, entry in enumerate(entries, 1)]


def pack_archives(archives: Sequence[tuple[Path, str]], output: Path) -> list[Path]:
    """Each archive comes with the directory to which it is extracted, by default its own name. Returns at most one file."""
    root = output / ARCHIVES_DIRECTORY
    for archive, name in archives:
        target = root / (name or archive.name)
        if not archive.is_file():
            raise DeployError(f"'python.archives': {archive} does not exist; paths are relative to the script or the application file")
        if target.parent != root or name == ".." or target.exists():
            raise DeployError(f"'python.archives': {archive} needs a directory name of its own, as in {archive.name}#NAME")
        target.mkdir(parents=True)
        (_untar if tarfile.is_tarfile(archive) and not zipfile.is_zipfile(archive) else unpack)(archive, target)
    members = {path.relative_to(output).as_posix(): path for path in root.rglob("*") if path.is_file()}
    return [_write(members, output / "archives.zip")] if members else []


def _untar(archive: Path, target: Path) -> None:
    size = 0
    try:
        with tarfile.open(archive) as source:
            for count, member in enumerate(source, 1):
                name, size = PurePosixPath(member.name), size + member.size
                if count > FILES_MAX or size > UNPACKED_BYTES_MAX:
                    raise ValueError(f"it has more than {FILES_MAX} files or {UNPACKED_BYTES_MAX >> 30} GiB of content")
                if name.is_absolute() or ".." in name.parts or not (member.isfile() or member.isdir()):
                    raise ValueError(f"the entry {member.name!r} is a link, or points outside the archive")
                if content := source.extractfile(member):
                    (target / name).parent.mkdir(parents=True, exist_ok=True)
                    with (target / name).open("wb") as file:
                        shutil.copyfileobj(content, file)
                    (target / name).chmod(0o755 if member.mode & stat.S_IXUSR else 0o644)
    except (OSError, ValueError, EOFError, tarfile.TarError, zlib.error) as error:
        raise DeployError(f"cannot unpack {archive.name}: {error}") from None


def _walk(root: Path, prefix: str) -> Iterator[tuple[str, Path]]:
    """Leaves out hidden files, bytecode caches, virtual environments and notebooks."""

    def fail(error: OSError) -> None:
        raise error

    count = 0
    for directory, children, names in os.walk(root, followlinks=True, onerror=fail):
        children[:] = [name for name in children if name[0] != "." and name != "__pycache__" and not Path(directory, name, "pyvenv.cfg").exists()]
        paths = [Path(directory, name) for name in names if name[0] != "." and not name.endswith(".ipynb")]
        count += len(paths) + 1
        if count > FILES_MAX:
            raise DeployError(f"'python.files': {root} has more than {FILES_MAX} files; list libraries in 'python.requirements'")
        yield from ((prefix + path.relative_to(root).as_posix(), path) for path in paths if path.is_file())


def _write(members: Mapping[str, Path], archive: Path) -> Path:
    if sum(path.stat().st_size for path in members.values()) > UNPACKED_BYTES_MAX:
        raise DeployError(f"'python.files' has more than {UNPACKED_BYTES_MAX >> 30} GiB; {_largest(list(members.values()))}")
    with zipfile.ZipFile(archive, "w") as target:
        for name, path in sorted(members.items()):
            member = zipfile.ZipInfo(name)
            member.compress_type = zipfile.ZIP_DEFLATED
            member.external_attr = (stat.S_IFREG | (0o755 if path.stat().st_mode & stat.S_IXUSR else 0o644)) << 16
            with path.open("rb") as content, target.open(member, "w") as file:
                shutil.copyfileobj(content, file)
    if archive.stat().st_size > PACKED_BYTES_MAX:
        raise _too_large(list(members.values()))
    return archive


def check_size(paths: Sequence[Path]) -> None:
    if sum(path.stat().st_size for path in paths) > PACKED_BYTES_MAX:
        raise _too_large(paths)


def _too_large(paths: Sequence[Path]) -> DeployError:
    advice = "install large packages from an index, and read large data from shared storage"
    return DeployError(f"the Python files and packages take more than {PACKED_BYTES_MAX >> 20} MiB when compressed; {_largest(paths)}; {advice}")


def _largest(paths: Sequence[Path]) -> str:
    return f"the largest is {max(paths, key=lambda path: path.stat().st_size)}"


def artifact(path: Path) -> dict[str, str]:
    return {"name": path.name, "path": str(path), "sha256": hashlib.sha256(path.read_bytes()).hexdigest()}
