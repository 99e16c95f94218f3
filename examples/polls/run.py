"""Runs the site on a file, moves it to three nodes, and kills processes while people vote. See README.md."""

import os
import re
import secrets
import signal
import socket
import subprocess
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPException
from http.cookies import SimpleCookie
from pathlib import Path
from tempfile import NamedTemporaryFile, TemporaryDirectory
from urllib.parse import urlencode

import ringlet

HERE = Path(__file__).resolve().parent
VOTERS = 4
TIMEOUT_S = 120


class Browser:
    """Keeps cookies, and does not follow redirects."""

    def __init__(self):
        self.cookies = SimpleCookie()

    def request(self, path, form=None):
        headers = {"Cookie": "; ".join(f"{name}={cookie.value}" for name, cookie in self.cookies.items()),
                   "Content-Type": "application/x-www-form-urlencoded"}
        body = form and urlencode({**form, "csrfmiddlewaretoken": self.cookies["csrftoken"].value}).encode()

        connection = HTTPConnection(*listener.getsockname(), timeout=TIMEOUT_S)
        try:
            connection.request("POST" if form else "GET", path, body, headers)
            response = connection.getresponse()
            for cookie in response.headers.get_all("Set-Cookie", []):
                self.cookies.load(cookie)
            return response.status, response.read().decode()
        finally:
            connection.close()

    def open(self, path):
        status, page = self.request(path)
        assert status == 200, (path, status)
        return page

    def submit(self, path, changes):
        """Send a page's form with some values changed."""
        fields = re.findall(r'<input [^>]*?name="([^"]+)"[^>]*? value="([^"]*)"', self.open(path))
        status, page = self.request(path, {name: value for name, value in fields if name[0] != "_"} | changes)
        assert status == 302, (path, status, page)

    def find(self, question):
        """Return the path of a poll."""
        return re.search(f'href="(.*?)">{re.escape(question)}', self.open("/"))[1]

    def results(self, poll):
        return {choice: int(votes) for choice, votes in re.findall(r"<th>(.*)</th><td>(\d+)", self.open(poll + "results/"))}


@contextmanager
def serve(database):
    """Run gunicorn for the duration of the block. Yield a function that kills its oldest worker."""
    with NamedTemporaryFile("r") as log:
        command = [sys.executable, "-m", "gunicorn", f"--bind=fd://{listener.fileno()}", "--workers=2", "--threads=2",
                   f"--timeout={TIMEOUT_S}", f"--error-logfile={log.name}", "django.core.wsgi:get_wsgi_application()"]
        workers = []

        def kill_worker():
            workers.extend(re.findall(r"Booting worker with pid: (\d+)", log.read()))
            os.kill(int(workers.pop(0)), signal.SIGKILL)

        with subprocess.Popen(command, cwd=HERE, env=os.environ | {"DATABASE": database}, pass_fds=[listener.fileno()]) as site:
            try:
                yield kill_worker
            finally:
                site.terminate()


def vote(poll, *faults):
    """Let several people vote for the first choice without a pause, and call each of `faults` meanwhile."""
    before = sum(Browser().results(poll).values())
    statuses, stop = [], threading.Event()

    def keep_voting(browser, choice):
        while not stop.is_set():
            try:
                statuses.append(browser.request(poll + "vote/", {"choice": choice})[0])
            except (OSError, HTTPException):
                statuses.append(None)

    def wait_for_votes():
        goal, deadline = statuses.count(302) + 40, time.monotonic() + TIMEOUT_S
        while statuses.count(302) < goal:
            assert time.monotonic() < deadline, Counter(statuses)
            time.sleep(0.01)

    with ThreadPoolExecutor(VOTERS) as pool:
        try:
            for browser in [Browser() for _ in range(VOTERS)]:
                pool.submit(keep_voting, browser, re.search(r'name="choice" value="(\d+)"', browser.open(poll))[1])
            for fault in faults:
                wait_for_votes()
                fault()
            wait_for_votes()
        finally:
            stop.set()

    # A vote without an answer, or with an error, may have been counted. None may count twice.
    counted = sum(Browser().results(poll).values()) - before
    assert statuses.count(302) <= counted <= len(statuses), (counted, Counter(statuses))
    assert faults or counted == statuses.count(302) == len(statuses), (counted, Counter(statuses))
    print(f"{counted} votes were counted, and {statuses.count(302)} of {len(statuses)} acknowledged", file=sys.stderr)


def add_poll(admin, question, *choices):
    fields = {f"choices-{i}-text": choice for i, choice in enumerate(choices)}
    admin.submit("/admin/polls/question/add/", {"text": question, **fields})
    return admin.find(question)


def log_in():
    admin = Browser()
    admin.submit("/admin/login/", {"username": "ann", "password": os.environ["DJANGO_SUPERUSER_PASSWORD"]})
    return admin


os.environ |= {
    "DJANGO_SETTINGS_MODULE": "polls.settings",
    "DJANGO_SUPERUSER_PASSWORD": secrets.token_urlsafe(),
    "SECRET_KEY": secrets.token_urlsafe(),
}
with TemporaryDirectory() as folder, socket.create_server(("127.0.0.1", 0)) as listener:
    file = f"{folder}/polls.db"
    for command in ["migrate"], ["createsuperuser", "--no-input", "--username=ann", "--email=ann@example.org"]:
        subprocess.run([sys.executable, "manage.py", *command, "-v0"], cwd=HERE, env=os.environ | {"DATABASE": file}, check=True)

    with serve(file) as kill_worker:
        admin = log_in()
        drinks = add_poll(admin, "What shall we drink?", "Tea", "Coffee", "Water")
        vote(drinks, kill_worker, kill_worker)  # one of them owns the store
        results = admin.results(drinks)
        print("Embedded, two workers died, and every acknowledged vote counts once")

    with ringlet.Cluster(3) as cluster:
        url = f"{cluster.url}/public"
        subprocess.run([sys.executable, "-m", "ringlet", "copy", f"{file}-ringlet", url], stdout=sys.stderr, check=True)

        with serve(url) as kill_worker:
            assert admin.results(drinks) == results
            admin.open("/admin/")
            print("The votes and the administrator's session have moved to three nodes")

            admin = log_in()
            admin.submit(f"/admin/polls/question{drinks}change/",
                         {"choices-1-text": "Cocoa", "choices-2-DELETE": "on", "choices-3-text": "Juice"})
            print("Choices after an inline edit:", *admin.results(drinks))

            food = add_poll(admin, "What shall we eat?", "Soup", "Bread")
            vote(food)
            admin.submit(f"/admin/polls/question{food}delete/", {"post": "yes"})
            print("Polls after adding and deleting one:", *re.findall(r'">(.*)</a>', admin.open("/")))

            vote(drinks, lambda: cluster.kill(1), kill_worker)
            print("A node and a worker died, and every acknowledged vote counts once")
