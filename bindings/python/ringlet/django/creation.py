"""Test databases. One is a temporary local file, whatever NAME is, unless TEST NAME chooses a file or a keyspace."""

import atexit
import os
import shutil
import sys
import tempfile
from contextlib import closing

from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.db.backends.base.creation import BaseDatabaseCreation
from django.db.backends.sqlite3 import creation as sqlite
from django.utils.functional import cached_property

import ringlet
from ringlet.django import tables
from ringlet.django.names import TestName, path_of, url_of
from ringlet.sqlite import split_url

#: The identities of the live databases. The set keeps them when Django replaces their names with those for tests.
_live = set()


def _identify(name):
    """Return a value that is equal for all names of one database. It omits a cluster's addresses, which can differ."""
    if url := url_of(name):
        return url.keyspace.lower()
    if os.path.exists(path_of(name)):
        status = os.stat(path_of(name))
        return status.st_dev, status.st_ino
    return os.path.realpath(path_of(name))


def _check_not_live(name):
    configured = [db.settings_dict["NAME"] for db in connections.all()]
    _live.update(_identify(each) for each in configured if not isinstance(each, TestName))
    if _identify(name) in _live or (url_of(name) and not split_url(name)):
        raise ImproperlyConfigured(
            f"Tests would delete {name.partition('?')[0]}; choose a TEST NAME that is no link and differs from every NAME"
        )


class DatabaseCreation(BaseDatabaseCreation):
    is_in_memory_db = staticmethod(sqlite.DatabaseCreation.is_in_memory_db)

    @cached_property
    def _directory(self):
        """An in-memory store could not be shared with threads and parallel workers. This one ends with the process."""
        directory, owner = tempfile.mkdtemp(prefix="ringlet-test-"), os.getpid()
        atexit.register(lambda: os.getpid() == owner and shutil.rmtree(directory, ignore_errors=True))
        return directory

    def _get_test_db_name(self):
        settings = self.connection.settings_dict
        name = str(settings["TEST"]["NAME"] or ":memory:")

        # Under xdist and tox, pytest-django invents the name test_NAME_SUFFIX, which is neither a path nor a URL.
        if self.is_in_memory_db(name) or name.startswith((f"test_{settings['NAME']}_", ":memory:_")):
            return TestName(os.path.join(self._directory, "test.db"))
        return TestName(path_of(name))

    def test_db_signature(self):
        return self.connection.settings_dict["ENGINE"], self._get_test_db_name()

    def _exists(self, name):
        if not split_url(name):
            return os.path.exists(name) or os.path.exists(f"{name}-ringlet")
        with self.connection.connect_as_admin(name) as raw:
            return bool(tables.values(raw, "SELECT name FROM sqlite_schema") or tables.partitioned(raw))

    def _create_test_db(self, verbosity, autoclobber, keepdb=False):
        name = self._get_test_db_name()
        _check_not_live(name)

        if not keepdb and self._exists(name):
            if not autoclobber and input(f"Type 'yes' to delete the test database '{name}', or 'no' to cancel: ") != "yes":
                sys.exit("Tests cancelled.")
            self._destroy_test_db(name, verbosity)
        return name

    def _destroy_test_db(self, name, verbosity):
        """A keyspace is only emptied, because the role may be unable to create it again."""
        _check_not_live(name)
        if split_url(name):
            with self.connection.connect_as_admin(name) as raw, closing(ringlet.connect()) as empty:
                for table in tables.partitioned(raw):
                    raw.execute(f"DROP TABLE {tables.quote(table)}")
                empty.execute("VACUUM")  # gives it a first page
                empty.backup(raw)
            return

        shutil.rmtree(f"{name}-ringlet", ignore_errors=True)
        for path in filter(os.path.exists, [name, f"{name}-wal", f"{name}-shm"]):
            os.remove(path)

    # Copies for `test --parallel`.

    def get_test_db_clone_settings(self, suffix):
        path, mark, query = str(self.connection.settings_dict["NAME"]).partition("?")
        return {**self.connection.settings_dict, "NAME": TestName(f"{path.rstrip('/')}_{suffix}{mark}{query}")}

    def _clone_test_db(self, suffix, verbosity, keepdb=False):
        """A copy is made again even with --keepdb, so that it has the latest migrations."""
        name = self.get_test_db_clone_settings(suffix)["NAME"]
        self._destroy_test_db(name, verbosity)
        self.connection.close()  # a forked worker must not inherit the store

        with self.connection.connect_as_admin() as source:
            if not split_url(name):
                source.execute("SELECT ringlet_backup(?)", [str(name)]).fetchall()
                return

            with self.connection.connect_as_admin(name) as target:
                source.backup(target)
                for table in tables.partitioned(source):
                    tables.copy_definition(source, target, table)
                    tables.copy_rows(source, target, table)
