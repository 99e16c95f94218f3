"""The fixture `engine` runs a test on an embedded store and on three nodes."""
import itertools

import pytest
import ringlet
from sqlalchemy import create_engine

KEYSPACES = itertools.count()


@pytest.fixture(scope="session")
def cluster():
    timeouts = {name + "_timeout": "60s" for name in ("read_request", "range_request", "write_request", "request")}
    with ringlet.Cluster(3, options=timeouts) as nodes:
        yield nodes


def create_keyspace(cluster):
    """Returns the URL of a new keyspace."""
    name = f"shop{next(KEYSPACES)}"
    cluster.execute(f"CREATE KEYSPACE {name} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 3}}")
    first, *others = cluster.url.removeprefix("http://").split(",")
    return f"ringlet://{first}/{name}?" + "&".join("host=" + host for host in others)


@pytest.fixture(params=["embedded", "cluster"])
def engine(request, tmp_path):
    is_embedded = request.param == "embedded"
    url = f"ringlet:///{tmp_path}/app.db" if is_embedded else create_keyspace(request.getfixturevalue("cluster"))
    engine = create_engine(url, connect_args={"timeout": 300})
    yield engine
    engine.dispose()


def run(engine, *statements):
    """Runs SQL in one transaction, and returns the rows of the last statement."""
    with engine.begin() as connection:
        for statement in statements:
            result = connection.exec_driver_sql(statement) if isinstance(statement, str) else connection.execute(statement)
            rows = result.all() if result.returns_rows else None
    return rows


def is_stored(engine, table):
    """Returns true if a new connection finds the table in the store."""
    engine.dispose()
    return bool(run(engine, f"SELECT 1 FROM ringlet_columns('{table}')"))
