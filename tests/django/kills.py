"""Kills `migrate` while it applies the migrations of Django's own applications, and then runs it again.

A run needs manual repair if the second `migrate` fails or leaves another schema. That must be no more frequent with
ringlet.django on three nodes than with Django's SQLite backend on a file.
"""

import gc
import multiprocessing
import random
import sys
import time

import django.contrib.auth.hashers  # the forked children need not import these modules again
import django.core.management.commands.migrate
import django.shortcuts
from django.conf import settings
from django.core.management import call_command
from django.db import DatabaseError, connection
from django.db.models.signals import pre_migrate

import ringlet.django.base

APPLICATIONS = [f"django.contrib.{name}" for name in ("contenttypes", "auth", "sessions", "sites", "flatpages", "redirects")]
seed, count = map(int, sys.argv[1:])
random.seed(seed)


def child(engine, name, pipe):
    """Sends a message when the migrations begin, and the schema or the error when they end."""
    settings.configure(DATABASES={"default": {"ENGINE": engine, "NAME": name}}, INSTALLED_APPS=APPLICATIONS)
    django.setup()
    pre_migrate.connect(lambda sender, **_: sender.label == "auth" and pipe.send(None), weak=False)

    try:
        call_command("migrate", verbosity=0)
        pipe.send(connection.cursor().execute("SELECT name, sql FROM sqlite_master ORDER BY name").fetchall())
    except DatabaseError as error:
        pipe.send(str(error))


def migrate(engine, name, limit_s=None):
    """Returns the child's result, which is None if it was killed first, and the seconds that it has migrated."""
    ours, theirs = multiprocessing.Pipe()
    process = multiprocessing.get_context("fork").Process(target=child, args=(engine, name, theirs))
    process.start()
    theirs.close()

    ours.recv()
    start = time.monotonic()
    result = ours.recv() if ours.poll(limit_s) else None
    process.kill()
    process.join()
    return result, time.monotonic() - start


def count_repairs(engine, location):
    expected, duration_s = migrate(engine, f"{location}/whole")
    assert isinstance(expected, list), expected

    runs = kills = repairs = 0
    while kills < count:
        runs += 1
        name = f"{location}/run{runs}"
        if migrate(engine, name, random.uniform(0, 1.2 * duration_s))[0] is None:
            kills += 1
            if (result := migrate(engine, name)[0]) != expected:
                repairs += 1
                print(f"  {name}: {result}", flush=True)

    print(f"{engine}: {repairs} of {kills} kills need manual repair", flush=True)
    return repairs


gc.freeze()  # a collection in a child would copy the pages of all modules
on_file = count_repairs("django.db.backends.sqlite3", ".")
with ringlet.Cluster(3) as cluster:
    sys.exit(count_repairs("ringlet.django", cluster.url) > on_file)
