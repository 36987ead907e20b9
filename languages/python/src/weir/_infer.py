"""Schema inference."""

import os
import subprocess
from collections.abc import Mapping

from ._binary import binary_path
from ._target import Setting, StrPath, failure_of, flags
from .errors import Error


def infer(source: StrPath, name: str | None = None, *, options: Mapping[str, Setting] | None = None, sample_mib: int | None = None) -> str:
    """A CREATE TABLE statement for a path, `s3://BUCKET/PATH`, `kafka://HOST:PORT/TOPIC` or `kinesis://STREAM`.

    The source is sampled from this machine. `options` are table options, which take precedence over inferred ones.
    """
    arguments = flags(name=name, option=options, sample_mib=sample_mib, json_errors=True)
    line = [os.fspath(binary_path()), "infer", *arguments, "--", os.fspath(source)]
    done = subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if done.returncode != 0:
        raise failure_of(done.stderr.decode(errors="replace")) or Error(f"`weir infer` exited with code {done.returncode}")
    return done.stdout.decode()
