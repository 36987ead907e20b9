"""The calls that only Linux has. Elsewhere they do nothing."""

import contextlib
import ctypes
import os
import signal
import sys
from collections.abc import Callable
from pathlib import Path

_PR_SET_PDEATHSIG = 1


def parent_death_signal(sent: signal.Signals) -> Callable[[], object]:
    """A function after which the calling process gets the signal when its parent ends. It is safe to call between fork and exec."""
    if sys.platform != "linux":
        return lambda: None
    prctl = ctypes.CDLL(None).prctl
    return lambda: prctl(_PR_SET_PDEATHSIG, int(sent))


def prefer_as_oom_victim() -> None:
    with contextlib.suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text("1000")


def initial_environment() -> set[str] | None:
    """The entries NAME=VALUE with which this process started."""
    try:
        return set(map(os.fsdecode, Path("/proc/self/environ").read_bytes().split(b"\0")))
    except OSError:
        return None
