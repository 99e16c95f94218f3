"""Test databases: a temporary store for a file, and the keyspace test_NAME for a cluster."""

import atexit
import os
import shutil
import sys
import tempfile
from contextlib import closing
from urllib.parse import unquote, urlsplit

from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.db.backends.base.creation import TEST_DATABASE_PREFIX, BaseDatabaseCreation
from django.db.backends.sqlite3 import creation as sqlite
from django.utils.functional import cached_property

import ringlet
from ringlet.django import pool
from ringlet.sqlite import split_url

#: The live databases whose NAME has been replaced by that of a test database.
_replaced_names = set()


def _with_keyspace(url, keyspace):
    return urlsplit(url)._replace(path=f"/{keyspace}").geturl()


def _without_uri(name):
    """Return the path of a file that is named by a URI, and any other name unchanged."""
    return unquote(urlsplit(name).path) if name.startswith("file:") else name


def _identify(name):
    """Return a value that is equal for two names of one database. A cluster has many addresses."""
    return split_url(name).keyspace.lower() if split_url(name) else os.path.realpath(_without_uri(name))


def _exists(name):
    if not split_url(name):
        return os.path.exists(name) or os.path.exists(f"{name}-ringlet")
    with closing(ringlet.sqlite.connect_mirror(name)) as connection:
        return bool(connection.execute("SELECT 1 FROM sqlite_master").fetchall())


def _remove(name):
    pool.close_all()
    if url := split_url(name):
        with closing(ringlet.sqlite.connect_mirror(name, isolation_level=None)) as connection:
            connection.execute("SELECT ringlet_cql(?)", [f'DROP KEYSPACE IF EXISTS "{url.keyspace}"'])
        return

    if os.path.exists(f"{name}-ringlet"):
        shutil.rmtree(f"{name}-ringlet")
    for path in filter(os.path.exists, [name, f"{name}-wal", f"{name}-shm"]):
        os.remove(path)


class DatabaseCreation(BaseDatabaseCreation):
    is_in_memory_db = staticmethod(sqlite.DatabaseCreation.is_in_memory_db)

    @cached_property
    def _directory(self):
        """An in-memory store could not be shared with threads and parallel workers. This one ends with the process."""
        directory, owner = tempfile.mkdtemp(prefix="ringlet-test-"), os.getpid()
        atexit.register(lambda: os.getpid() == owner and shutil.rmtree(directory, ignore_errors=True))
        return directory

    def _get_test_db_name(self):
        name, chosen = str(self.connection.settings_dict["NAME"]), self.connection.settings_dict["TEST"]["NAME"]
        if chosen and not self.is_in_memory_db(chosen):
            return _without_uri(str(chosen))
        if self.connection.in_cluster and not chosen:
            return _with_keyspace(name, TEST_DATABASE_PREFIX + split_url(name).keyspace)
        return os.path.join(self._directory, "test.db")

    def test_db_signature(self):
        return self.connection.settings_dict["ENGINE"], self._get_test_db_name()

    @staticmethod
    def _check_not_live(name):
        names = [*_replaced_names, *(str(db.settings_dict["NAME"]) for db in connections.all())]
        if _identify(name) in map(_identify, names):
            raise ImproperlyConfigured(f"Tests would delete {name}; choose a TEST NAME that differs from every NAME")

    def _create_test_db(self, verbosity, autoclobber, keepdb=False):
        name = self._get_test_db_name()
        self._check_not_live(name)
        _replaced_names.add(str(self.connection.settings_dict["NAME"]))

        if not keepdb and _exists(name):
            question = f"Type 'yes' if you would like to try deleting the test database '{name}', or 'no' to cancel: "
            if not autoclobber and input(question) != "yes":
                self.log("Tests cancelled.")
                sys.exit(1)
            _remove(name)
        return name

    def _destroy_test_db(self, test_database_name, verbosity):
        _remove(test_database_name)

    # Copies for `test --parallel`.

    def get_test_db_clone_settings(self, suffix):
        name = str(self.connection.settings_dict["NAME"])
        url = split_url(name)
        clone = _with_keyspace(name, f"{url.keyspace}_{suffix}") if url else f"{name}_{suffix}"
        return {**self.connection.settings_dict, "NAME": clone}

    def _clone_test_db(self, suffix, verbosity, keepdb=False):
        settings = self.get_test_db_clone_settings(suffix)
        self._check_not_live(settings["NAME"])
        _remove(settings["NAME"])  # even under keepdb, because the original may have been migrated since
        if not self.connection.in_cluster:
            self.connection.query("SELECT ringlet_backup(%s)", [settings["NAME"]])
            return

        with closing(type(self.connection)(settings, self.connection.alias)) as clone:
            for table in self.connection.introspection.table_names():
                self._clone_table(table, clone)

    def _clone_table(self, table, clone):
        introspection, quote = self.connection.introspection, self.connection.ops.quote_name
        create, indexes = introspection.get_schema_sql(table)
        columns = [*map(quote, introspection.get_stored_columns(table)), "ringlet_ttl"]
        insert = f"INSERT INTO {quote(table)} ({', '.join(columns)}) SELECT {', '.join(['%s'] * len(columns))}"

        # A table that the transaction creates can have any size. The unary plus bypasses Python's converters.
        clone.query("BEGIN")
        clone.query(create % {"table": quote(table)}, None)
        for row in self.connection.query(f"SELECT +{', +'.join(columns)} FROM {quote(table)}"):
            clone.query(insert, row)
        for index in indexes:
            clone.query(index, None)
        clone.query("COMMIT")
