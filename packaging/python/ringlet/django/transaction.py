"""Conflicts and retries (docs/decisions/0117).

A statement, one of Django's atomic operations, a decorated function and a view are all repeated by one rule. The error
must be a conflict, its transaction must have ended, and nothing may have been committed since the attempt began.
"""

import contextlib
import contextvars
import copy
import functools
import io
import os
import random
import re
import shutil
import sys
import time
from collections.abc import Iterator
from itertools import islice

from asgiref.sync import iscoroutinefunction, sync_to_async
from django.conf import settings
from django.db import OperationalError, connections, transaction
from django.db.models import Model, QuerySet
from django.db.models.manager import BaseManager
from django.db.utils import DatabaseErrorWrapper
from django.http import HttpRequest, HttpResponse
from django.utils.functional import SimpleLazyObject, cached_property, empty

from ringlet import sqlite

#: No attempt starts later than this many seconds after the first.
RETRY_S = 20

#: Matches a statement that certainly writes nothing.
_is_query = re.compile(r"(?!.*ringlet_(cql|alter))[\s(]*SELECT\b", re.IGNORECASE | re.DOTALL).match

#: The calls of `_Retry.run` that are in progress, outermost first. Async code inherits them.
_running = contextvars.ContextVar("ringlet_retries", default=())


class Conflict(OperationalError):
    """The transaction has lost a conflict or waited too long. It stores nothing, and can be run again."""

    def __init__(self, *args, alias=None):
        super().__init__(*args)
        self.alias = alias  #: The name of the database.


class UnknownOutcome(OperationalError):
    """The write may have taken effect, or may do so later. It is never retried."""


def _forbid_retry():
    for each in _running.get():
        each.is_repeatable = False


def _watch_other_database(execute, sql, params, many, context):
    if not (_is_query(str(sql)) or str(sql).startswith("BEGIN")):
        _forbid_retry()
    return execute(sql, params, many, context)


class _Retry:
    """The attempts at one operation."""

    def __init__(self):
        self.deadline = time.monotonic() + RETRY_S
        self.pause_s = 0.005
        self.is_repeatable = True
        self.undo = []  # functions that restore Python's objects, oldest first

    def pause(self):
        """Wait for a random time, whose limit doubles with each call. Return False if it is time to give up."""
        time.sleep(random.SystemRandom().uniform(0, self.pause_s))
        self.pause_s = min(2 * self.pause_s, 0.5)
        return time.monotonic() < self.deadline

    def is_rolled_back(self, error):
        """Return True if the error is a conflict that has left nothing of the attempt in any database."""
        if not (isinstance(error, Conflict) and error.alias and self.is_repeatable):
            return False
        db = connections[error.alias]
        return db.autocommit and not (db.connection and db.connection.in_transaction)

    def run(self, function, *args, **kwargs):
        with contextlib.ExitStack() as stack:
            for db in () if _running.get() else connections.all():
                if not isinstance(db, TransactionMixin):
                    stack.enter_context(db.execute_wrapper(_watch_other_database))
            stack.callback(_running.reset, _running.set((*_running.get(), self)))

            while True:
                # An enclosing retry also restores these objects, which need not be among its own arguments.
                undo = [step for value in (*args, *kwargs.values()) for step in _remember(value)]
                for each in _running.get():
                    each.undo += undo if each.is_repeatable else ()

                try:
                    return function(*args, **kwargs)
                except Conflict as error:
                    while self.undo and self.is_rolled_back(error):
                        self.undo.pop()()
                    if not (self.is_rolled_back(error) and self.pause()):
                        raise


# The state that a rollback leaves behind in Python.


def _remember(value, is_item=False):
    """Yield the functions that return an argument to its present state."""
    kind = type(value)  # isinstance would evaluate a lazy object
    if issubclass(kind, Model):
        yield functools.partial(setattr, value, "__dict__", Model.__getstate__(value))
    elif issubclass(kind, HttpRequest):
        yield from _remember_request(value)
    elif issubclass(kind, Iterator):
        yield _forbid_retry  # it cannot be rewound
    elif issubclass(kind, QuerySet):
        yield functools.partial(setattr, value, "_result_cache", value._result_cache)
        yield from _remember(value._result_cache)
    elif issubclass(kind, (list, tuple, set, dict)) and not is_item:
        for item in value.values() if isinstance(value, dict) else value:
            yield from _remember(item, is_item=True)


def _remember_request(request):
    for part in (vars(request)[name] for name in ("session", "_messages") if name in vars(request)):
        state = {name: copy.deepcopy(each) if name == "_session_cache" else each[:] if isinstance(each, list) else each
                 for name, each in vars(part).items()}
        yield functools.partial(setattr, part, "__dict__", state)

    user = vars(request).get("user")
    if user is not None:
        yield from _remember(user)
        yield functools.partial(setattr, request, "user", user)
    if type(user) is SimpleLazyObject:
        yield functools.partial(setattr, user, "_wrapped", empty)
    yield functools.partial(_rewind_request, request)


