"""The Django application of django_host.py. Like a real one, it loads Ringlet into every new connection."""
import os

from django.db.backends.signals import connection_created
from django.dispatch import receiver


@receiver(connection_created)
def load_ringlet(connection, **kwargs):
    connection.connection.enable_load_extension(True)
    connection.connection.load_extension(os.environ["RINGLET_BUILD"] + "/ringlet")
    connection.connection.enable_load_extension(False)
