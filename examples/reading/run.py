"""Starts the site and its services, and simulates ten readers on two evenings. See README.md."""

import os
import re
import secrets
import socket
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from html import unescape
from http.cookiejar import CookieJar
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, build_opener

import ringlet

HERE = Path(__file__).resolve().parent
READERS = {
    **dict.fromkeys(["ann", "bob", "cem", "dora"], "hound-of-the-baskervilles"),
    **dict.fromkeys(["eli", "fay", "gus"], "tale-of-two-cities"),
    **dict.fromkeys(["hana", "ivo"], "war-of-the-worlds"),
    "jo": "kidnapped",
}


class Browser:
    """Keeps cookies and follows links. An error response raises HTTPError."""

    def __init__(self, site):
        self.site = site
        self.cookies = CookieJar()
        self.opener = build_opener(HTTPCookieProcessor(self.cookies))

    def open(self, path, form=None):
        with self.opener.open(self.site + path, form) as response:
            self.page = response.read().decode()
            return response.headers.get("Cache-Status")

    def follow(self, link):
        return self.open(re.search(f'{link}.*?href="(.*?)"', self.page, re.DOTALL)[1])

    def submit(self, path, **fields):
        fields["csrfmiddlewaretoken"] = next(cookie.value for cookie in self.cookies if cookie.name == "csrftoken")
        self.open(path, urlencode(fields).encode())

    def read(self, element):
        """Return the text of an element of the page as a list of lines."""
        inside = re.search(f"<{element}.*?</{element}>", self.page, re.DOTALL)[0]
        return [line.strip() for line in unescape(re.sub("<.*?>", "", inside)).splitlines() if line.strip()]


def first_evening(browser, name, story):
    browser.open("/login/")
    browser.submit("/login/", username=name, password=os.environ["READERS_PASSWORD"])
    browser.open(f"/{story}/1/")
    browser.follow("next")


def second_evening(browser):
    """Continue from the saved position. Return the Cache-Status of the next chapter."""
    browser.open("/")
    browser.follow("Continue reading")
    return browser.follow("next")


@contextmanager
def running(*command, **options):
    """Run a program for the duration of the block, and show its errors."""
    with subprocess.Popen(command, cwd=HERE, stdout=subprocess.DEVNULL, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


with ExitStack() as stack:
    start = stack.enter_context
    cluster = start(ringlet.Cluster(3))
    folder = start(TemporaryDirectory())
    listener = start(socket.create_server(("127.0.0.1", 0)))
    site = f"http://127.0.0.1:{listener.getsockname()[1]}"
    os.environ |= {
        "DATABASE": f"{folder}/reading.db",
        "DJANGO_SETTINGS_MODULE": "reading.settings",
        "READERS_PASSWORD": secrets.token_urlsafe(),
        "REDIS_SOCKET": f"{folder}/redis",
        "RINGLET_URL": cluster.url,
        "SECRET_KEY": secrets.token_urlsafe(),
    }

    start(running("redis-server", "--port", "0", "--unixsocket", f"{folder}/redis", "--save", "", "--dir", folder))
    for command in ["migrate", "--verbosity=0"], ["sample", *READERS]:
        subprocess.run([sys.executable, "manage.py", *command], cwd=HERE, check=True)
    celery = ["celery", "--app=reading", "worker", "--beat", f"--schedule={folder}/beat", "--loglevel=warning"]
    gunicorn = ["gunicorn", f"--bind=fd://{listener.fileno()}", "--workers=2", "--threads=4", "--log-level=warning"]
    worker = start(running(sys.executable, "-m", *celery))
    start(running(sys.executable, "-m", *gunicorn, "django.core.wsgi:get_wsgi_application()", pass_fds=[listener.fileno()]))

    readers = [Browser(site) for name in READERS]
    with ThreadPoolExecutor(len(readers)) as pool:
        list(pool.map(first_evening, readers, READERS, READERS.values()))

        visitor = Browser(site)
        opened = 0
        while opened < 18:  # two chapters by each reader of the three most read stories
            time.sleep(0.1)  # the worker counts every five seconds
            assert worker.poll() is None, "the worker has exited"
            visitor.open("/")
            opened = sum(int(times) for times in re.findall(r"opened (\d+) times", visitor.page))
        print("Most read on the first evening", *visitor.read("ol"), sep="\n  ")

        evening = pool.map(second_evening, readers)
        cluster.kill(3)  # while requests are in progress
        found = Counter(evening)
        print("The next chapters, which nobody had opened before, while a node dies")
        print(f"  from the cache: {found['Redis; hit']}, from the database: {found['Redis; fwd=miss']}")

    jo = readers[-1]
    jo.submit("/authors/4/", follow="")  # Robert Louis Stevenson
    print("Jo's page", *jo.read("section"), sep="\n  ")
    if "--stay" in sys.argv:
        input(
            f"{site} is open for {', '.join(READERS)} with the password {os.environ['READERS_PASSWORD']} until you press Enter"
        )
