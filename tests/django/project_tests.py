"""Uses a project as its developer does, through manage.py. The model Reading is the example of docs/django.md."""

import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import textwrap
import unittest
from contextlib import closing
from pathlib import Path

import ringlet

sys.path.append(str(Path(__file__).parents[1] / "proc"))
from fixture import build_killer

PAGE = (Path(__file__).parents[2] / "docs/django.md").read_text()
READING = next(code for code in re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL) if "class Reading" in code)

SETTINGS = """
DATABASES = {"default": {"ENGINE": "ringlet.django", "NAME": %r}}
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "app"]
CACHES = {"default": {"BACKEND": "django.core.cache.backends.db.DatabaseCache", "LOCATION": "cache"}}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
SECRET_KEY = "for tests"
"""

MODELS = READING + """
class Lap(models.Model):
    name = models.TextField(unique=True)
    time = models.DurationField()
    double = models.GeneratedField(expression=models.F("time") * 2, output_field=models.DurationField(), db_persist=True)

class Item(models.Model):
    name = models.CharField(max_length=20, unique=True)
    stock = models.IntegerField(null=True, db_default=10)
    parent = models.ForeignKey("self", models.CASCADE, null=True)
"""

TESTS = """
from django.test import TestCase, TransactionTestCase
from app.models import Item

class First(TestCase):
    def test_sees_no_live_rows(self):
        self.assertEqual(Item.objects.count(), 0)

class Second(TransactionTestCase):
    def test_commits(self):
        Item.objects.all().delete()
        Item.objects.create(name="of a test")
"""

MIXED_MIGRATION = """
from django.db import migrations, models

class Migration(migrations.Migration):
    dependencies = [("app", "0001_initial")]
    operations = [migrations.RunSQL("UPDATE app_item SET stock = stock + 1"),
                  migrations.AddField("Lap", "extra", models.IntegerField(null=True))]
"""


class Commands:
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.name = self.choose_name()
        (self.directory / "tmp").mkdir()
        (self.directory / "app").mkdir()
        self.write("app/__init__.py", "")
        self.write("settings.py", SETTINGS % self.name)
        self.write("app/models.py", MODELS)
        self.migrate()

    def write(self, path, text):
        (self.directory / path).write_text(text)

    def run_command(self, arguments, stdin="", **variables):
        variables.update(DJANGO_SETTINGS_MODULE="settings", TMPDIR=str(self.directory / "tmp"))
        return subprocess.run([sys.executable, "-m", "django", *arguments], cwd=self.directory,
                              env={**os.environ, **variables}, input=stdin, capture_output=True, text=True)

    def manage(self, *arguments, fails=False, stdin=""):
        done = self.run_command(arguments, stdin)
        self.assertEqual(done.returncode != 0, fails, done.stdout + done.stderr)
        return done.stderr if fails else done.stdout

    def migrate(self, fails=False):
        self.manage("makemigrations", "app", "--noinput")
        return self.manage("migrate", fails=fails)

    def python(self, code):
        return self.manage("shell", "-v0", "-c", "from app.models import *\n" + textwrap.dedent(code)).strip()

    def sql(self, statement):
        with closing(ringlet.sqlite.connect_mirror(self.name)) as connection:
            return connection.execute(statement).fetchall()

    def check_migrations(self):
        self.python("""
            from django.utils.timezone import now
            Item.objects.bulk_create([Item(name="a"), Item(name="b", stock=None)])
            at = now()
            for celsius in 1, None:
                Reading.objects.create(sensor="s1", day=at.date(), at=at, celsius=celsius)
        """)
        self.assertEqual(self.sql('SELECT name, "partition", descending FROM ringlet_columns(\'app_reading\') WHERE "key"'),
                         [("sensor", 1, 0), ("day", 1, 0), ("at", 0, 1)])

        # Both tables are rebuilt. A NULL does not become the default, and an old row keeps its expiry.
        changed = MODELS.replace("days=30", "days=1") + "    size = models.IntegerField(default=3)\n"
        self.write("app/models.py", changed)
        self.migrate()
        self.assertEqual(self.sql("SELECT name, stock, size FROM app_item ORDER BY id"), [("a", 10, 3), ("b", None, 3)])
        self.assertEqual(self.sql("SELECT celsius, round(ringlet_ttl / 86400.0) FROM app_reading"), [(None, 30)])
        self.assertEqual(self.sql("SELECT sql FROM ringlet_definition('app_reading') WHERE sql LIKE 'ttl%'"), [("ttl=86400",)])
        self.manage("makemigrations", "--check")

        # A constraint that the rows violate, or that cannot be enforced, fails its migration.
        for arguments, error in ("", "IntegrityError"), (", nulls_distinct=False", "NotSupportedError"):
            self.write("app/models.py", changed + "    class Meta:\n        constraints = "
                       f"[models.UniqueConstraint(name='u', fields=['size']{arguments})]\n")
            self.assertIn(error, self.migrate(fails=True))
            next(self.directory.glob("app/migrations/0003_*.py")).unlink()
        self.write("app/models.py", changed)

    def check_introspection(self):
        self.manage("createcachetable")
        self.assertEqual(self.python("from django.core.cache import cache; cache.set('k', 1); print(cache.get('k'))"), "1")
        self.assertEqual(self.sql("SELECT name FROM sqlite_master WHERE rootpage AND name NOT LIKE 'ringlet%'"), [])

        models = self.manage("inspectdb")
        self.assertIn("name = models.CharField(unique=True, max_length=20)", models)
        self.assertIn("pk = models.CompositePrimaryKey('sensor', 'day', 'at')", models)
        self.assertNotIn("ringlet", models.lower())
        if shutil.which("sqlite3"):
            self.assertEqual(self.manage("dbshell", stdin="SELECT max(name) FROM app_item;"), "b\n")

    def check_tests(self):
        self.write("app/tests.py", TESTS)
        self.manage("test", "--parallel=2", "--noinput")
        self.assertEqual(self.sql("SELECT name FROM app_item ORDER BY id"), [("a",), ("b",)])
        self.assertEqual(self.sql("SELECT DISTINCT keyspace FROM ringlet_tables WHERE keyspace LIKE 'test%'"), [])
        self.assertEqual(os.listdir(self.directory / "tmp"), [])

    def check_fixtures(self):
        dump = self.manage("dumpdata", "app")
        self.write("dump.json", dump)
        self.manage("flush", "--noinput")
        self.assertEqual(self.sql("SELECT count(*) FROM app_item"), [(0,)])
        self.assertEqual(self.sql("SELECT min(id) FROM django_content_type"), [(1,)])
        self.manage("loaddata", "dump.json")
        self.assertEqual(self.manage("dumpdata", "app"), dump)

        self.write("orphan.json", json.dumps([{"model": "app.item", "pk": 7, "fields": {"name": "c", "parent": 99}}]))
        self.assertIn("invalid foreign key", self.manage("loaddata", "orphan.json", fails=True))
        self.assertEqual(self.python("Item.objects.create(name='c'); print(Item.objects.count())"), "3")

    def test_commands(self):
        """Each part continues with the database of the one before, because creating it takes longest."""
        self.check_migrations()
        self.check_introspection()
        self.check_tests()
        self.check_fixtures()


