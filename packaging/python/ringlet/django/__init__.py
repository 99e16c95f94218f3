"""A database backend for Django 5.2 and 6.1 (docs/django.md).

    DATABASES = {"default": {"ENGINE": "ringlet.django", "NAME": "app.db"}}

It extends Django's backend for SQLite, whose SQL it shares, and makes every table a Ringlet table. NAME is a file, or a
cluster's URL with a keyspace.
"""

from ringlet.django.options import TableOptions
from ringlet.django.transaction import Conflict, RetryMiddleware, UnknownOutcome, retry

__all__ = ["Conflict", "RetryMiddleware", "TableOptions", "UnknownOutcome", "retry"]
