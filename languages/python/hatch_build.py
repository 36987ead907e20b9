"""Adds the `weir` binary to the wheel as a script, which installers put on the environment's PATH."""

import os
import sysconfig
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class BinaryHook(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if version == "editable":
            return
        binary = os.environ.get("WEIR_BIN", "")
        if not os.path.isfile(binary):
            raise RuntimeError("WEIR_BIN must name the weir binary to include; `make package` builds it and the wheel")
        platform = sysconfig.get_platform().replace("-", "_").replace(".", "_")
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-{platform}"
        build_data["shared_scripts"] = {os.path.abspath(binary): "weir"}
