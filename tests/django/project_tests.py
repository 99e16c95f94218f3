"""Uses a project as its developer does, through manage.py. Its first two models are the example of docs/django.md."""

import gc
import os
import re
import runpy
import shutil
import subprocess
import sys
import tempfile
import textwrap
import traceback
import unittest
from pathlib import Path

# Each command is a fork of this process, so it need not import these modules again.
import django.core.management.commands.makemigrations
import django.core.management.commands.migrate
import django.test.runner

import ringlet.django.base

PAGE = (Path(__file__).parents[2] / "docs/django.md").read_text()
MODELS = next(code for code in re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL) if "class Reading" in code)
ALIAS = next(code for code in re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL) if "DEFERRED" in code)
CELSIUS = "    celsius = models.FloatField()\n"

SETTINGS = """
DATABASES = {"default": {"ENGINE": "ringlet.django", **%r}}
INSTALLED_APPS = ["django.contrib.contenttypes", "app"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
SECRET_KEY = "for tests"
"""

PRELUDE = """
from datetime import *
from django.db import connection, transaction
from app.models import *
at = datetime(2026, 1, 2, 3, 4, 5, 678901, timezone.utc)
def reading(n):
    return dict(sensor_id=1, day=at.date(), at=at + timedelta(seconds=n), celsius=n)
"""

TESTS = PRELUDE + """
from django.test import TestCase, TransactionTestCase

class Tests:
    def test_sees_no_other_rows(self):
        self.assertEqual((Sensor.objects.count(), Reading.objects.count()), (0, 0))
        Sensor.objects.create(name="of a test")
        Reading.objects.create(**reading(9))
    test_again = test_sees_no_other_rows

class First(Tests, TestCase): pass
class Second(Tests, TransactionTestCase): pass
"""


def setUpModule():
    global cluster
    options = {"authenticator": "PasswordAuthenticator", "authorizer": "CassandraAuthorizer"}
    cluster = unittest.enterModuleContext(ringlet.Cluster(1, options=options))


