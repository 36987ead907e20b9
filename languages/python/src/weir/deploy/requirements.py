"""Makes a pip requirements file independent of the client's file system."""

import re
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import unquote

from . import DeployError
from .text import read_text, unix_lines

_PACKAGE_SUFFIXES = (".whl", ".tar.gz", ".zip")
_INCLUDES_MAX = 8
_OPTION = re.compile(r"(--requirement|--constraint|--find-links|--editable|-[rcfe])[\s=]*(.+)")
# An optional name, a path, and what follows it: extras, markers or hashes.
_LOCAL_PACKAGE = re.compile(r"(?:[\w.\-]+(?P<extras>\[.*?\])?\s*@\s*)?(?P<path>.+?\.(?:whl|tar\.gz|zip))(?P<rest>[\[\s;#].*)?")


@dataclass
class Requirements:
    """The lines refer to `packages` by file name only."""

    lines: list[str] = field(default_factory=list)
    packages: dict[str, Path] = field(default_factory=dict)

    @property
    def text(self) -> str:
        return "".join(f"{line}\n" for line in self.lines)


def read_requirements(path: Path, cache: Path | None) -> Requirements:
    """With `cache`, pip installs only from the packages in that directory."""
    requirements = Requirements()
    _read(requirements, path, 0)
    if all(line.startswith("-") for line in requirements.lines):
        return Requirements()
    if cache is not None:
        _add_directory(requirements, cache, "'python.requirements'")
        requirements.lines.insert(0, "--no-index")
    return requirements


def _read(requirements: Requirements, path: Path, depth: int) -> None:
    if depth > _INCLUDES_MAX:
        raise DeployError(f"{path}: requirements files include each other more than {_INCLUDES_MAX} levels deep")
    pending = ""
    for number, physical in enumerate([*unix_lines(read_text(path)).split("\n"), ""], 1):
        line = pending + re.sub(r"(^|\s)#.*", "", physical).strip()
        pending = f"{line[:-1]} " if line.endswith("\\") else ""
        if line and not pending:
            _add_line(requirements, line.strip(), path.parent, f"{path}: line {number}", depth)


def _add_line(requirements: Requirements, line: str, directory: Path, place: str, depth: int) -> None:
    option, package = _OPTION.fullmatch(line), _LOCAL_PACKAGE.fullmatch(line)
    if "://" in line and "file://" not in line:
        requirements.lines.append(line)
    elif option and option[1] in ("-r", "--requirement"):
        _read(requirements, _local(directory, option[2]), depth + 1)
    elif option and option[1] in ("-f", "--find-links"):
        _add_directory(requirements, _local(directory, option[2]), place)
    elif option and option[1] in ("-c", "--constraint"):
        raise DeployError(f"{place}: local constraints files are not supported; pin the versions in this file")
    elif package and not option:
        path = _local(directory, package["path"])
        if not path.is_file():
            raise DeployError(f"{place}: {path} does not exist")
        requirements.packages[path.name] = path
        rest = package["rest"] or ""
        requirements.lines.append(f"./{path.name}{package['extras'] or ''}{'' if rest.startswith('#') else rest}")
    elif option or line.startswith((".", "/")) or "file://" in line:
        raise DeployError(f"{place}: task managers cannot install a local directory; build a wheel with `pip wheel`, or list it in 'python.files'")
    else:
        requirements.lines.append(line)


def _local(directory: Path, text: str) -> Path:
    text = text.strip("\"'")
    return directory / (unquote(text.removeprefix("file://")) if text.startswith("file://") else text.replace("\\", "/"))


def _add_directory(requirements: Requirements, directory: Path, place: str) -> None:
    if not directory.is_dir():
        raise DeployError(f"{place}: {directory} is not a directory")
    requirements.packages.update({path.name: path for path in sorted(directory.iterdir()) if path.name.endswith(_PACKAGE_SUFFIXES)})
