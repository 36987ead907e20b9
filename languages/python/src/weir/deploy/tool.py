"""Answers one JSON request of the `weir` binary, from standard input to standard output."""

import json
import os
import sys
from pathlib import Path
from typing import Any

from ..errors import Error
from . import DeployError
from .describe import describe
from .install import unpack
from .pack import artifact, check_size, pack_archives, pack_files
from .requirements import Requirements, read_requirements
from .runtime import MODULE


def _pack(request: dict[str, Any]) -> dict[str, Any]:
    output = Path(request["output"]).absolute()
    paths = [_local(path, "python.files") for path in request["files"]]
    modules = []
    if notebook := request["notebook"]:
        module = output / f"{MODULE}.py"
        module.write_text(notebook["source"], encoding="utf-8")
        modules = [*map(Path, notebook["files"]), module]
    requirements = Requirements()
    if request["requirements"]:
        cache = request["requirements_cache"] and _local(request["requirements_cache"], "python.requirements")
        requirements = read_requirements(_local(request["requirements"], "python.requirements"), cache)
    data = [(_local(path, "python.archives"), name) for path, name in request.get("archives", [])]
    archives, packages = pack_files(paths, output, modules) + pack_archives(data, output), list(requirements.packages.values())
    check_size([*archives, *packages])
    # Unpacking finds a bad archive before a task manager does.
    search_path = [output / f"path-{number}" for number in range(len(archives))]
    for archive, directory in zip(archives, search_path, strict=True):
        directory.mkdir()
        unpack(archive, directory)
    return {
        "files": [artifact(path) for path in archives],
        "packages": [artifact(path) for path in packages],
        "requirements": requirements.text,
        "functions": describe(request["import_paths"], search_path, requirements, output) if request["import_paths"] else {},
    }


def _local(path: str, setting: str) -> Path:
    if "://" in path:
        advice = "download it first, or deploy a SQL script as an application with all its Python files at s3:// URLs"
        raise DeployError(f"'{setting}': {path} is a URL, but only local files are supported here; {advice}")
    return Path(path)


def _answer(request: dict[str, Any]) -> dict[str, Any]:
    if request["command"] == "pack":
        return _pack(request)
    # A session packs for every job, and does not need these modules.
    from . import convert, program, zeppelin

    if request["command"] == "program":
        return program.module_of(request["functions"], request["files"], request["interpreter"])
    if request["command"] == "convert":
        return convert.convert(Path(request["path"]))
    if request["command"] == "execute":
        os.environ.setdefault("WEIR_BIN", request["binary"])
        return convert.convert(Path(request["path"]), execute=True)
    return {"warnings": zeppelin.import_note(Path(request["path"]), Path(request["output"]), overwrite=request["force"])}


def main() -> None:
    with os.fdopen(os.dup(1), "w") as output:
        # What a notebook prints must not mix with the JSON.
        os.dup2(2, 1)
        try:
            answer = _answer(json.load(sys.stdin.buffer))
        except (DeployError, Error, OSError) as error:
            answer = {"error": str(error)}
        json.dump(answer, output)
    # A notebook may have left threads behind, for which Python would wait.
    os._exit(0)