class Project(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.keyspace = self.directory.name
        (self.directory / "app").mkdir()
        self.write("app/__init__.py", "")
        self.write("app/models.py", MODELS)
        self.write("app/tests.py", TESTS)
        self.database = self.choose_database()
        self.configure()
        self.manage("makemigrations", "app")

    def write(self, path, text):
        (self.directory / path).write_text(text)

    def configure(self, **changes):
        self.write("settings.py", SETTINGS % {**self.database, **changes})

    def in_child(self, function, error=None):
        """Returns the output of the function. It must succeed, or else fail with the text `error`."""
        with tempfile.TemporaryFile("w+") as output:
            if not (child := os.fork()):
                self.become_child(function, output)
            status = os.waitpid(child, 0)[1]
            output.seek(0)
            text = output.read()

        self.assertEqual(status != 0, error is not None, text)
        self.assertIn(error or "", text)
        return text.strip()

    def become_child(self, function, output):
        for descriptor in 1, 2:
            os.dup2(output.fileno(), descriptor)
        os.chdir(self.directory)
        os.environ.update(DJANGO_SETTINGS_MODULE="settings", XDG_CONFIG_HOME=str(self.directory))
        sys.path.insert(0, str(self.directory))
        sys.dont_write_bytecode, tempfile.tempdir, status = True, str(self.directory), 0

        try:
            function()
        except BaseException:
            traceback.print_exc()
            status = 1
        sys.stdout.flush()
        os._exit(status)

    def manage(self, *arguments, error=None):
        def run():
            sys.argv[1:] = arguments
            runpy.run_module("django", run_name="__main__")
        return self.in_child(run, error)

    def python(self, code, error=None):
        return self.in_child(lambda: (django.setup(), exec(PRELUDE + textwrap.dedent(code), {})), error)

    def sql(self, statement, error=None):
        output = self.python(f"print(connection.cursor().execute({statement!r}).fetchall())", error)
        return error or eval(output)

    def script(self, name, statements):
        self.in_child(lambda: ringlet.connect(name, isolation_level=None).executescript(statements).connection.close())

    def fill(self):
        self.manage("migrate")
        self.python("Sensor.objects.create(name='yard'); Reading.objects.create(**reading(0))")

    def check_rows(self):
        self.assertEqual(self.python("print(*Reading.objects.values_list('sensor__name', 'at').get())"),
                         "yard 2026-01-02 03:04:05.678901+00:00")

    def migrate_to(self, models, error=None):
        """A migration that fails is removed again."""
        before = (self.directory / "app/models.py").read_text()
        self.write("app/models.py", models)
        self.manage("makemigrations", "app", "--noinput")
        self.manage("migrate", error=error)
        if error:
            max(self.directory.glob("app/migrations/0*.py")).unlink()
            self.write("app/models.py", before)

    def check_migrations(self, column="last seen"):
        self.assertEqual(self.sql("SELECT name, partition, descending FROM ringlet_columns('app_reading') WHERE key ORDER BY key"),
                         [("sensor_id", 1, 0), ("day", 1, 0), ("at", 0, 1)])

        added = f"    seen = models.DateTimeField(null=True, db_index=True, db_column='{column}')\n    tags = models.JSONField(null=True)\n"
        self.migrate_to(MODELS.replace("days=30", "days=1").replace(CELSIUS, CELSIUS + added))
        self.assertEqual(self.sql("SELECT columns FROM ringlet_indexes('app_reading')"), [(f'["{column}"]',)])
        self.python("Reading.objects.create(**reading(1), seen=at, tags=[1]); assert Reading.objects.get(seen=at).seen == at")
        self.assertEqual(self.sql("SELECT round(ringlet_ttl / 86400.0) FROM app_reading ORDER BY at"), [(30,), (1,)])

        # The changes can be repeated, as after a crash that precedes the record.
        self.manage("migrate", "app", "0001", "--fake")
        self.manage("migrate")
        self.python("Reading.objects.get(tags=[1]).delete()")
        self.migrate_to(MODELS)
        self.sql(f"SELECT [{column}] FROM app_reading", error="no such column")
        self.check_rows()

    def check_random_migrations(self):
        """$RINGLET_TEST_ROUNDS is the number of seeds."""
        for seed in range(int(os.environ.get("RINGLET_TEST_ROUNDS", 1))):
            self.python(f"import random_migrations; random_migrations.run({seed}, 20, True); random_migrations.run({seed}, 10, False)")

    def check_old_site(self):
        self.sql("CREATE TABLE unfinished_ringlet_conversion(x)")
        self.sql("SELECT 1", error="incomplete; run ringlet.django.convert of Ringlet 0.6.0")

        old = self.database["NAME"] + "_old"
        self.script(old, "CREATE VIRTUAL TABLE django_migrations USING ringlet(id integer PRIMARY KEY, app varchar(255))")
        self.configure(NAME=old)
        self.manage("migrate", error="ringlet.django.convert` of Ringlet 0.6.0")

    def check_refused_migrations(self):
        ordinary = MODELS[:MODELS.index("    class Meta")]
        self.fill()
        self.migrate_to(ordinary.replace(CELSIUS, ""), error="become an ordinary table")
        self.migrate_to(MODELS.replace('"-at"', '"at"'), error="other than ttl")
        self.migrate_to(MODELS.replace("FloatField", "TextField"), error="the type of celsius")
        self.migrate_to(MODELS.replace(CELSIUS, "    other = models.IntegerField(default=1)\n"), error="null=True")
        self.assertEqual(self.sql("SELECT celsius, ringlet_ttl > 0 FROM app_reading"), [(0, 1)])

        tag = MODELS + "class Tag(models.Model):\n    name = models.TextField(primary_key=True)\n"
        self.migrate_to(tag)
        self.sql("INSERT INTO app_tag VALUES ('a')")
        tag += "    class Meta:\n        constraints = [TableOptions(name='t')]\n"
        self.migrate_to(tag, error="replace an ordinary")
        self.sql("DELETE FROM app_tag")
        self.migrate_to(tag)
        self.assertEqual(self.sql("SELECT name FROM ringlet_columns('app_tag')"), [("name",)])

    def check_rights(self):
        statement = "SELECT ringlet_cql('SELECT key FROM system.local')"
        self.sql(statement, error="admin")
        self.configure(OPTIONS={"admin": True})
        self.sql(statement)
        self.configure()

    def check_commands(self):
        self.assertIn("pk = models.CompositePrimaryKey('sensor_id', 'day', 'at')", self.manage("inspectdb"))
        if shutil.which("sqlite3"):
            self.assertEqual(self.manage("dbshell", "--", "SELECT name FROM app_sensor, app_reading"), "yard")
        self.manage("test", "--parallel=2", "--keepdb")
        self.check_rows()

        self.manage("flush", "--noinput")
        self.assertEqual(self.sql("SELECT 1 FROM app_sensor UNION SELECT 1 FROM app_reading"), [])
        self.manage("migrate", "app", "zero")
        self.sql("SELECT 1 FROM app_reading", error="no such table")


class Embedded(Project):
    def choose_database(self):
        return {"NAME": "app.db"}

    def test_site(self):
        self.fill()
        self.check_migrations()
        self.check_commands()

    def test_indexes(self):
        self.check_random_migrations()

    def test_rights(self):
        self.check_rights()
        for setting in "USER", "PASSWORD", "HOST", "PORT":
            self.configure(**{setting: "1"})
            self.sql("SELECT 1", error="ImproperlyConfigured")

    def test_site_of_an_old_release(self):
        self.check_old_site()

    def test_refused_migrations_change_nothing(self):
        self.check_refused_migrations()
        self.configure(ENGINE="django.db.backends.sqlite3", NAME="plain.db")
        self.manage("migrate", error="ringlet.django")

    def test_checks(self):
        self.write("app/models.py", MODELS + textwrap.dedent("""
            class Wrong(models.Model):
                name = models.TextField(unique=True, db_default="")
                sensor = models.ForeignKey(Sensor, models.CASCADE, db_constraint=False)
                copy = models.GeneratedField(expression=models.F("name"), output_field=models.TextField(), db_persist=True)
                class Meta:
                    indexes = [models.Index(name="two", fields=["name", "sensor"]), models.Index(-models.F("id"), name="negated"),
                               models.Index(name="partial", fields=["name"], condition=models.Q(id=1))]
                    constraints = [TableOptions(name="t", clustering=["name"]), models.UniqueConstraint("name", name="u")]
            class Limited(models.Model):
                n = models.IntegerField(primary_key=True)
                class Meta:
                    indexes = [models.Index(name="key", fields=["n"])]
                    constraints = [TableOptions(name="l"), models.CheckConstraint(name="c", condition=models.Q(n=-models.F("n")))]
            class Child(models.Model):
                parent = models.ForeignKey(Wrong, models.DO_NOTHING)
        """))
        output = self.manage("check", error="ringlet.E001")
        for words in ("key id", "field name", "field copy", "db_default", "Wrong.sensor", "Child.parent", "index two",
                      "index negated", "index key of its whole", "index partial", "clustering", "Wrong: .* other than", "Limited: .* other than"):
            self.assertRegex(output, words)

    def test_options_of_an_ordinary_table(self):
        self.sql("CREATE TABLE app_reading AS SELECT 1")
        self.python("import warnings; warnings.simplefilter('error'); Reading.objects.count()", error="TableOptions do not apply")

    def test_tests_refuse_the_live_file(self):
        self.configure(TEST={"NAME": f"file:{self.directory}/app.db?x=1"})
        self.manage("test", "--noinput", error="Tests would delete")
        self.configure(NAME="db_1", TEST={"NAME": "db"})
        self.manage("test", "--noinput", "--parallel=2", error="Tests would delete db_1")


class WithSecret(Project):
    def choose_database(self):
        return {"NAME": f"{cluster.url}/{self.keyspace}"}

    def test_site_of_an_old_release(self):
        self.check_old_site()

    def test_refused_migrations_change_nothing(self):
        self.check_refused_migrations()

    def test_indexes(self):
        self.check_random_migrations()

    def test_every_transaction_takes_the_lock(self):
        self.fill()
        self.python("""
            statements = []
            with connection.execute_wrapper(lambda execute, sql, *rest: statements.append(sql) or execute(sql, *rest)):
                Reading.objects.get_or_create(**reading(1))
            assert "BEGIN IMMEDIATE" in statements, statements
        """)

    def test_a_second_alias_takes_no_lock(self):
        self.fill()
        self.configure(OPTIONS={"timeout": 0.1})
        self.write("settings.py", (self.directory / "settings.py").read_text() + ALIAS)
        self.python("""
            holder = connection.copy()
            holder.cursor().execute("BEGIN IMMEDIATE")
            Reading(**reading(1)).save()
            Reading.objects.create(**reading(2)).delete()

            readings = Reading.objects.using("readings")
            readings.get_or_create(**reading(3))
            rows = readings.bulk_create(Reading(**reading(n)) for n in range(4, 300))
            readings.bulk_update(rows[:2], ["celsius"])
            assert readings.filter(celsius__gt=0).update(celsius=5) == 298
            readings.filter(celsius=5).delete()
        """)
        self.python("""
            holder = connection.copy()
            holder.cursor().execute("BEGIN IMMEDIATE")
            with transaction.atomic():
                pass
        """, error="database is locked")
        self.check_rows()
        self.manage("test")

    def test_a_record_waits_for_partitioned_tables(self):
        """The second operation rebuilds a table, which empties Django's deferred SQL."""
        self.fill()
        self.write("app/migrations/0002_both.py", textwrap.dedent("""
            from django.db import migrations, models
            class Migration(migrations.Migration):
                dependencies = [("app", "0001_initial")]
                operations = [migrations.AddField("Reading", "lux", models.IntegerField(null=True)),
                              migrations.AlterField("Sensor", "name", models.TextField(db_index=True))]
        """))
        self.python("""
            from django.core.management import call_command
            connection.connect_as_admin = None
            call_command("migrate")
        """, error="not callable")
        self.assertEqual(self.sql("SELECT 1 FROM django_migrations WHERE name = '0002_both'"), [])

    def test_a_migration_commits_with_its_record(self):
        self.write("app/migrations/0002_index.py", textwrap.dedent("""
            from django.db import migrations, models
            class Migration(migrations.Migration):
                dependencies = [("app", "0001_initial")]
                operations = [migrations.AddField("Sensor", "floor", models.IntegerField(null=True, db_index=True))]
        """))
        self.python("""
            from django.core.management import call_command
            def crash(execute, sql, params, *rest):
                assert "0002_index" not in (params or ()), "crashed"
                return execute(sql, params, *rest)
            with connection.execute_wrapper(crash):
                call_command("migrate")
        """, error="crashed")
        self.manage("migrate")

    def test_tests_in_the_cluster(self):
        self.fill()
        self.configure(TEST={"NAME": self.database["NAME"] + "_test"})
        self.manage("test", "--parallel=2")
        self.configure(TEST={"NAME": f"test_{self.database['NAME']}_gw0"})  # as pytest-django sets it
        self.manage("test")
        self.configure(TEST={"NAME": self.database["NAME"].replace("127.0.0.1", "localhost")})
        self.manage("test", "--keepdb", error="Tests would delete")
        self.check_rows()


class WithRole(Project):
    def choose_database(self):
        name = self.keyspace
        statements = [f"CREATE KEYSPACE {name} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}}",
                      f"CREATE ROLE {name} WITH PASSWORD = 'a&b %41' AND LOGIN = true", f"GRANT ALL ON KEYSPACE {name} TO {name}"]

        def create():
            os.environ["RINGLET_PASSWORD"] = "cassandra"
            connection = ringlet.connect(isolation_level=None)
            connection.execute("SELECT ringlet_connect(?)", [f"cassandra://cassandra@127.0.0.1:{cluster.port}"])
            for statement in statements:
                connection.execute("SELECT ringlet_cql(?)", [statement])

        self.in_child(create)
        return {"NAME": f"cassandra://127.0.0.1:{cluster.port}/{name}", "USER": name, "PASSWORD": "a&b %41"}

    def test_url_and_link(self):
        self.fill()
        self.check_rights()
        self.configure(PASSWORD="wrong")
        self.sql("SELECT 1", error="password")
        self.configure(NAME=f"{cluster.url}/{self.keyspace}", PASSWORD="")
        self.sql("SELECT 1", error="USER and PASSWORD apply only")

        url = self.database["NAME"].replace("//", f"//{self.keyspace}@")
        self.in_child(lambda: subprocess.check_call([f"{os.environ['RINGLET_BUILD']}/ringlet", "db", "link", "app.db", url]))
        self.database["NAME"] = "app.db"
        self.configure(USER="other")
        self.sql("SELECT 1", error="USER and PASSWORD apply only")
        self.configure(TEST={"NAME": url})
        self.manage("test", "--noinput", error="Tests would delete")

        self.configure()
        self.check_rights()
        self.check_migrations()
        self.check_commands()


if "CASSANDRA" in os.environ:
    class OnCassandra(Project):
        """Uses the Apache Cassandra at $CASSANDRA (HOST:PORT). Each command has connections of its own."""

        def choose_database(self):
            return {"NAME": f"cassandra://{os.environ['CASSANDRA']}/{self.keyspace}?timeout=60000&durability=unchecked"}

        def test_site(self):
            self.fill()
            self.check_rows()
            self.python("Reading.objects.create(**{**reading(5), 'celsius': None})", error="IntegrityError")
            self.check_migrations("last_seen")  # Cassandra cannot index a column whose name has a space.
            self.check_commands()

        def test_refused_migrations_change_nothing(self):
            self.check_refused_migrations()


gc.freeze()  # a collection in a child would copy the pages of all those modules
unittest.main()
