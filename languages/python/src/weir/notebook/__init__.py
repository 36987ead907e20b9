"""`%%sql` cells for Jupyter. Load them with `%load_ext weir`."""

from __future__ import annotations

import json
import os
from typing import Any

from ..errors import ArgumentError
from ..session import Session, connect

__all__ = ["current_session", "load_ipython_extension", "use_session"]

ADDRESS_VARIABLE = "WEIR_JOBMANAGER_ADDRESS"
# The `--conf` flags of `weir studio`, as a JSON object.
CONF_VARIABLE = "WEIR_STUDIO_CONF"

_session: Session | None = None


def current_session() -> Session:
    """The session of `%%sql` cells. It is opened on first use, on the service that WEIR_JOBMANAGER_ADDRESS names or else embedded."""
    global _session
    if _session is None:
        _session = connect(os.environ.get(ADDRESS_VARIABLE) or None, conf=json.loads(os.environ.get(CONF_VARIABLE, "{}")))
    return _session


def use_session(session: Session) -> None:
    """Makes later `%%sql` cells run in `session`."""
    global _session
    if not hasattr(session, "script"):
        raise ArgumentError(f"expected a session from weir.connect(), not {type(session).__name__}")
    _session = session


def load_ipython_extension(shell: Any) -> None:
    """Called by `%load_ext weir`."""
    from .magic import SqlMagic

    # The shell of `weir app deploy --execute` brings a class that shows nothing.
    getattr(shell, "sql_magic", SqlMagic)(shell, current_session).install()
