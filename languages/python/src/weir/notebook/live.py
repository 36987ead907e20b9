"""Widgets that follow a running job from background threads, so that other cells can run."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Sequence
from typing import Any, Protocol

import ipywidgets

from ..errors import Error, WaitTimeoutError
from ..jobs import Job
from ..result import Result
from .rows import AppendedRows, Row, SortKey, UpdatedRows, sort
from .table import count, message_html, table_html

_REDRAW_INTERVAL = 0.5
_STATUS_INTERVAL = 5.0
_STOP_TIMEOUT = 15.0
# A kernel that has ended cannot correct its widgets, but the front end gives them this class, also those that it loads from a file.
_CONNECTION_STYLE = """<style>
.jupyter-widgets-disconnected.weir-connected, .jupyter-widgets-disconnected .weir-connected { display: none }
.jupyter-widgets-disconnected .weir-disconnected { display: block }
</style>"""


class View(Protocol):
    """A table or a chart."""

    widget: Any

    def draw(self, rows: Sequence[Row]) -> list[str]:
        """Takes the rows oldest first, and returns notes about what is left out."""

    def close(self) -> None: ...


class Table:
    """Shows the newest row first, unless the rows have an order."""

    def __init__(self, names: Sequence[str], order: Sequence[SortKey]) -> None:
        self._names = names
        self._order = order
        self.widget = ipywidgets.HTML(table_html(names, []), layout={"max_height": "300px", "overflow": "auto"})

    def draw(self, rows: Sequence[Row]) -> list[str]:
        self.widget.value = table_html(self._names, sort(rows[::-1], self._order))
        return []

    def close(self) -> None:
        self.widget.close()


class Panel:
    """A stop button and a status line above a job's output. Subclasses follow the job in `_follow`."""

    _disconnected = "Disconnected from the kernel"

    def __init__(self, job_id: str | None, *content: Any) -> None:
        self._job_id = job_id
        self._stopping = threading.Event()
        self._button = ipywidgets.Button(description="Stop", icon="stop", tooltip="Cancel the job", layout={"width": "80px", "flex": "none"})
        self._button.on_click(lambda _: self._stopping.set())
        self._button.add_class("weir-connected")
        self._status = ipywidgets.HTML()
        self._error = ipywidgets.HTML(layout={"display": "none"})
        self._bar = ipywidgets.HBox([self._button, self._status])
        self._thread = threading.Thread(target=self._run, name="weir-panel", daemon=True)
        self.widget = ipywidgets.VBox([self._bar, self._error, *content])
        self._show_status("Running")

    def start(self) -> None:
        self._thread.start()

    def close(self) -> None:
        """Cancels the job and releases the widgets."""
        self._stopping.set()
        self._thread.join(_STOP_TIMEOUT)
        for widget in (self.widget, self._bar, self._button, self._status, self._error):
            widget.close()

    def _follow(self) -> str:
        """Returns the final state when the job has ended. Cancels the job once `_stopping` is set."""
        raise NotImplementedError

    def _details(self) -> list[str]:
        return []

    def _run(self) -> None:
        try:
            state = self._follow()
        except Exception as error:
            # This thread has no cell in which the exception could appear.
            state = "Failed"
            self._show_error(str(error) if isinstance(error, Error) else repr(error))
        self._button.disabled = True
        self._status.value = self._status_html(state)

    def _show_error(self, message: str) -> None:
        self._error.value = message_html(message, is_error=True)
        self._error.layout.display = None

    def _show_status(self, state: str) -> None:
        """Shows the state of a job that has not ended, for as long as the kernel can update it."""
        connected = f'<div class="weir-connected">{self._status_html(state)}</div>'
        disconnected = f'<div class="weir-disconnected" hidden>{self._status_html(self._disconnected)}</div>'
        self._status.value = _CONNECTION_STYLE + connected + disconnected

    def _status_html(self, state: str) -> str:
        job = [f"job {self._job_id}"] if self._job_id else []
        return message_html(" · ".join([state, *self._details(), *job]))


class QueryPanel(Panel):
    """Runs a query and redraws its rows at a limited rate."""

    def __init__(self, result: Result, view: View, max_rows: int) -> None:
        key = [result.schema.names.index(name) for name in result.key]
        self._rows = UpdatedRows(max_rows, key) if result.updating else AppendedRows(max_rows)
        self._view = view
        self._notes = [count(0)]
        # Guards `_rows` and `_changed`.
        self._lock = threading.Lock()
        self._changed = False
        self._failure: Exception | None = None
        self._stream = result.changes()
        super().__init__(self._stream.job_id, view.widget)

    def close(self) -> None:
        super().close()
        self._view.close()

    def _details(self) -> list[str]:
        return self._notes

    def _follow(self) -> str:
        reader = threading.Thread(target=self._read, name="weir-reader", daemon=True)
        with self._stream:
            reader.start()
            pause = _REDRAW_INTERVAL
            while reader.is_alive() and not self._stopping.wait(pause):
                started = time.monotonic()
                self._redraw()
                pause = max(_REDRAW_INTERVAL, 4 * (time.monotonic() - started))
        reader.join(_STOP_TIMEOUT)
        self._redraw()
        if self._failure is not None:
            raise self._failure
        # A kernel that exits also closes the stream.
        return "Stopped" if self._stopping.is_set() or not threading.main_thread().is_alive() else "Finished"

    def _read(self) -> None:
        try:
            for batch in self._stream.batches():
                started = time.thread_time()
                with self._lock:
                    self._rows.apply(batch)
                    self._changed = True
                # Leaves half of the interpreter's time to other cells. Backpressure slows a faster job.
                self._stopping.wait(time.thread_time() - started)
        except Exception as error:
            self._failure = error

    def _redraw(self) -> None:
        with self._lock:
            if not self._changed:
                return
            rows, total, self._changed = self._rows.rows(), self._rows.total, False
        dropped = [f"showing the latest {len(rows):,}, {total - len(rows):,} dropped (see --max-rows)"] if total > len(rows) else []
        self._notes = [count(total), *dropped, *self._view.draw(rows)]
        self._show_status("Running")


class InsertPanel(Panel):
    """Follows the job of an unbounded INSERT."""

    _disconnected = "Disconnected from the kernel; the job may still be writing"

    def __init__(self, job: Job) -> None:
        self._job = job
        self._restarts = 0
        super().__init__(job.id)

    def _details(self) -> list[str]:
        return [f"{self._restarts} restart{'' if self._restarts == 1 else 's'}"] if self._restarts else []

    def _follow(self) -> str:
        next_status = 0.0
        while not self._stopping.is_set():
            with contextlib.suppress(WaitTimeoutError):
                self._job.wait(_REDRAW_INTERVAL * 2)
                return "Finished"
            if time.monotonic() >= next_status:
                self._show_restarts()
                next_status = time.monotonic() + _STATUS_INTERVAL
        self._job.cancel()
        return "Stopped"

    def _show_restarts(self) -> None:
        # `wait` reports a service that stays unreachable.
        with contextlib.suppress(Error):
            status = self._job.status()
            self._restarts = status.restarts
            if status.error:
                self._show_error(f"Last failure: {status.error}")
            self._show_status(status.state.capitalize())
