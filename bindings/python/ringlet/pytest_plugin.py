"""pytest fixtures, which are available as soon as the package is installed."""

import uuid
from collections.abc import Iterator

import pytest

from ringlet.cluster import Cluster


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("ringlet_nodes", "number of nodes in the ringlet_cluster fixture", default="3")


@pytest.fixture(scope="session")
def ringlet_cluster(pytestconfig: pytest.Config) -> Iterator[Cluster]:
    """A cluster for the whole run; with pytest-xdist, one for each worker. `ringlet_nodes = 1` in pytest's configuration
    changes its size."""
    with Cluster(int(pytestconfig.getini("ringlet_nodes"))) as cluster:
        yield cluster


@pytest.fixture
def ringlet_keyspace(ringlet_cluster: Cluster) -> Iterator[str]:
    """The name of a keyspace on `ringlet_cluster` that is new for each test, and dropped afterwards.

    Its replication factor is 1. With more replicas, a read at ONE (the drivers' default) may miss a preceding write at
    ONE, as in Apache Cassandra.
    """
    name = "test_" + uuid.uuid4().hex
    ringlet_cluster.execute(f"CREATE KEYSPACE {name} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}}")
    yield name
    ringlet_cluster.execute(f"DROP KEYSPACE {name}")
