"""Runs a notebook's cells in IPython, against sessions that only record."""

from __future__ import annotations

import contextlib
import os
import sys
import tempfile
import traceback
from pathlib import Path
from typing import Any, NoReturn

from IPython.core.compilerop import CachingCompiler
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

from .. import _recording, notebook, session
from .._recording import Recording
from ..errors import Error
from ..notebook.magic import CellError, SqlMagic
from ..notebook.options import Options
from ..result import Result
from . import DeployError, recorded, sql_text
from .cells import SKIP_TAG, Cell
from .draft import Draft
from .recording_session import RecordingSession, Unavailable

_SHELL_REASON = "a shell command"
_PACKAGE_MAGICS = ("pip", "conda", "mamba", "micromamba", "uv")


class _NotComputedError(Error):
    """A cell has used a value that only a real session or shell has."""


class _Compiler(CachingCompiler):  # type: ignore[misc]
    def get_code_name(self, raw_code: str, transformed_code: str, number: int) -> str:
        # Magics such as %time compile code too, and must not replace the source of their cell.
        name = f"cell {_recording.current_cell.number}"
        is_first = getattr(self, "_named", None) != name
        self._named = name
        return name if is_first else str(super().get_code_name(raw_code, transformed_code, number))


class _Magic(SqlMagic):
    def _show(self, result: Result, options: Options) -> None:
        pass

    def _store(self, result: Result, options: Options) -> None:
        self._shell.user_ns[options.into] = Unavailable(f"the result of the query in cell {self._shell.cell.number}", self._shell.refuse)


class _Shell(InteractiveShell):  # type: ignore[misc]
    sql_magic = _Magic
    numbers_its_cells = True
    draft: Draft
    cell: Cell
    # The first value that a cell has used although it was not computed. The cell may have caught the exception.
    missing: str | None = None

    def refuse(self, what: str) -> NoReturn:
        self.missing = self.missing or what
        raise _NotComputedError(what)

    def system(self, cmd: str) -> None:
        self.draft.skip(self.cell.number, None, cmd, _SHELL_REASON)

    def getoutput(self, cmd: str, *_: object, **__: object) -> Unavailable:
        self.system(cmd)
        return Unavailable(f"the output of the shell command in cell {self.cell.number}", self.refuse)

    def enable_gui(self, gui: str | None = None) -> None:
        pass

    def showtraceback(self, *_: object, **__: object) -> None:
        # %run and %%capture show an exception instead of raising it.
        self.shown_error = self.shown_error or sys.exc_info()[1]

    shown_error: BaseException | None = None

    def skip_commands(self) -> None:
        def skip_script(line: str, cell: str) -> None:
            self.system(cell)

        def skip_install(line: str) -> None:
            self.draft.skip(self.cell.number, None, line, "list the packages that functions need in 'python.requirements'")

        for name in ["script", "sx", "system", "!", "bash", "sh", "perl", "ruby", "python", "python2", "python3", "pypy"]:
            self.register_magic_function(skip_script, "cell", name)
        for name in _PACKAGE_MAGICS:
            self.register_magic_function(skip_install, "line", name)
        self.register_magic_function(lambda line: None, "line", "matplotlib")


def execute(cells: list[Cell], directory: Path, draft: Draft) -> dict[str, Any]:
    """Changes the working directory and the module search path, as a kernel in `directory` has them."""
    recordings: list[Recording] = []
    with tempfile.TemporaryDirectory() as profile, contextlib.ExitStack() as stack:
        shell = _start_shell(profile, draft)

        def connect(recording: Recording) -> session.Session:
            recordings.append(recording)
            return RecordingSession(recording, shell.refuse)

        os.chdir(directory)
        sys.path.insert(0, str(directory))
        # `weir studio` and the command set this, but the notebook must give the same application everywhere.
        os.environ.pop(notebook.ADDRESS_VARIABLE, None)
        session.substitute = connect
        try:
            for cell in cells:
                _run(shell, cell, recordings)
        finally:
            session.substitute = None
        opened: list[session.Session] = []

        def inline(text: str, parameters: Any) -> str:
            if parameters is None:
                return text
            if not opened:
                opened.append(stack.enter_context(session.connect()))
            return opened[0]._inline(text, parameters)

        return recorded.convert(_writing(recordings), inline, directory, draft)


def _start_shell(profile: str, draft: Draft) -> _Shell:
    os.environ["MPLBACKEND"] = "agg"
    config = Config({"HistoryManager": {"enabled": False}, "InteractiveShell": {"ast_node_interactivity": "none"}})
    shell: _Shell = _Shell.instance(config=config, ipython_dir=profile, compiler_class=_Compiler)
    shell.draft = draft
    shell.skip_commands()
    shell.extension_manager.load_extension("weir")
    return shell


def _run(shell: _Shell, cell: Cell, recordings: list[Recording]) -> None:
    if cell.kind == "markdown" or not cell.source.strip():
        return
    if reason := cell.reason_to_skip:
        shell.draft.skip(cell.number, None, cell.source, reason)
        return
    shell.cell, _recording.current_cell = cell, _recording.CellRun(cell.number)
    result = shell.run_cell(cell.source, cell_id=str(cell.number))
    if shell.missing and _has_statements(recordings):
        advice = "the application needs the cell's SQL, so remove only that use, such as `.job.wait()`"
        raise DeployError(f"cell {cell.number} uses {shell.missing}, which --execute does not compute; {advice}")
    if shell.missing:
        raise DeployError(f"cell {cell.number} uses {shell.missing}, which --execute does not compute; tag the cell '{SKIP_TAG}', or use a constant")
    error = result.error_before_exec or result.error_in_exec or shell.shown_error
    if isinstance(error, DeployError):
        raise error
    if error is not None:
        raise DeployError(f"cell {cell.number} failed; fix it, or tag it '{SKIP_TAG}':\n{_explained(error)}")


def _has_statements(recordings: list[Recording]) -> bool:
    """Whether the running cell has added to the application."""
    entries = (entry for recording in recordings for entry in recording.entries if entry.cell is _recording.current_cell)
    return any(not it.reason_to_skip for entry in entries for it in sql_text.split(entry.text, entry.cell.number, entry.line))


def _explained(error: BaseException) -> str:
    if isinstance(error, CellError):
        return str(error)
    frames = traceback.extract_tb(error.__traceback__)
    own = [frame for frame in frames if "IPython" not in Path(frame.filename).parts]
    return "".join([*traceback.format_list(own), *traceback.format_exception_only(error)]).rstrip()


def _writing(recordings: list[Recording]) -> Recording:
    """The recording of the one session that has INSERT statements."""
    found: list[tuple[Recording, int]] = []
    for recording in recordings:
        statements = (it for entry in recording.entries for it in sql_text.split(entry.text, entry.cell.number, entry.line))
        if (first := next((it for it in statements if it.writes), None)) or recording.overflowed:
            found.append((recording, first.cell if first else 0))
    if len(found) > 1:
        reason = f"the INSERT statements in cells {found[0][1]} and {found[1][1]} run in different sessions, but an application has one"
        raise DeployError(f"{reason}; use the same session, or deploy two notebooks")
    return found[0][0] if found else recordings[-1] if recordings else Recording({}, {})
