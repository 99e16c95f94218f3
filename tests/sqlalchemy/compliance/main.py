"""Usage: main.py URL [ARGUMENT…]. Runs the suite, on three new nodes if the URL is "cluster"."""
import contextlib
import subprocess
import sys

import ringlet

url, *arguments = sys.argv[1:]
with ringlet.Cluster(3) if url == "cluster" else contextlib.nullcontext() as cluster:
    if cluster:
        for name in "suite", "test_schema":
            cluster.execute(f"CREATE KEYSPACE {name} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 3}}")
        url = cluster.url.split(",")[0].replace("http", "ringlet") + "/suite"
    sys.exit(subprocess.call([sys.executable, "-m", "pytest", "-q", "--dburi", url, *arguments]))
