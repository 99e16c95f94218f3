"""The fixture `engine` runs a test on an embedded store and in a cluster, or else on the Apache Cassandra at $CASSANDRA
(HOST:PORT). There, each transaction has a new connection, which has not created the tables."""
import itertools
import os

import pytest
import ringlet
from sqlalchemy import NullPool, create_engine

CASSANDRA = os.environ.get("CASSANDRA")
KEYSPACES = itertools.count()
ROLES = {"authenticator": "PasswordAuthenticator", "authorizer": "CassandraAuthorizer"}


@pytest.fixture(scope="session")
def cluster():
    timeouts = {name + "_timeout": "60s" for name in ("read_request", "range_request", "write_request", "request")}
    with ringlet.Cluster(1, options=timeouts | ROLES) as nodes:
        yield nodes


def create_keyspace(cluster):
    """Returns the URL of a new keyspace."""
    name = f"shop{next(KEYSPACES)}"
    cluster.execute(f"CREATE KEYSPACE {name} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}}")
    return f"{cluster.url.replace('http', 'ringlet')}/{name}"


@pytest.fixture(params=["cassandra"] if CASSANDRA else ["embedded", "cluster"])
def make_url(request, tmp_path):
    """Returns a function that gives the URL of a new database."""
    if request.param == "embedded":
        return lambda: f"ringlet:///{tmp_path}/app{next(KEYSPACES)}.db"
    if request.param == "cassandra":
        return lambda: f"ringlet+cassandra://{CASSANDRA}/shop{os.getpid()}_{next(KEYSPACES)}?timeout=60000&durability=unchecked"
    return lambda: create_keyspace(request.getfixturevalue("cluster"))


@pytest.fixture
def engine(make_url):
    engine = create_engine(make_url(), **{"poolclass": NullPool} if CASSANDRA else {})
    yield engine
    engine.dispose()


def run(engine, *statements):
    """Runs SQL in one transaction, and returns the rows of the last statement."""
    with engine.begin() as connection:
        for statement in statements:
            result = connection.exec_driver_sql(statement) if isinstance(statement, str) else connection.execute(statement)
            rows = result.all() if result.returns_rows else None
    return rows


def is_partitioned(engine, table):
    """Returns true if a new connection finds a partitioned table of this name."""
    engine.dispose()
    return bool(run(engine, f"SELECT 1 FROM ringlet_columns('{table}')"))
