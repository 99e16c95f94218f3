"""Runs the site and two devices on three nodes, and kills a node and a worker meanwhile. See README.md."""

import csv
import os
import re
import secrets
import signal
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPException
from http.cookies import SimpleCookie
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlencode

import ringlet
from device import Device

HERE = Path(__file__).resolve().parent
SENSORS = {"New York": "nyc-1", "Seattle": "sea-1"}
ROLES = {"authenticator": "PasswordAuthenticator", "authorizer": "CassandraAuthorizer"}
REPLICATION = "replication = {'class': 'SimpleStrategy', 'replication_factor': 3}"
LOGIN_PASSWORD = secrets.token_urlsafe(9)


class Browser:
    """Logs in, and keeps its cookies."""

    def __init__(self, user):
        self.cookies = SimpleCookie()
        self.request("/accounts/login/")
        self.request("/accounts/login/", username=user, password=LOGIN_PASSWORD)

    def request(self, path, **form):
        """Return a page, or post a form, which the site must accept."""
        headers = {"Cookie": "; ".join(f"{name}={cookie.value}" for name, cookie in self.cookies.items()),
                   "Content-Type": "application/x-www-form-urlencoded"}
        body = urlencode({**form, "csrfmiddlewaretoken": self.cookies["csrftoken"].value}) if form else None

        connection = HTTPConnection(*listener.getsockname(), timeout=120)
        connection.request("POST" if form else "GET", path, body, headers)
        with connection.getresponse() as response:
            assert response.status == (302 if form else 200), (path, form, response.status)
            for cookie in response.headers.get_all("Set-Cookie", []):
                self.cookies.load(cookie)
            return response.read().decode()

    def list_sensors(self):
        return [row.split("<td>") for row in re.findall("<tr><td>(.*)", self.request("/"))]


def create_role(name, grant):
    """Create a role with one grant, and return its password."""
    password = secrets.token_urlsafe()
    cluster.execute(f"CREATE ROLE '{name}' WITH PASSWORD = '{password}' AND LOGIN = true")
    cluster.execute(grant)
    return password


def create_site():
    cluster.execute(f"ALTER KEYSPACE system_auth WITH {REPLICATION}")
    cluster.execute(f"CREATE KEYSPACE weather WITH {REPLICATION}")
    os.environ.update(
        DATABASE=f"cassandra://{hosts}/weather", DATABASE_PASSWORD=create_role("site", "GRANT ALL ON KEYSPACE weather TO site"),
        DJANGO_SETTINGS_MODULE="weather.settings", DJANGO_SUPERUSER_PASSWORD=LOGIN_PASSWORD, SECRET_KEY=secrets.token_urlsafe())

    users = [f"createsuperuser --no-input --username={name} --email={name}@example.org" for name in ("ann", "bob")]
    for command in "migrate", *users:
        subprocess.run([sys.executable, "manage.py", *command.split(), "-v0"], cwd=HERE, check=True)


def create_device(serial):
    """Return a device whose role can write its own partition, and can read nothing."""
    grant = f"GRANT MODIFY ON weather.weather_reading TO '{serial}' WHERE sensor_id = CURRENT_ROLE"
    password_file = Path(folder, f"{serial}.password")
    password_file.touch(0o600)
    password_file.write_text(create_role(serial, grant))
    return Device(serial, f"{folder}/{serial}.db", hosts, password_file)


@contextmanager
def serve():
    """Run gunicorn for the duration of the block. Yield a function that kills one of its workers."""
    log = Path(folder, "gunicorn.log")
    command = [sys.executable, "-m", "gunicorn", f"--bind=fd://{listener.fileno()}", "--workers=2", "--timeout=120",
               f"--error-logfile={log}", "django.core.wsgi:get_wsgi_application()"]

    with subprocess.Popen(command, cwd=HERE, pass_fds=[listener.fileno()]) as site:
        try:
            yield lambda: os.kill(int(re.search(r"Booting worker with pid: (\d+)", log.read_text())[1]), signal.SIGKILL)
        finally:
            site.terminate()


@contextmanager
def keep_registering(browser):
    """Register sensors during the block, and once more after it. Then check that each acknowledged one exists."""
    acknowledged, interrupted, stop = set(), set(), threading.Event()

    def register():
        serial = secrets.token_hex(8)
        try:
            browser.request("/", serial=serial, place=serial)
            acknowledged.add(serial)
        except (OSError, HTTPException):
            interrupted.add(serial)

    def repeat():
        while not stop.is_set():
            register()
        register()

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(repeat) for _ in range(2)]
        try:
            yield
        finally:
            stop.set()
    for client in clients:
        client.result()

    # Only the request that the killed worker was serving may fail.
    stored = {serial for _, serial, *_ in browser.list_sensors()}
    assert stored - interrupted == acknowledged and len(interrupted) <= 1, (stored ^ acknowledged, interrupted)


def replay(devices, months):
    """Let the devices record these months of 2015, and push after each."""
    with open(HERE / "../../docs/data/weather.csv", encoding="utf-8", newline="") as file:
        records = list(csv.DictReader(file))

    for month in months:
        for record in records:
            if record["date"].startswith(f"2015-{month:02}"):
                devices[record["location"]].record(record["date"], record["temp_min"], record["temp_max"])
        for device in devices.values():
            device.push()


with ringlet.Cluster(3, options=ROLES) as cluster, TemporaryDirectory() as folder:
    hosts = ",".join(f"{host}:{cluster.port}" for host in cluster.contact_points)
    create_site()

    with socket.create_server(("127.0.0.1", 0)) as listener, serve() as kill_worker:
        ann = Browser("ann")
        for place, serial in SENSORS.items():
            ann.request("/", serial=serial, place=place)
        devices = {place: create_device(serial) for place, serial in SENSORS.items()}

        with keep_registering(Browser("bob")):
            replay(devices, range(1, 5))
            cluster.kill(1)
            replay(devices, range(5, 9))
            kill_worker()
            replay(devices, range(9, 13))
        for device in devices.values():
            device.db.close()
        print("A node and a worker died, and every acknowledged registration is stored.")

        print(f"Ann's chart has {ann.request('/').count('<polygon')} bands:")
        for place, _, days, low, high in ann.list_sensors():
            print(f"  {place:<8}  {days} days, from {low} to {high} degrees")
        lifetimes = {round(row["s"] / 86400) for row in cluster.execute("SELECT ttl(low) AS s FROM weather.weather_reading")}
        print("The readings expire in", *lifetimes, "days.")

        if "--serve" in sys.argv:
            input(f"Log in at http://127.0.0.1:{listener.getsockname()[1]}/ as ann, with {LOGIN_PASSWORD}. Press Enter to stop.\n")
