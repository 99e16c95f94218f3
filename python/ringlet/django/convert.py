"""Copies a stopped site of Ringlet 0.5.0 into the new, empty database that its settings now name.

The old database keeps its rows. If the command fails or is interrupted, run it again.
"""

import argparse
import os
import sys
from contextlib import closing
from pathlib import Path

import django
from django.core.management import call_command
from django.db import OperationalError, connections
from django.db.migrations.loader import MigrationLoader

import ringlet
from ringlet.django import tables
from ringlet.django.tables import CONVERSION_MARK, quote, values

_OBJECTS = "SELECT name FROM sqlite_schema WHERE name NOT GLOB 'sqlite_*' AND name <> 'ringlet_owned_tables'"


def _check_source(old):
    if "django_migrations" not in tables.partitioned(old):
        sys.exit("OLD_NAME is not a Django site of Ringlet 0.5.0; pass the NAME that its settings had")

    applied = set(old.execute("SELECT app, name FROM django_migrations").fetchall())
    for name, migration in MigrationLoader(None).graph.nodes.items():
        if name not in applied and not applied.issuperset(migration.replaces or [name]):
            sys.exit(f"The old site lacks the migration {'.'.join(name)}; set it aside until the site is converted")
    if ("ringlet.unconfirmed", "") in applied:
        sys.exit("A migration of the old site was interrupted; run migrate with Ringlet 0.5.0, and follow its advice")


def _list_tables(raw):
    return {*values(raw, _OBJECTS + " AND type = 'table' AND rootpage"), *tables.partitioned(raw)}


def _create_remaining_table(old, new, table):
    """Create a table that no migration has created, such as that of a cache or of an application that was removed."""
    options = values(old, "SELECT sql FROM ringlet_definition(?) WHERE kind = 'option'", table)
    if not tables.key(old, table):
        new.execute(*values(old, "SELECT sql FROM sqlite_schema WHERE name = ?", table))
    elif len(tables.key(old, table)) == 1 and options == ["allow_filtering=1", "short_names='no'"]:
        # The old backend gave these options to the table of a plain CREATE TABLE.
        (definition,) = values(old, "SELECT sql FROM ringlet_as_ordinary(?)", table)
        with new:
            new.execute("BEGIN IMMEDIATE")
            new.execute(f"CREATE TABLE {quote(table)} ({definition})")
            for index in values(old, "SELECT sql FROM ringlet_indexes(?) WHERE origin = 'c'", table):
                new.execute(index)
    else:
        tables.copy_definition(old, new, table)


def _continue_sequence(old, new, table):
    """Skip all keys that the old table has generated, including those of deleted rows."""
    for last_key in values(old, "SELECT CAST(last_key AS INT) FROM ringlet_as_ordinary(?) WHERE last_key", table):
        new.execute("DELETE FROM sqlite_sequence WHERE name = ? AND seq < ?", [table, last_key])
        if not values(new, "SELECT seq FROM sqlite_sequence WHERE name = ?", table):
            new.execute("INSERT INTO sqlite_sequence VALUES (?, ?)", [table, last_key])


def _report_omissions(old, new):
    """Print the indexes, views and triggers that no migration has created."""
    query = "SELECT name, sql FROM sqlite_schema WHERE type <> 'table' AND sql NOT NULL"
    objects = old.execute(query).fetchall()
    for table in tables.partitioned(old):
        objects += old.execute("SELECT name, sql FROM ringlet_indexes(?) WHERE origin = 'c'", [table]).fetchall()

    indexes = {name for table in tables.partitioned(new) for name in values(new, "SELECT name FROM ringlet_indexes(?)", table)}
    for name, sql in objects:
        if {name, tables.index_name(name)} & indexes:
            continue
        if not values(new, "SELECT 1 FROM sqlite_schema WHERE name = ? OR instr(sql, ?)", name, quote(name)):
            print(f"No migration has created {name}; if the site needs it, run this in dbshell (a partitioned table needs ringlet_alter): {sql};")


def convert(old, db):
    """Copy all tables of the DB-API connection `old` to the database of the DatabaseWrapper `db`."""
    _check_source(old)
    with db.connect_as_admin() as new:
        if (existing := _list_tables(new)) and CONVERSION_MARK not in existing:
            sys.exit("The database in the settings has tables; set NAME to a new file or keyspace, and do not run migrate")
        new.execute(f"CREATE TABLE IF NOT EXISTS {CONVERSION_MARK} (unused)")

        # The mark's row says that the schema is complete. From then on, the migration records may be half copied.
        if not values(new, f"SELECT 1 FROM {CONVERSION_MARK}"):
            db.is_converting = True
            try:
                call_command("migrate", database=db.alias, run_syncdb=True, interactive=False, skip_checks=False, verbosity=0)
            except OperationalError as error:
                sys.exit(f"A migration has failed: {error}. If that persists, set NAME to another new file or keyspace")
            new.execute(f"INSERT INTO {CONVERSION_MARK} VALUES (1)")

        for table in sorted(_list_tables(old) - _list_tables(new)):
            _create_remaining_table(old, new, table)
        for table in sorted(_list_tables(old)):
            print(f"{table}: {tables.copy_rows(old, new, table)} rows", flush=True)
            _continue_sequence(old, new, table)

        _report_omissions(old, new)
        for table, rowid, parent, _ in new.execute("PRAGMA foreign_key_check").fetchall():
            print(f"Row {rowid} of {table} refers to a missing row of {parent}; correct it before the next migration")
        new.execute(f"DROP TABLE {CONVERSION_MARK}")


def main():
    parser = argparse.ArgumentParser(prog="python -m ringlet.django.convert", description=__doc__)
    parser.add_argument("settings", metavar="SETTINGS_MODULE", help="the site's settings, such as shop.settings")
    parser.add_argument("old", metavar="OLD_NAME", help="the file or URL that was the NAME of the database")
    parser.add_argument("--database", default="default", help="the alias of the database")
    arguments = parser.parse_args()
    if "://" not in arguments.old and not os.path.exists(arguments.old):
        parser.error(f"{arguments.old} does not exist")

    os.environ["DJANGO_SETTINGS_MODULE"] = arguments.settings
    django.setup()

    # Only a reader can open a store whose tables have the constraints of release 0.5.0.
    name = arguments.old if "://" in arguments.old else Path(arguments.old).resolve().as_uri() + "?mode=ro"
    with closing(ringlet.connect(name, uri=True, isolation_level=None)) as old:
        convert(old, connections[arguments.database])


if __name__ == "__main__":
    main()