class Embedded(Commands, unittest.TestCase):
    def choose_name(self):
        return str(self.directory / "app.db")

    def test_tests_refuse_the_live_file(self):
        self.write("app/tests.py", TESTS)
        self.write("settings.py", SETTINGS % self.name + f"DATABASES['default']['TEST'] = {{'NAME': 'file:{self.name}?x=1'}}")
        self.assertIn("Tests would delete", self.manage("test", "--noinput", fails=True))

        # The first worker's copy would have the name of the live file.
        self.write("settings.py", SETTINGS % "db_1" + "DATABASES['default']['TEST'] = {'NAME': 'db'}")
        self.assertIn("Tests would delete db_1", self.manage("test", "--noinput", "--parallel=2", fails=True))

    def test_crash_in_a_migration(self):
        """After a kill, `migrate` completes the migration, until the kill follows the rows. It must then stop."""
        self.python("Item.objects.create(name='a')")
        self.write("app/migrations/0002_mixed.py", MIXED_MIGRATION)
        template, killer = self.directory, build_killer(str(self.directory))

        for step in itertools.count(1, 2):
            self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
            shutil.copytree(template, self.directory, dirs_exist_ok=True, ignore=shutil.ignore_patterns("socket"))
            self.name = self.choose_name()
            self.write("settings.py", SETTINGS % self.name)
            self.assertNotEqual(self.run_command(["migrate"], **killer, KILL_AT=str(step)).returncode, 0)

            again = self.run_command(["migrate"])
            self.assertEqual(self.sql("SELECT stock FROM app_item"), [(11,)], step)
            if again.returncode:
                return self.assertIn("interrupted in COMMIT", again.stderr)
            self.assertEqual(self.sql("SELECT count(extra) FROM app_lap"), [(0,)])

    def test_computed_values(self):
        self.assertEqual(self.python("""
            rows = [Lap(name="a", time=timedelta(seconds=n)) for n in (1, 2)]
            Lap.objects.bulk_create(rows, update_conflicts=True, unique_fields=["name"], update_fields=["time"])
            Lap.objects.update(time=models.F("time") / 3)
            print(*(row.double for row in rows), Lap.objects.get().time)
        """), "0:00:02 0:00:04 0:00:00.666667")

    def test_a_file_of_the_sqlite_backend_is_refused(self):
        settings = SETTINGS % "old.db"
        self.write("settings.py", settings.replace("ringlet.django", "django.db.backends.sqlite3"))
        self.manage("migrate")
        self.write("settings.py", settings)
        self.assertIn("dumpdata", self.manage("migrate", fails=True))


class ThreeNodes(Commands, unittest.TestCase):
    def choose_name(self):
        return self.enterContext(ringlet.Cluster(3)).url + "/site"


unittest.main()
