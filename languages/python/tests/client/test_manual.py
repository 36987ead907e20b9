"""Runs the Python examples of the manual. A `text` block that follows one is its output."""

import re
import subprocess
import sys

import pytest
from support import REPOSITORY

EXAMPLE = re.compile(r"^```python\n(.*?)^```\n(?:\nOutput:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)


@pytest.mark.long_variations
@pytest.mark.parametrize("page", ["docs/python/client.md", "README.md", "docs/python/README.md"])
def test_the_examples_print_their_output(page, tmp_path):
    examples = EXAMPLE.findall((REPOSITORY / page).read_text())
    program, expected = ("".join(parts) for parts in zip(*examples, strict=True))
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert (done.returncode, done.stdout) == (0, expected), done.stderr


def test_importing_the_package_loads_no_large_library():
    program = "import sys, weir; print(*{'pyarrow', 'pandas', 'polars', 'IPython'} & set(sys.modules))"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "\n"
