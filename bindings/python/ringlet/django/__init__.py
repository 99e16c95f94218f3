"""A database backend for Django 5.2 and 6.1 (docs/django.md).

    DATABASES = {"default": {"ENGINE": "ringlet.django", "NAME": "cassandra://shop@10.0.0.1/shop"}}

It is a thin layer over Django's backend for SQLite. NAME is a keyspace's URL, a link or a local file. A model is an
ordinary table unless it has TableOptions.
"""

from ringlet.django.options import TableOptions

__all__ = ["TableOptions"]
