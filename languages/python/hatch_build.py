"""Adds the `weir` binary to the wheel as a script, which installers put on the environment's PATH."""

import os
import platform
import re
import subprocess
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# The parts of glibc, and the only other library that a manylinux wheel of a Rust binary needs (PEP 600).
SYSTEM_LIBRARIES = re.compile(r"ld-linux.*|lib(c|dl|gcc_s|m|pthread|resolv|rt|util)\.so\.\d+")


def platform_tag(binary: str) -> str:
    """A manylinux tag with the newest glibc version that the binary needs, unless it needs other libraries too."""
    command = ["readelf", "--wide", "--dynamic", "--version-info", binary]
    described = subprocess.run(command, check=True, capture_output=True, text=True, env={**os.environ, "LC_ALL": "C"}).stdout
    if not all(map(SYSTEM_LIBRARIES.fullmatch, re.findall(r"\(NEEDED\).*\[(.*)]", described))):
        return f"linux_{platform.machine()}"
    minor = max(map(int, re.findall(r"GLIBC_2\.(\d+)", described)))
    return f"manylinux_2_{minor}_{platform.machine()}"


class BinaryHook(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if version == "editable":
            return
        binary = os.environ.get("WEIR_BIN", "")
        if not os.path.isfile(binary):
            raise RuntimeError("WEIR_BIN must name the weir binary to include; `make package` builds it and the wheel")
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-{platform_tag(binary)}"
        build_data["shared_scripts"] = {os.path.abspath(binary): "weir"}
