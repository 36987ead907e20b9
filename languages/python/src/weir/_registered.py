"""The functions of `register_function`. Their fingerprints cover the shipped files, which are known only when a statement starts a job."""

from __future__ import annotations

import base64
import json
import re
import tempfile
import threading
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from ._operation import Operation
from ._recording import dropped_function
from ._sidecar import Sidecar
from .deploy import DeployError, sql_text

_SETTING = re.compile(r"\s*(?:RE)?SET\s*'(python\.(?:files|archives))'(?:\s*=\s*'(.*)')?\s*", re.IGNORECASE | re.DOTALL)
_MAY_WRITE = re.compile(r"\b(INSERT|TABLE)\b", re.IGNORECASE)


class RegisteredFunctions:
    def __init__(self, sidecar: Sidecar, defaults: Mapping[str, str]) -> None:
        self._sidecar = sidecar
        self._defaults = defaults
        # The session's process resolves relative paths in the directory in which it has started.
        self._directory = Path.cwd()
        self._functions: dict[str, tuple[str, dict[str, Any], bytes]] = {}
        # The files with which each function was last sent.
        self._covered: dict[str, list[str]] = {}
        self._lock = threading.Lock()

    def register(self, name: str, description: dict[str, Any], pickled: bytes) -> None:
        with self._lock:
            self._send(name, description, pickled, [])
            self._functions[name.upper()] = (name, description, pickled)

    def forget_dropped(self, statements: Iterable[str]) -> None:
        with self._lock:
            for text in statements if self._functions else ():
                for statement in _split(text):
                    self._functions.pop(dropped_function(statement.text) or "", None)

    def concern(self, text: str) -> bool:
        return bool(self._functions and _MAY_WRITE.search(text)) and any(map(_plans_job, _split(text)))

    def cover_files(self, settings: Mapping[str, str], text: str) -> None:
        """`settings` are those before `text`, which can change them."""
        current = dict(settings)
        shipped: set[tuple[str, str]] = set()
        for statement in _split(text):
            if statement.tokens == ("RESET",):
                current = dict(self._defaults)
            elif found := _SETTING.fullmatch(statement.text):
                current[found[1]] = self._defaults.get(found[1], "") if found[2] is None else found[2].replace("''", "'")
            elif _plans_job(statement):
                shipped.add((current.get("python.files", ""), current.get("python.archives", "")))
        files = sorted({file for paths, archives in shipped - {("", "")} for file in self._texts(paths, archives)})
        with self._lock:
            for key, function in self._functions.items():
                if self._covered[key] != files:
                    self._send(*function, files)

    def _texts(self, files: str, archives: str) -> list[str]:
        from zipfile import BadZipFile

        from .deploy.pack import pack_archives, pack_files
        from .functions.fingerprint import shipped

        data = [(self._path(path), name) for path, _, name in (entry.partition("#") for entry in _entries(archives))]
        try:
            with tempfile.TemporaryDirectory() as output:
                return shipped.texts(pack_files(list(map(self._path, _entries(files))), Path(output)) + pack_archives(data, Path(output)))
        except (DeployError, OSError, BadZipFile):
            # The statement reports it, if it needs the files.
            return []

    def _path(self, entry: str) -> Path:
        return self._directory / entry.removeprefix("file://")

    def _send(self, name: str, description: dict[str, Any], pickled: bytes, files: list[str]) -> None:
        from .functions import fingerprint

        description = {**description, "fingerprint": fingerprint.with_files(description["fingerprint"], files, {})}
        function = {"name": name, "description": json.dumps(description), "pickled": base64.b64encode(pickled).decode()}
        Operation(self._sidecar, {"function": function}).complete()
        self._covered[name.upper()] = files


def _entries(setting: str) -> list[str]:
    return list(filter(None, map(str.strip, setting.split(","))))


def _plans_job(statement: sql_text.SqlStatement) -> bool:
    return statement.writes or statement.tokens[0] == "COMPILE"


def _split(text: str) -> list[sql_text.SqlStatement]:
    try:
        return list(sql_text.split(text, 0, 1))
    except DeployError:
        # The planner explains it.
        return []
