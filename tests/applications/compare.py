"""Plays each scenario on a SQLite file, and then under `ringlet run` on three nodes. Start it through ./run.

A scenario passes if none of its steps fails, and each gives the same answer on both.
"""
import argparse
import contextlib
import json
import os
import random
import select
import shutil
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import ringlet

HERE = Path(__file__).resolve().parent
TIMEOUT_S = 900  # only a scenario that hangs takes this long


def is_readable(channel, seconds):
    return bool(select.select([channel], [], [], seconds)[0])


def time_step(channel):
    """Let a step run, and return its duration in seconds."""
    begin = time.monotonic()
    channel.send(b".")
    is_readable(channel, TIMEOUT_S)
    return time.monotonic() - begin


def disturb_step(channel, cluster, duration):
    """Let a step run, kill a node meanwhile, and then restart it. Return True if the step was still running at the kill."""
    node = random.choice(cluster.nodes())
    channel.send(b".")
    has_ended = is_readable(channel, random.uniform(0, duration / 2))
    os.kill(node.process_id, signal.SIGKILL)

    is_readable(channel, TIMEOUT_S)
    while any(each.process_id == node.process_id for each in cluster.nodes()):
        time.sleep(0.01)
    cluster.start(node.name)
    return not has_ended


def play(home, url, watch_step):
    """Run a scenario, on a file if `url` is None. Return the record of each step, and the results of `watch_step`."""
    work = home / ("cluster" if url else "sqlite")
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir()
    shutil.copy(HERE / f"scenarios/{home.name}.py", work / "scenario.py")  # its own name would hide the application
    shutil.copy(HERE / "kit.py", work)
    (work / "steps").touch()

    command = ["python", "scenario.py"]
    if url:
        subprocess.run([ringlet.PROGRAM, "db", "link", work / "app.db", url], stdout=subprocess.DEVNULL, check=True)
        command = [ringlet.PROGRAM, "run", *command]

    with socket.create_server(("127.0.0.1", 0)) as server, open(work / "log", "w") as log:
        env = dict(os.environ, PATH=f"{home}/venv/bin:{os.environ['PATH']}", PYTHONPATH=str(work), PYTHONHASHSEED="0",
                   TRIAL_PORT=str(server.getsockname()[1]), no_proxy="*")
        env.pop("PYTHONDONTWRITEBYTECODE", None)
        child = subprocess.Popen(command, cwd=work, env=env, start_new_session=True, stdout=log, stderr=log)
        results, deadline = [], time.monotonic() + TIMEOUT_S
        try:
            while child.poll() is None and time.monotonic() < deadline:
                if is_readable(server, 0.1):
                    with server.accept()[0] as channel:
                        results.append(watch_step(channel))
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)

    steps = {each.pop("step"): each for each in map(json.loads, (work / "steps").read_text().splitlines())}
    return steps | {"exit": {"error" if child.wait() else "answer": child.returncode}}, results


def compare(name, address, cluster_to_disturb):
    """Print the result of one scenario, and return True if it has passed."""
    home, url = Path(os.environ["TRIAL_DIR"], name).resolve(), f"{address}/trial_{os.urandom(4).hex()}"
    control, durations = play(home, None, time_step)
    summary = f"{len(durations)} steps"

    if cluster_to_disturb:
        actual, kills = play(home, url, lambda channel: disturb_step(channel, cluster_to_disturb, durations.pop(0)))
        summary += f", {sum(kills)} with a node killed"
    else:
        actual, _ = play(home, url, time_step)

    faults = [f"{step}: {actual.get(step)}; on SQLite {each}"[:400]
              for step, each in control.items() if "error" in each or actual.get(step) != each]
    with contextlib.closing(ringlet.connect(url)) as db:
        if not db.execute("SELECT 1 FROM sqlite_schema").fetchall() or (home / "cluster/app.db").read_bytes().startswith(b"SQLite"):
            faults.append("the application did not use the cluster")

    print(f"FAIL {name}: see {home}/cluster/log" if faults else f"pass {name}: {summary}", *faults, sep="\n    ", flush=True)
    return not faults


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    target = parser.add_mutually_exclusive_group()
    target.add_argument("--kill", action="store_true", help="kill a random node at a random moment of every step")
    target.add_argument("--cassandra", metavar="HOST:PORT", help="use this running cluster, and leave a keyspace for each scenario")
    parser.add_argument("--seed")
    parser.add_argument("names", nargs="+")
    options = parser.parse_args()
    random.seed(options.seed)

    with contextlib.nullcontext() if options.cassandra else ringlet.Cluster(3) as cluster:
        address = cluster.url if cluster else f"cassandra://{options.cassandra}"
        passed = sum(compare(name, address, cluster if options.kill else None) for name in options.names)
    print(f"{passed} of {len(options.names)} pass")
    sys.exit(passed < len(options.names))


main()
