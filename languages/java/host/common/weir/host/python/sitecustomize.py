"""Python imports this module at start-up. It gives a PyFlink program the environment that it has on MSF.

/etc/flink/application_properties.json is redirected to the file beside this module, so that jobs on one machine have their own
properties and nothing writes to /etc.
"""

import builtins
import importlib.machinery
import importlib.util
import io
import os
import sys

_DIRECTORY = os.path.dirname(os.path.abspath(__file__))
_MSF_PATH = "/etc/flink/application_properties.json"
_ACTUAL_PATH = os.path.join(_DIRECTORY, "application_properties.json")


def _redirect(path):
    is_path = isinstance(path, (str, bytes, os.PathLike))
    return _ACTUAL_PATH if is_path and os.path.normpath(os.fsdecode(path)) == _MSF_PATH else path


class _Redirected:
    """Not a function, because some classes store these built-ins as attributes and expect them not to bind."""

    def __init__(self, module, name):
        self.__wrapped__ = getattr(module, name)
        self.__module__, self.__name__, self.__qualname__ = module.__name__, name, name

    def __call__(self, *arguments, **keywords):
        keywords = {name: _redirect(value) if name in ("file", "path") else value for name, value in keywords.items()}
        return self.__wrapped__(*map(_redirect, arguments[:1]), *arguments[1:], **keywords)

    def __reduce__(self):
        return self.__name__


def _install():
    builtins.open = io.open = _Redirected(io, "open")
    for name in ("access", "lstat", "open", "stat"):
        redirected = _Redirected(os, name)
        setattr(os, name, redirected)
        # shutil and others look the functions up in these sets.
        for capable in (os.supports_dir_fd, os.supports_effective_ids, os.supports_fd, os.supports_follow_symlinks):
            if redirected.__wrapped__ in capable:
                capable.add(redirected)


def _report(kind, error, trace):
    """Flink's driver knows only the exit status, so Weir takes the error message from this file."""
    import traceback

    with open(os.path.join(_DIRECTORY, "traceback.txt"), "w", encoding="utf-8", errors="replace") as file:
        file.write("".join(traceback.format_exception(kind, error, trace)))


def _is_own(connection):
    """Whether this user has opened the connection, by the rule of OwnUserSockets.java."""
    client, server = connection.getpeername(), connection.getsockname()
    ends = (f":{client[1]:04X}", f":{server[1]:04X}")
    rows = []
    for table in filter(os.path.exists, ("/proc/net/tcp", "/proc/net/tcp6")):
        with open(table, encoding="ascii") as lines:
            rows += [row for row in map(str.split, lines) if (row[1][-5:], row[2][-5:]) == ends]
    return client[0] == server[0] and {(row[7], row[9] != "0") for row in rows} == {(str(os.geteuid()), True)}


def _guard_callbacks():
    """Py4J's callback server calls methods of Python objects for whoever connects."""
    from py4j.java_gateway import CallbackConnection

    serve = CallbackConnection.run

    def run(self):
        if any(_is_own(self.socket) for _ in range(3)):
            serve(self)
        else:
            self.close()

    CallbackConnection.run = run


def _run_hidden_module():
    others = [entry for entry in sys.path if os.path.abspath(entry) != _DIRECTORY]
    spec = importlib.machinery.PathFinder.find_spec(__name__, others)
    if spec and spec.loader:
        spec.loader.exec_module(importlib.util.module_from_spec(spec))


_install()
_run_hidden_module()
# Only the program's own process: its children inherit the variable.
if "PYFLINK_GATEWAY_PORT" in os.environ and os.environ.setdefault("WEIR_PYFLINK_DRIVER", str(os.getpid())) == str(os.getpid()):
    sys.excepthook = _report
    _guard_callbacks()
    # With `execution.target` at `local`, PyFlink would otherwise open a port on which anyone can start a worker in this process.
    os.environ["_python_worker_execution_mode"] = "process"
