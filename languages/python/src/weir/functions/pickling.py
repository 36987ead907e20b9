"""cloudpickle with source lines, so that the traceback of a pickled function is readable on a worker."""

import contextlib
import io
import linecache
import sys
from collections.abc import Callable, Iterator
from pathlib import PurePath
from types import CodeType, FunctionType
from typing import Any

import cloudpickle


class _Pickler(cloudpickle.CloudPickler):  # type: ignore[misc]
    def reducer_override(self, obj: Any) -> Any:
        if isinstance(obj, FunctionType):
            with _readable_annotations(obj):
                return super().reducer_override(obj)
        if not isinstance(obj, CodeType):
            return super().reducer_override(obj)
        numbers = sorted({number for _, _, number in obj.co_lines() if number})
        lines = {number: linecache.getline(obj.co_filename, number) for number in numbers}
        # Without the directory, the same code gives the same pickle on every machine.
        return _restore_code, (*self.dispatch_table[CodeType](obj), PurePath(obj.co_filename).name, lines)


@contextlib.contextmanager
def _readable_annotations(function: FunctionType) -> Iterator[None]:
    """cloudpickle evaluates annotations, but since Python 3.14 they may name what only a type checker imports. Those travel as text."""
    with contextlib.ExitStack() as restore:
        if sys.version_info >= (3, 14):
            from annotationlib import Format, get_annotations

            try:
                get_annotations(function)
            except (NameError, AttributeError, TypeError):
                restore.callback(setattr, function, "__annotate__", function.__annotate__)
                function.__annotations__ = get_annotations(function, format=Format.STRING)
        yield


def dumps(value: Any) -> bytes:
    output = io.BytesIO()
    _Pickler(output).dump(value)
    return output.getvalue()


def _restore_code(build: Callable[..., CodeType], arguments: tuple[Any, ...], file: str, lines: dict[int, str]) -> CodeType:
    """Stored pickles refer to this function by name."""
    entry: Any = linecache.cache.get(file, ())
    known: list[str] = entry[2] if len(entry) == 4 else []
    known.extend(["\n"] * (max(lines, default=0) - len(known)))
    for number, line in lines.items():
        known[number - 1] = line or known[number - 1]
    # An entry without a modification time is never compared with a file.
    linecache.cache[file] = (0, None, known, file)
    return build(*arguments).replace(co_filename=file)
