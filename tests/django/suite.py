"""Runs Django's test program on a replicated database and on a SQLite file, and fails if any outcome differs."""

import json
import os
import subprocess
import sys
from collections import Counter

import ringlet

program, directory, *labels = sys.argv[1:]


def start(name, location):
    variables = {"RINGLET_DJANGO_NAME": location, "RINGLET_DJANGO_RESULTS": f"{directory}/{name}.json"}
    return subprocess.Popen([sys.executable, program, "--settings=ringlet_settings", "--parallel=1", "--noinput", *labels],
                            env={**os.environ, **variables})


def read_outcomes(name):
    with open(f"{directory}/{name}.json") as file:
        outcomes = json.load(file)
    print(f"{name}: {dict(Counter(outcomes.values()))}")
    return outcomes


with ringlet.Cluster(3) as cluster:
    for process in start("file", directory), start("replicated", cluster.url):
        process.wait()

expected, found = read_outcomes("file"), read_outcomes("replicated")
different = sorted(test for test in {*expected, *found} if expected.get(test) != found.get(test))
for test in different:
    print(f"{test}: {expected.get(test)} on a file, but {found.get(test)} on a replicated database")
sys.exit(bool(different) or "passed" not in found.values())
