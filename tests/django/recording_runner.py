"""A runner for Django's own tests that runs those with a database, and writes their outcomes to $RINGLET_DJANGO_RESULTS.

With $RINGLET_DJANGO_COMMITS, TestCase commits each statement instead of rolling the whole test back.
"""

import json
import os
import re

from django.db import connections, transaction
from django.test import TestCase, runner
from django.test.utils import iter_test_cases


class Restorer:
    """Restores the tables that a test has written. Flushing all of them after each test would take hours."""

    WRITE = re.compile(r'\s*(?:INSERT\s.*?INTO|UPDATE|DELETE FROM)\s+"?([^"\s(]+)', re.IGNORECASE)

    def __init__(self, connection):
        self.connection, self.written = connection, set()
        self.original = {table: self.read(table) for table in connection.introspection.table_names()}
        connection.execute_wrappers.append(self)

    def read(self, table):
        with self.connection.cursor() as cursor:
            return cursor.execute(f'SELECT * FROM "{table}"').fetchall()

    def __call__(self, execute, sql, *arguments):
        if match := self.WRITE.match(sql):
            self.written.add(match[1])
        return execute(sql, *arguments)

    def restore(self):
        with self.connection.constraint_checks_disabled(), transaction.atomic(self.connection.alias):
            for table in self.written & set(self.original):
                now, then = self.read(table), self.original[table]
                with self.connection.cursor() as cursor:
                    if not then:
                        cursor.execute(f'DELETE FROM "{table}"')
                        continue
                    for row in set(now) - set(then):  # These are Django's own tables, whose first column is `id`.
                        cursor.execute(f'DELETE FROM "{table}" WHERE id = %s', row[:1])
                    for row in set(then) - set(now):
                        cursor.execute(f'INSERT INTO "{table}" VALUES ({", ".join(["%s"] * len(row))})', row)
        self.written.clear()


def commit_in_test_cases(aliases):
    restorers = {alias: Restorer(connections[alias]) for alias in aliases}

    def restore(test):
        for alias in test._databases_names(include_mirrors=False):
            connections[alias].needs_rollback = False
            restorers[alias].restore()

    TestCase._databases_support_transactions = classmethod(lambda cls: False)
    TestCase._databases_support_savepoints = classmethod(lambda cls: False)
    TestCase._fixture_teardown = restore


class Runner(runner.DiscoverRunner):
    def build_suite(self, *arguments, **options):
        """Omits the tests that use no database, but not the stand-ins for modules that could not be imported."""
        tests = iter_test_cases(super().build_suite(*arguments, **options))
        return self.test_suite(test for test in tests if getattr(test, "databases", test.id().startswith("unittest.")))

    def run_suite(self, suite, **options):
        tests = [test.id() for test in suite]
        if os.environ.get("RINGLET_DJANGO_COMMITS"):
            commit_in_test_cases(self.get_databases(suite))
        result = super().run_suite(suite, **options)

        outcomes = dict.fromkeys(tests, "passed")
        for outcome, entries in ("skipped", result.skipped + result.expectedFailures), ("failed", result.failures + result.errors):
            for test, _ in entries:
                name = getattr(test, "test_case", test).id()
                fixture = re.fullmatch(r"\w+ \((.*)\)", name)  # A failure of setUpClass counts for all tests of the class.
                outcomes.update({each: outcome for each in tests if each.startswith(fixture[1] + ".")} if fixture else
                                {name: outcome} if name in outcomes or outcome == "failed" else {})
        with open(os.environ["RINGLET_DJANGO_RESULTS"], "w") as file:
            json.dump(outcomes, file, indent=0)
        return result
