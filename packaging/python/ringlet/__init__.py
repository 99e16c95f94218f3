"""Apache Cassandra's data model in SQLite, and test clusters.

>>> import ringlet
>>> connection = ringlet.connect("app.db")   # a SQLite connection with Ringlet's tables and functions
>>> ringlet.load(connection)                 # load Ringlet into an existing connection
>>> with ringlet.Cluster(3) as cluster:      # three nodes on loopback that speak Cassandra's protocol
...     cluster.contact_points, cluster.port
"""

from ringlet.cluster import Cluster, Node
from ringlet.errors import ClusterError, ExtensionError, RingletError
from ringlet.files import EXTENSION, PROGRAM
from ringlet.sqlite import connect, dbapi, load

__all__ = [
    "EXTENSION",
    "PROGRAM",
    "Cluster",
    "ClusterError",
    "ExtensionError",
    "Node",
    "RingletError",
    "__version__",
    "connect",
    "dbapi",
    "load",
]


def __getattr__(name: str) -> str:
    if name != "__version__":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from importlib.metadata import version  # imported lazily: it would double this package's import time

    return version("ringlet")
