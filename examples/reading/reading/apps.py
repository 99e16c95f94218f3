"""Loads Ringlet into each of Django's SQLite connections."""

import ringlet
from django.apps import AppConfig
from django.conf import settings
from django.db.backends.signals import connection_created

# Imports nothing until a migration has created the keyspace.
IMPORT = """SELECT ringlet_import(row ->> 'keyspace_name')
    FROM ringlet_query('SELECT keyspace_name FROM system_schema.keyspaces WHERE keyspace_name = ''reading''')"""


def open_ringlet(connection, **signal):
    ringlet.load(connection.connection)
    with connection.cursor() as cursor:
        cursor.execute("SELECT ringlet_connect(%s)", [settings.RINGLET_URL])
        cursor.execute(IMPORT)


class ReadingConfig(AppConfig):
    name = "reading"

    def ready(self):
        connection_created.connect(open_ringlet)
