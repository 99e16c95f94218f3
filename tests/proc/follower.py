"""Runs `ringlet backup follow` and restores its points, for the tests of continuous backups."""
import datetime
import json
import os
import subprocess
import time

from fixture import BUILD, PORT, TIMEOUT, wait_until


def parse_time(text):
    return datetime.datetime.fromisoformat(text).timestamp()


def format_time(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc).isoformat()


class Follower:
    """Follows a cluster with a point every second. `variables` are added to the environment of all commands."""

    def __init__(self, cluster, dest=None, variables={}):
        self.cluster, self.dest = cluster, dest or cluster.directory + "/backups"
        self.environment, self.log_path = {**os.environ, **variables}, cluster.directory + "/follower.log"
        self.url = f"http://{cluster.nodes[0].host}:{PORT}"
        self.credentials = ["--secret-file", cluster.secret_file]
        self.recipient, self.identity, self.process = [], [], None

    def encrypt(self):
        name = self.cluster.directory + "/backup"
        self.run("backup", "keygen", name).check_returncode()
        self.recipient, self.identity = ["--recipient", name + ".pub"], ["--identity", name + ".key"]

    def start(self, *options):
        command = ["backup", "follow", self.url, self.dest, "--interval", "1s", "--base-interval", "1d",
                   *self.credentials, *self.recipient, *options]
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen([BUILD + "/ringlet", *command], env=self.environment, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def log(self):
        with open(self.log_path) as log:
            return log.read()

    def run(self, *arguments):
        return subprocess.run([BUILD + "/ringlet", *arguments], env=self.environment, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=TIMEOUT)

    def ringlet(self, *arguments):
        done = self.run("--json", *arguments)
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    def list(self):
        return json.loads(self.run("--json", "backup", "list", self.dest).stdout).get("backups", [])

    def wait_for_point(self, poll_s=0.1):
        """Waits for a point that has all writes so far, and returns the entry of its base in the list. A point's time is only an upper
        bound of its instant, so this takes the second one with a later time."""
        def find_after(seconds):
            assert self.process.poll() is None, self.log()
            time.sleep(poll_s)
            later = [b for b in self.list() if "points" in b and parse_time(b["last_point_at"]) > seconds]
            return later and later[-1]

        seconds = time.time()
        try:
            for _ in range(2):
                base = wait_until("a point", lambda: find_after(seconds))
                seconds = parse_time(base["last_point_at"])
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log()[-3000:]}") from None
        return base

    def restore(self, node, *arguments):
        return self.ringlet("restore", self.dest, f"http://{node.host}:{PORT}", "--secret-file", node.cluster.secret_file,
                            *self.identity, *arguments)
