"""Reads text files as editors and Windows tools save them."""

import codecs
from pathlib import Path

from . import DeployError


def read_text(path: Path) -> str:
    """UTF-8, or UTF-16 with a byte order mark."""
    try:
        content = path.read_bytes()
        return content.decode("utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig")
    except OSError as error:
        raise DeployError(f"cannot read {path}: {error.strerror}") from None
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise DeployError(f"{path}: line {line}: the text is not UTF-8; save the file as UTF-8") from None


def unix_lines(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")
