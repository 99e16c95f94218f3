"""Starts Django's test program for `run`, and compares its results with those on SQLite."""

import json
import os
import subprocess
import sys
from contextlib import nullcontext

import ringlet

program, directory, in_cluster, compares, *labels = sys.argv[1:]


def run(name):
    """Returns the exit status and the outcome of each test. The name is as in ringlet_settings.py."""
    results = os.path.join(directory, "results.json")
    status = subprocess.call([sys.executable, program, "--settings=ringlet_settings", "--parallel=1", "--noinput", *labels],
                             env={**os.environ, "RINGLET_DJANGO_NAME": name, "RINGLET_DJANGO_RESULTS": results})
    with open(results) as file:
        return status, json.load(file)


with ringlet.Cluster(3) if in_cluster else nullcontext() as cluster:
    status, outcomes = run(cluster.url if cluster else "")

if compares:
    expected = [test for test, outcome in run("sqlite")[1].items() if outcome == "passed"]
    missed = [test for test in expected if outcomes.get(test) != "passed"]
    print(*missed, sep="\n")
    print(f"{len(expected) - len(missed)} of {len(expected)} pass ({1 - len(missed) / len(expected):.1%})")
sys.exit(status)
