"""The `%%sql` cell magic."""

from __future__ import annotations

import contextlib
import re
import warnings
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from IPython.display import display

from .. import _recording, functions
from .._frames import quoted
from .._started_jobs import StartedJobs
from ..errors import Error, WeirWarning
from ..jobs import Job
from ..result import Result
from ..session import Session
from . import script, table
from .options import Options, UsageError, parse
from .rows import SortKey, to_rows

if TYPE_CHECKING:
    from .live import Panel, View

# IPython keeps earlier results, which may be outdated functions, in `_`, `__` and `_7`.
_OUTPUT_HISTORY = re.compile(r"_+|_\d+")


class CellError(Exception):
    """Fails a cell with a message instead of a traceback."""

    def _render_traceback_(self) -> list[str]:
        return str(self).split("\n")


class SqlMagic:
    """Runs `%%sql` cells, and owns the jobs that their outputs show."""

    def __init__(self, shell: Any, session: Callable[[], Session]) -> None:
        self._shell = shell
        self._session = session
        self._cell = ""
        self._panels: dict[str, list[Panel]] = {}
        # TABLE or VIEW, by the name of each temporary one that a cell has created.
        self._temporary: dict[str, str] = {}
        # Cells whose jobs from an earlier kernel have yet to be cancelled.
        self._replaced_cells: set[str] = set()
        self._own_jobs: set[str] = set()

    def install(self) -> None:
        self._shell.register_magic_function(self.sql, "cell", "sql")
        self._shell.events.register("pre_run_cell", self._before_cell)

    def sql(self, line: str, cell: str) -> None:
        """Runs SQL statements in Weir. `:name` binds a Python variable, and `@weir.udf` functions are callable by name.

        --chart line|bar   Show a chart instead of a table.
        --x COLUMN         The chart's x axis. Default: the first column.
        --y COLUMN,...     The chart's values. Default: the other numeric columns.
        --series COLUMN    Draw one line or bar color for each value of this column.
        --max-rows N       Keep and show at most this many rows. Default: 1000.
        --limit N          Wait for this many rows, then cancel the query.
        --timeout SECONDS  Wait this long, then cancel the query.
        --into VARIABLE    Store the last result as a pandas DataFrame instead of showing it.
        """
        try:
            # With the `%%sql` line counted, errors have the line numbers of the editor.
            self._run(parse(line), "\n" + cell)
        except (Error, functions.FunctionError) as error:
            raise CellError(f"{type(error).__name__}: {error}") from None

    # IPython would otherwise expand `$name` and `{name}` in the options.
    sql._ipython_magic_no_var_expand = True  # type: ignore[attr-defined]

    def _before_cell(self, info: Any) -> None:
        """Stops the jobs of the cell's previous run, and those of deleted cells."""
        self._cell = _recording.cell_key(info)
        for cell in (self._cell, *_recording.deleted_cells(self._shell)):
            self._replaced_cells.add(cell)
            for panel in self._panels.pop(cell, []):
                panel.close()

    def _outlives_kernel(self, session: Session) -> bool:
        return hasattr(self._shell, "kernel") and not session.embedded

    def _cancel_earlier_jobs(self, session: Session) -> None:
        """An error fails the cell, which would otherwise start a second writer."""
        started = StartedJobs(session.address)
        earlier = {job for cell in self._replaced_cells for job in started.ids(cell)}
        for status in session.jobs.list() if earlier else []:
            if status.job_id in earlier and not status.ended:
                Job(session, status.job_id).cancel()
                if status.job_id not in self._own_jobs:
                    print(f"Cancelled job {status.job_id}, which was started before the kernel restarted.")
        for job in earlier:
            started.remove(job)
        self._replaced_cells.clear()

    def _remember(self, session: Session, job: Job) -> None:
        """Also names the jobs of other kernels that write to the same tables."""
        started = StartedJobs(session.address)
        self._own_jobs.add(job.id)
        try:
            started.add(job.id, self._cell)
        except OSError as error:
            _warn(f"after a restart of the kernel, this cell cannot replace its job: {error}")
        remembered = set(started.ids())
        own = self._own_jobs.union(*(entry.jobs for entry in session._recording.entries))
        # A job is named after its sinks.
        names = {status.job_id: status.name for status in session.jobs.list() if not status.ended}
        for ended in remembered - names.keys():
            started.remove(ended)
        for other in sorted(names.keys() - own):
            if names[other] == names.get(job.id):
                # Any other may be from before the notebook was renamed, or from someone who uses the same table names.
                session._earlier_writers.update({other} & remembered)
                _warn(f"job {other} also writes to a table of this name; if an earlier kernel has started it, run `weir job cancel {other}`")

    def _run(self, options: Options, text: str) -> None:
        session = self._session()
        if self._outlives_kernel(session):
            self._cancel_earlier_jobs(session)
        self._register_functions(session, text)
        parts = list(script.parts(text))
        if options.into and not parts:
            raise UsageError("--into needs a query")
        for number, part in enumerate(parts, 1):
            with self._keeping_jobs(session):
                results = self._execute(session, part)
            stored = results.pop() if options.into and number == len(parts) and results[-1].kind in ("query", "rows") else None
            for result in results:
                self._show(result, options)
            if stored is not None:
                self._store(stored, options)
            elif options.into and number == len(parts):
                raise UsageError("the statements have run, but --into needs a query as the last one")

    @contextlib.contextmanager
    def _keeping_jobs(self, session: Session) -> Iterator[None]:
        """After an error or an interrupt, the cell still owns the jobs that it has started, so that its next run replaces them."""
        known = len(session._recording.entries)
        try:
            yield
        except BaseException:
            for job in [Job(session, job) for entry in session._recording.entries[known:] for job in entry.jobs]:
                with contextlib.suppress(Error):
                    if job.status().state == "FINISHED":
                        continue
                self._show_running(job)
                if self._outlives_kernel(session):
                    # The job is remembered before the service is asked, and the first error is the one to report.
                    with contextlib.suppress(Error):
                        self._remember(session, job)
            raise

    def _execute(self, session: Session, text: str) -> list[Result]:
        names = script.parameter_names(text)
        # The session reports a missing variable with its position.
        values = {name: self._shell.user_ns[name] for name in names if name in self._shell.user_ns}
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always", WeirWarning)
            self._drop_redefined(session, text)
            results = session.script(text, values if names else None)
        for warning in caught:
            _warn(str(warning.message))
        for result in results:
            if self._outlives_kernel(session) and result.job is not None and not result.bounded:
                self._remember(session, result.job)
        return results

    def _drop_redefined(self, session: Session, text: str) -> None:
        """Lets a cell create its temporary table or view again."""
        if definition := script.temporary_definition(text):
            kind, name = definition
            if name in self._temporary:
                session.sql(f"DROP TEMPORARY {self._temporary[name]} IF EXISTS {name}")
            self._temporary[name] = kind

    def _register_functions(self, session: Session, text: str) -> None:
        """Registers all of them every time, because views can call them and the variables that they use can change."""
        found = {}
        for variable, value in list(self._shell.user_ns.items()):
            if not _OUTPUT_HISTORY.fullmatch(variable) and functions.is_function(value):
                name = functions.as_function(value).name
                name = name if name.isidentifier() else variable
                if name == variable or name not in found:
                    found[name] = value
        for name in session._notebook_functions - {name.lower() for name in found}:
            session.sql(f"DROP TEMPORARY SYSTEM FUNCTION IF EXISTS {quoted(name)}")
            session._notebook_functions.discard(name)
        for name, function in found.items():
            try:
                session.register_function(function, name)
                session._notebook_functions.add(name.lower())
            except (Error, functions.FunctionError) as error:
                if name.lower() in script.words(text):
                    raise
                _warn(f"cannot register the function {name}: {error}")

    def _store(self, result: Result, options: Options) -> None:
        assert options.into is not None
        if _is_live(result, options):
            raise UsageError("the query is unbounded, so --into needs --limit N or --timeout SECONDS")
        with _needing_extra():
            frame = self._shell.user_ns[options.into] = result.to_pandas(options.limit, options.timeout)
        print(f"Stored {table.count(len(frame))} in {options.into}.")

    def _show(self, result: Result, options: Options) -> None:
        if result.kind == "ok":
            print(result.message or "OK")
        elif result.job is not None:
            self._show_insert(result)
        elif _is_live(result, options):
            self._show_live(result, options)
        else:
            _show_final(result, options)

    def _show_insert(self, result: Result) -> None:
        assert result.job is not None
        if result.bounded:
            print(f"Job {result.job.id} has finished.")
        else:
            self._show_running(result.job)

    def _show_running(self, job: Job) -> None:
        if hasattr(self._shell, "kernel"):
            with contextlib.suppress(ImportError):
                from .live import InsertPanel

                return self._open(InsertPanel(job))
        print(f"Job {job.id} is running.")

    def _show_live(self, result: Result, options: Options) -> None:
        if not hasattr(self._shell, "kernel"):
            raise UsageError("live results need Jupyter; add --limit N or --timeout SECONDS")
        with _needing_extra():
            from .live import QueryPanel, Table

        names = result.schema.names
        # An updating row keeps its place if the table is sorted by the key.
        key = [(names.index(name), False, False) for name in result.key or names] if result.updating else []
        view = _chart(result, options) if options.chart else Table(names, _order(result) + key)
        self._open(QueryPanel(result, view, options.max_rows))

    def _open(self, panel: Panel) -> None:
        self._panels.setdefault(self._cell, []).append(panel)
        panel.start()
        _display_widget(panel.widget)


