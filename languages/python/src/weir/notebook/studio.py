"""The Python side of `weir studio`: finds or starts the service, then runs JupyterLab in this process."""

from __future__ import annotations

import argparse
import contextlib
import importlib
import importlib.util
import json
import os
import re
import secrets
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

from .._binary import binary_path
from .._platform import parent_death_signal
from .._target import flags
from ..errors import ConnectError, Error
from ..session import connect
from . import ADDRESS_VARIABLE, CONF_VARIABLE

_EXTRA = ("jupyterlab", "ipykernel", "ipywidgets", "bqplot", "pandas")
# Kernels run in the directories of their notebooks, so these paths must be absolute.
_PATH_KEYS = ("tls.ca", "tls.certificate", "tls.key", "auth.token_file")
_START_TIMEOUT = 120.0
_STOP_TIMEOUT = 30.0


def main(arguments: Sequence[str]) -> None:
    """`cli/src/develop/studio.rs` documents and passes the arguments."""
    parser = argparse.ArgumentParser(prog="weir studio")
    parser.add_argument("--jobmanager", required=True)
    parser.add_argument("--start-if-absent", action="store_true")
    parser.add_argument("--path", type=Path, default=Path())
    parser.add_argument("--data-dir")
    parser.add_argument("--port", type=int)
    parser.add_argument("--no-browser", action="store_true")
    parser.add_argument("--conf", action="append", default=[])
    parser.add_argument("--log")
    try:
        _run(parser.parse_args(arguments))
    except Error as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)


def _run(args: argparse.Namespace) -> None:
    if missing := [name for name in _EXTRA if importlib.util.find_spec(name) is None]:
        raise Error(
            f"`weir studio` needs the notebook extra, but {sys.executable} has no {', '.join(missing)}; install it with `pip install 'PATH/TO/WHEEL[notebook]'`"
        )
    if not args.path.exists():
        raise Error(f"{args.path} does not exist; pass a directory or a notebook")
    conf = {key.strip(): value.strip() for key, _, value in (item.partition("=") for item in args.conf)}
    conf.update({key: os.path.abspath(conf[key]) for key in _PATH_KEYS if key in conf})
    if os.environ.get("WEIR_TOKEN_FILE"):
        os.environ["WEIR_TOKEN_FILE"] = os.path.abspath(os.environ["WEIR_TOKEN_FILE"])
    with contextlib.ExitStack() as stack:
        address = args.jobmanager
        if args.start_if_absent and not _is_listening(address):
            address = stack.enter_context(_local_service(flags(data_dir=args.data_dir, conf=conf, log=args.log or "warn")))
            print(f"Started a Weir service at {address}. It stops with JupyterLab.", flush=True)
        elif args.data_dir:
            raise Error(f"--data-dir applies only to a service that `weir studio` starts, but the notebooks would use the one at {address}")
        # A wrong address or token is reported here, not in the first cell.
        with connect(address, conf=conf) as session:
            session.jobs.list()
        print(f"Notebooks use the Weir service at {address}.", flush=True)
        os.environ.update({ADDRESS_VARIABLE: address, CONF_VARIABLE: json.dumps(conf)})
        _run_jupyterlab(args)


def _is_listening(address: str) -> bool:
    host, _, port = address.rpartition(":")
    if int(port) == 0:
        return False
    try:
        socket.create_connection((host.strip("[]"), int(port)), timeout=5).close()
    except OSError:
        return False
    return True


@contextlib.contextmanager
def _local_service(options: Sequence[str]) -> Iterator[str]:
    """Runs `weir serve` and yields its address."""
    process = subprocess.Popen(
        [binary_path(), "serve", "--http=127.0.0.1:0", *options],
        env={"WEIR_PYTHON__EXECUTABLE": sys.executable, **os.environ},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        text=True,
        # JupyterLab asks for confirmation after Ctrl-C, so the service must not receive it.
        start_new_session=True,
        # The service also stops if this process is killed.
        preexec_fn=parent_death_signal(signal.SIGTERM),
    )
    try:
        yield _announced_address(process)
    finally:
        process.terminate()
        try:
            process.wait(_STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def _announced_address(process: subprocess.Popen[str]) -> str:
    assert process.stdout is not None
    watchdog = threading.Timer(_START_TIMEOUT, process.kill)
    watchdog.start()
    try:
        for line in process.stdout:
            if found := re.match(r"\s*gRPC:\s+(\S+)", line):
                threading.Thread(target=process.stdout.read, name="weir-serve-output", daemon=True).start()
                return found[1]
    finally:
        watchdog.cancel()
    raise ConnectError("the local service did not start; to use a running one, pass --jobmanager HOST:PORT")


def _run_jupyterlab(args: argparse.Namespace) -> None:
    # Arguments take precedence over Jupyter's configuration files. They are parsed in this process, so no process list shows the token.
    options = {
        "ServerApp.ip": "127.0.0.1",
        "IdentityProvider.token": os.environ.get("JUPYTER_TOKEN") or secrets.token_hex(24),
        "ServerApp.allow_root": True,
        "ServerApp.open_browser": not args.no_browser,
        "LabApp.open_browser": not args.no_browser,
        # JupyterLab would otherwise contact the internet for news, updates and extensions.
        "LabApp.news_url": None,
        "LabApp.check_for_updates_class": "jupyterlab.NeverCheckForUpdate",
        "LabApp.extension_manager": "readonly",
    }
    if args.port is not None:
        options.update({"ServerApp.port": args.port, "ServerApp.port_retries": 0})
    arguments = [f"--{key}={value}" for key, value in options.items()]
    server = importlib.import_module("jupyterlab.labapp").LabApp.initialize_server([*arguments, os.fspath(args.path.absolute())])
    # Jupyter prints a token in its URL only if the user cannot know it.
    server.identity_provider.token_generated = not os.environ.get("JUPYTER_TOKEN")
    server.start()
