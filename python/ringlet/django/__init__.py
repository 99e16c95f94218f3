"""A database backend for Django 5.2 and 6.1 (docs/django.md).

    DATABASES = {"default": {"ENGINE": "ringlet.django", "NAME": "cassandra://shop@10.0.0.1/shop"}}

It is a thin layer over Django's backend for SQLite. NAME is a keyspace's URL, a link or a local file. A model is an
ordinary table unless it has TableOptions.
"""

from ringlet.django.options import TableOptions

__all__ = ["TableOptions"]

#: The remedy for each name that release 0.5.0 exported.
_REMOVED = {
    "retry": "use django.db.transaction.atomic, which now waits for other writers",
    "RetryMiddleware": "remove it from MIDDLEWARE, because transactions now wait for other writers",
    "Conflict": "catch django.db.OperationalError, and test it with ringlet.sqlite.is_conflict",
    "UnknownOutcome": "catch django.db.OperationalError, and pass it to ringlet.sqlite.error_code",
}


def __getattr__(name):
    if name in _REMOVED:  # an import statement would discard the message of an AttributeError
        raise ImportError(f"ringlet.django.{name} has been removed; {_REMOVED[name]} (see docs/django.md)")
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