def _rewind_request(request):
    """Make the user, the body and the uploads available again, or forbid the retry."""
    state = vars(request)
    state.pop("_cached_user", None)
    state.pop("_acached_user", None)

    if "_body" in state:
        request._stream = io.BytesIO(request._body)
    elif state.get("_read_started") and not (request.content_type == "multipart/form-data" and "_files" in state):
        _forbid_retry()

    for upload in (each for _, uploads in state["_files"].lists() for each in uploads) if state.get("_files") else ():
        if upload.closed:
            return _forbid_retry()
        upload.seek(0)

        # A storage moves a temporary file away, but it remains open.
        if hasattr(upload, "temporary_file_path") and not os.path.exists(upload.temporary_file_path()):
            with open(upload.temporary_file_path(), "xb", opener=functools.partial(os.open, mode=0o600)) as file:
                shutil.copyfileobj(upload, file)
            upload.seek(0)


# What an application uses.


def retry(function=None, *, using=None):
    """Decorate a function so that it runs in `atomic(using)`, and runs again after a conflict.

    Model instances and requests among its arguments are restored first, and so are the instances that it has saved or
    deleted in a cluster. It runs only once inside another transaction, or if an argument is an iterator.
    """
    if function is None:
        return functools.partial(retry, using=using)
    if iscoroutinefunction(function):
        raise TypeError("atomic() does not support async functions; decorate a plain one and call it with sync_to_async")

    atomic = transaction.atomic(using)(function)
    return functools.wraps(function)(lambda *args, **kwargs: _Retry().run(atomic, *args, **kwargs))


class RetryMiddleware:
    """Runs a view again after a conflict, unless it has committed something or consumed a body that was not kept."""

    def __init__(self, get_response):
        self.get_response = get_response

    def __call__(self, request):
        # Keep a small body, which the view may read as a stream.
        length = str(request.META.get("CONTENT_LENGTH"))
        is_small = length.isdecimal() and int(length) <= (settings.DATA_UPLOAD_MAX_MEMORY_SIZE or 0)
        if is_small and request.content_type != "multipart/form-data" and not request._read_started:
            request.body

        request._ringlet_retry = _Retry()
        return request._ringlet_retry.run(self._respond, request)

    def _respond(self, request):
        response = self.get_response(request)
        if "_ringlet_conflict" in vars(request):
            raise vars(request).pop("_ringlet_conflict")
        return response

    def process_exception(self, request, error):
        """Pass the conflict to `_respond`. Django would convert it to a response on the way, and report it."""
        if request._ringlet_retry.is_rolled_back(error) and time.monotonic() < request._ringlet_retry.deadline:
            request._ringlet_conflict = error
            return HttpResponse(status=503)  # it is discarded; with this status, no session is saved
        return None


# Django's own atomic blocks. A `with` statement cannot be repeated, so the methods that contain one are wrapped.


def _patch(cls, *names):
    def wrap(method):
        @functools.wraps(method)
        def wrapper(*args, **kwargs):
            args = [list(each) if issubclass(type(each), Iterator) else each for each in args]
            if isinstance(kwargs.get("objs"), Iterator):
                kwargs["objs"] = list(kwargs["objs"])
            return _Retry().run(method, *args, **kwargs)

        return wrapper

    for name in names:
        if name in vars(cls) and cls.__module__.startswith("django."):
            setattr(cls, name, wrap(vars(cls)[name]))


def _patch_hierarchy(root, *names):
    """Patch Django's present and future subclasses too. It creates a manager class for each relation."""
    def on_subclass(cls, **options):
        super(root, cls).__init_subclass__(**options)
        _patch(cls, *names)

    classes = [root]
    for cls in classes:
        classes += cls.__subclasses__()
    for cls in set(classes):
        _patch(cls, *names)
    root.__init_subclass__ = classmethod(on_subclass)


def _patch_sessions():
    """A session reports every failed update as if it had been deleted."""
    from django.contrib.sessions.backends.db import SessionStore, UpdateError

    plain_save, plain_asave = SessionStore.save, SessionStore.asave

    def save(self, must_create=False):
        try:
            return plain_save(self, must_create)
        except UpdateError as error:
            if isinstance(error.__context__, (Conflict, UnknownOutcome)):
                raise error.__context__ from error.__context__.__cause__
            raise

    async def asave(self, must_create=False):
        try:
            return await plain_asave(self, must_create)
        except (UpdateError, Conflict) as error:
            if Conflict not in (type(error), type(error.__context__)):
                raise
        return await sync_to_async(SessionStore.save)(self, must_create)

    SessionStore.save, SessionStore.asave = save, asave
    _patch(SessionStore, "save")


