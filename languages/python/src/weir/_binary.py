"""Finds the `weir` binary."""

import functools
import os
import shutil
import sysconfig
from pathlib import Path

from .errors import cannot_start


def binary_path() -> Path:
    """The `weir` binary: the one that WEIR_BIN names, else the one installed with this package, else the first on PATH."""
    if chosen := os.environ.get("WEIR_BIN"):
        if not _is_executable(Path(chosen)):
            raise cannot_start(f"WEIR_BIN is {chosen!r}, which is not an executable file")
        return Path(chosen).absolute()
    found = _installed() or shutil.which("weir")
    if found is None:
        raise cannot_start("cannot find the weir binary; install the wheel that `make package` writes, or set WEIR_BIN")
    return Path(found).absolute()


def _is_executable(path: Path) -> bool:
    return path.is_file() and os.access(path, os.X_OK)


@functools.cache
def _installed() -> Path | None:
    site = Path(__file__).parent.parent
    for scheme in (sysconfig.get_paths(), sysconfig.get_paths("posix_user")):
        binary = Path(scheme["scripts"], "weir")
        if site in (Path(scheme["platlib"]), Path(scheme["purelib"])) and _is_executable(binary):
            return binary
    # The layouts of `pip install --target` and `--prefix`.
    candidates = (directory / "bin" / "weir" for directory in (site, *site.parents[2:3]))
    return next(filter(_is_executable, candidates), None)
