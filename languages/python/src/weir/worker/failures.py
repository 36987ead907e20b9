"""The rows for which a function has raised or returned an invalid value, in a job with a dead-letter table (`engine/operators/src/python/failures.rs`)."""

from ..functions import FunctionError
from ..functions.errors import explain
from .columns import InvalidColumn, InvalidResult


class Raised:
    """Takes the place of a row's result."""

    def __init__(self, name: str, error: BaseException) -> None:
        # Viewers see the first line, so it must not quote data.
        if isinstance(error, InvalidResult):
            text = f"function {name!r} returned a value that does not fit its type\nfunction {name!r} returned {error}"
        else:
            text = f"function {name!r} raised {type(error).__name__}\nfunction {name!r} raised {explain(error)}"
        self.text = text.encode(errors="backslashreplace")


Failures = dict[int, Raised]
"""By the row's number in its batch."""


def is_about_row(error: BaseException) -> bool:
    return isinstance(error, Exception) and not isinstance(error, (FunctionError, InvalidColumn, ImportError, MemoryError))


def as_metadata(failures: Failures) -> dict[str, bytes]:
    return {str(row): raised.text for row, raised in failures.items()}