def _warn(message: str) -> None:
    # Standard error would look like a failure.
    text = f"Warning: {message}"
    display({"text/plain": text, "text/html": table.message_html(text)}, raw=True)


def _display_widget(widget: Any) -> None:
    # The default text is the widget's repr, which would save all of its data in the notebook.
    display({**widget._repr_mimebundle_(), "text/plain": "Run this cell in JupyterLab to see its output."}, raw=True)


def _is_live(result: Result, options: Options) -> bool:
    return not result.bounded and options.limit is None and options.timeout is None


def _order(result: Result) -> list[SortKey]:
    return [(result.schema.names.index(name), descending, nulls_first) for name, descending, nulls_first in result.order]


def _chart(result: Result, options: Options) -> View:
    with _needing_extra():
        from .charts import Chart

    return Chart(result.schema, options, _order(result))


def _show_final(result: Result, options: Options) -> None:
    chart = _chart(result, options) if options.chart and result.kind == "query" else None
    limit = options.limit
    if result.bounded or not result.updating:
        # One more row than is shown tells whether there are others.
        limit = options.max_rows + 1 if limit is None else min(limit, options.max_rows + 1)
    data = result.to_arrow(limit, options.timeout)
    rows = to_rows(data.slice(0, options.max_rows))
    caption = f"The first {table.count(len(rows))}; use --max-rows or --into for more" if len(data) > len(rows) else table.count(len(rows))
    if chart is not None:
        notes = chart.draw(rows)
        _display_widget(chart.widget)
        print(" · ".join([caption, *notes]))
    elif result.kind == "rows" and data.shape == (1, 1) and "\n" in (rows[0][0] or ""):
        # A plan or a CREATE statement, which a table would shorten.
        print(rows[0][0])
    else:
        display(table.output(data.schema.names, rows, caption), raw=True)


@contextlib.contextmanager
def _needing_extra() -> Iterator[None]:
    try:
        yield
    except ImportError as error:
        raise UsageError(f"{error}; install Weir's wheel with the notebook extra, as in `pip install 'PATH/TO/WHEEL[notebook]'`") from None
