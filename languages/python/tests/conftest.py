"""Fixtures. The tests run the binary that WEIR_BIN names."""

import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from support import REPOSITORY, Service

import weir


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shard", default="1/1", metavar="I/N", help="run every Nth test, starting with the Ith")


def pytest_itemcollected(item: pytest.Function) -> None:
    if item.get_closest_marker("long_variations") and any(item.callspec.indices.values()):
        item.add_marker(pytest.mark.long)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    index, count = map(int, config.getoption("--shard").split("/"))
    items[:] = items[index - 1 :: count]


def pytest_configure() -> None:
    if "WEIR_BIN" not in os.environ:
        raise pytest.UsageError("set WEIR_BIN to the weir binary, or run `make test`")
    for name in ("WEIR_CONFIG", "WEIR_JOBMANAGER_ADDRESS", "WEIR_TOKEN", "WEIR_TOKEN_FILE"):
        os.environ.pop(name, None)
    # Child processes find this interpreter and the package's source, as in an activated environment.
    os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    os.environ["PYTHONPATH"] = str(REPOSITORY / "languages" / "python" / "src")
    os.environ.update(AWS_ACCESS_KEY_ID="test", AWS_SECRET_ACCESS_KEY="test", AWS_EC2_METADATA_SERVICE_ENDPOINT="http://127.0.0.1:1")


@pytest.fixture
def session() -> Iterator[weir.Session]:
    """A new session on an embedded cluster."""
    with weir.connect() as session:
        yield session


@pytest.fixture(scope="module")
def shared_session() -> Iterator[weir.Session]:
    """An embedded session for the tests of a module that do not disturb each other."""
    with weir.connect() as session:
        yield session


@pytest.fixture(scope="session")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    """A service that tests share. A test that kills processes or needs other settings starts its own `Service`."""
    with Service(tmp_path_factory.mktemp("service")) as service:
        yield service


@pytest.fixture
def remote(service: Service) -> Iterator[weir.Session]:
    """A new session on the shared service."""
    with weir.connect(service.address) as session:
        yield session
