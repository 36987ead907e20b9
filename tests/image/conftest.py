import pytest

from cluster import Cluster, create_network


@pytest.fixture(scope="session")
def network():
    create_network()


@pytest.fixture
def cluster(network, tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.start_s3()
        yield cluster