@functools.cache
def _patch_django():
    _patch(Model, "save_base", "delete")
    _patch(QuerySet, "bulk_create", "bulk_update", "get_or_create", "update_or_create", "delete")
    _patch_hierarchy(BaseManager, "add", "remove", "clear", "set")
    _patch_sessions()
    if admin := getattr(sys.modules.get("django.contrib.admin"), "ModelAdmin", None):
        _patch_hierarchy(admin, "add_view", "changeform_view", "changelist_view", "delete_view")


# The backend's part.


class _ErrorWrapper(DatabaseErrorWrapper):
    def __exit__(self, kind, error, traceback):
        if not isinstance(error, sqlite.dbapi.Error):
            return

        # Some errors make SQLite roll back. The rest of the block must not commit statement by statement.
        db = self.wrapper
        with contextlib.suppress(sqlite.dbapi.ProgrammingError):  # the connection is closed
            if db.in_atomic_block and db.commit_on_exit and not db.connection.in_transaction:
                db.needs_rollback = True

        if sqlite.is_conflict(error):
            raise Conflict(*error.args, alias=db.alias).with_traceback(traceback) from error

        if isinstance(error, sqlite.dbapi.OperationalError):  # an I/O error, too, may leave a write behind
            _forbid_retry()
        if sqlite.error_code(error) == sqlite.UNKNOWN_OUTCOME:
            raise UnknownOutcome(*error.args).with_traceback(traceback) from error
        super().__exit__(kind, error, traceback)


class Cursor(sqlite.dbapi.Cursor):
    """Repeats a statement outside a transaction after a conflict, and lets a loop over its rows write."""

    db = None  # the DatabaseWrapper
    _rows = None  # an iterator over the rest of the result, once that has been read ahead

    def execute(self, sql, params=()):
        is_alone, may_write = not self.connection.in_transaction, not _is_query(sql)
        self._rows = attempts = None

        # An open query would count as a read of the write, which would fail whenever another connection had committed.
        if is_alone and may_write:
            for cursor in set(self.db._cursors) - {self}:
                cursor._read_ahead()

        while True:
            try:
                super().execute(sql, params)
                if may_write and is_alone and self.description:  # with RETURNING, the last step commits
                    self._rows = iter(super().fetchall())
                break
            except sqlite.dbapi.OperationalError as error:
                # Embedded, a plain SQLITE_BUSY means that the application's own timeout has passed.
                is_lost = sqlite.is_conflict(error) if self.db.in_cluster else sqlite.error_code(error) == sqlite.BUSY_SNAPSHOT
                attempts = attempts or _Retry()
                if not (is_lost and is_alone and not self.connection.in_transaction and attempts.pause()):
                    raise

        if may_write and not self.connection.in_transaction:
            _forbid_retry()
        return self

    def executemany(self, sql, params):
        """Outside a transaction, each row would commit by itself, and a conflict would leave the earlier ones."""
        self._rows = None
        if self.connection.in_transaction or not self.db.autocommit:
            return super().executemany(sql, params)
        return self.db.atomically(functools.partial(super().executemany, sql, params))

    def _read_ahead(self):
        def fail(error):
            raise error
            yield

        if self._rows is None and self.description:
            try:
                self._rows = iter(super().fetchall())
            except sqlite.dbapi.Error as error:
                self._rows = fail(error)

    def __next__(self):
        return super().__next__() if self._rows is None else next(self._rows)

    def fetchone(self):
        return super().fetchone() if self._rows is None else next(self._rows, None)

    def fetchmany(self, size=None):
        size = self.arraysize if size is None else size
        return super().fetchmany(size) if self._rows is None else list(islice(self._rows, size))

    def fetchall(self):
        return super().fetchall() if self._rows is None else list(self._rows)


class TransactionMixin:
    """The hooks of DatabaseWrapper."""

    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        if self.in_cluster:
            _patch_django()

    @cached_property
    def wrap_database_errors(self):
        return _ErrorWrapper(self)

    def _commit(self):
        super()._commit()
        _forbid_retry()

    def on_commit(self, func, robust=False):
        if not self.in_atomic_block:  # it runs at once
            _forbid_retry()
        super().on_commit(func, robust)

    def atomically(self, function):
        """Return the result of a function whose statements stand for a single one."""
        atomic = transaction.atomic(self.alias, savepoint=False)(self.wrap_database_errors(function))
        return _Retry().run(atomic) if self.in_cluster else atomic()
