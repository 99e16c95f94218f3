"""Retries, locks and errors of the Django backend, on three nodes ("default") and embedded ("file").

Without these tests a retry could apply a write twice, lose an object's state, or not happen at all. The conflicts are
real: just before a COMMIT, another connection changes a row that the transaction has locked.
"""

import atexit
import contextlib
import logging
import tempfile
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import django
from asgiref.sync import async_to_sync, sync_to_async
from django.conf import settings

import ringlet
from ringlet.django import Conflict, UnknownOutcome, pool, retry

stack = contextlib.ExitStack()
atexit.register(stack.close)
folder = stack.enter_context(tempfile.TemporaryDirectory())
TIMEOUTS = {f"{name}_timeout": "60s" for name in ("write_request", "read_request", "range_request", "cas_contention")}
cluster = stack.enter_context(ringlet.Cluster(3, options=TIMEOUTS))
stack.callback(pool.close_all)

MIDDLEWARE = [f"django.contrib.{name}Middleware" for name in
              ("sessions.middleware.Session", "auth.middleware.Authentication", "messages.middleware.Message")]
RETRY = ["ringlet.django.RetryMiddleware"]
settings.configure(
    DATABASES={"default": {"ENGINE": "ringlet.django", "NAME": f"{cluster.url}/shop"},
               "file": {"ENGINE": "ringlet.django", "NAME": f"{folder}/shop.db"},
               "sqlite": {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{folder}/plain.db"}},
    INSTALLED_APPS=["shop", *(f"django.contrib.{name}" for name in ("admin", "auth", "contenttypes", "sessions", "messages"))],
    MIGRATION_MODULES=dict.fromkeys(["admin", "auth", "contenttypes", "sessions"]),
    MIDDLEWARE=MIDDLEWARE, ROOT_URLCONF=__name__, SECRET_KEY="for tests", ALLOWED_HOSTS=["testserver"], MEDIA_ROOT=folder,
    DEFAULT_AUTO_FIELD="django.db.models.AutoField", FILE_UPLOAD_MAX_MEMORY_SIZE=1000,
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}],
)
django.setup()
logging.getLogger("django.request").disabled = True

from django.contrib import admin, messages
from django.contrib.auth.models import User
from django.contrib.sessions.backends.db import SessionStore
from django.core.files.uploadedfile import SimpleUploadedFile
from django.core.management import call_command
from django.db import NotSupportedError, connection, connections, transaction
from django.db.models import Count, F, Func
from django.db.models.signals import post_save
from django.http import HttpResponse
from django.test import AsyncClient, Client, override_settings
from django.urls import path
from ringlet.django.compiler import SQLInsertCompiler
from shop.models import Lodger, Photo, Reading, Room, Suite, Tag

view = mock.Mock()
urlpatterns = [path("admin/", admin.site.urls), path("", lambda request: view(request) or HttpResponse())]


async def async_view(request):
    return await sync_to_async(view)(request) or HttpResponse()


urlpatterns.append(path("async", async_view))


def setUpModule():
    global rival
    for alias in connections:
        call_command("migrate", run_syncdb=True, database=alias, verbosity=0)
    connection.query("CREATE VIRTUAL TABLE tripwire USING ringlet(id INT PRIMARY KEY, n INT)")
    connection.query("INSERT INTO tripwire VALUES (1, 0)")
    rival = ringlet.sqlite.connect_mirror(settings.DATABASES["default"]["NAME"], isolation_level=None, timeout=60,
                                          check_same_thread=False)
    stack.callback(rival.close)
    stack.callback(connections.close_all)


@contextlib.contextmanager
def conflicts(count=1):
    """Make the next commits lose a conflict, and check that there were as many."""
    commit, left = type(connections["default"])._commit, [count]

    def interfere(db):
        if db.in_cluster and left[0]:
            left[0] -= 1
            db.query("SELECT ringlet_lock('tripwire', ringlet_key) FROM tripwire WHERE id = 1")
            rival.execute("UPDATE tripwire SET n = n + 1 WHERE id = 1")
        commit(db)

    with mock.patch.object(type(connections["default"]), "_commit", interfere):
        yield
    assert left == [0]


def visit(room, using="default"):
    Room.objects.using(using).filter(pk=room.pk).update(visits=F("visits") + 1)


def in_threads(function, count):
    def run():
        try:
            return function()
        finally:
            connections.close_all()

    with ThreadPoolExecutor(count) as threads:
        return [each.result() for each in [threads.submit(run) for _ in range(count)]]


class Case(unittest.TestCase):
    def setUp(self):
        self.room = Room.objects.create()
        view.reset_mock(side_effect=True)

    def assert_visits(self, count):
        self.assertEqual(Room.objects.get(pk=self.room.pk).visits, count)


class Operations(Case):
    def test_statement(self):
        pending = [f"UPDATE shop_room SET visits = 10 WHERE id = {self.room.pk}"]
        connection.connection.create_function("meanwhile", 1, lambda n: (pending and rival.execute(pending.pop()), n)[1])
        rooms = Room.objects.filter(pk__range=(self.room.pk, self.room.pk + 1))
        rooms.update(visits=Func(F("visits"), function="meanwhile") + 1)
        self.assert_visits(11)

    def test_save_with_parents(self):
        created = []
        post_save.connect(receiver := lambda **signal: created.append(signal["created"]), Suite)
        with conflicts(2):
            suite = Suite.objects.create()
        self.assertEqual((created, Suite.objects.get().pk), ([True], suite.pk))

        with conflicts():
            self.assertEqual(suite.delete(), (2, {"shop.Suite": 1, "shop.Room": 1}))
        self.assertIsNone(suite.pk)
        post_save.disconnect(receiver, Suite)

    def test_bulk_operations_with_iterators(self):
        with conflicts():
            lodgers = Lodger.objects.bulk_create((Lodger() for _ in range(3)), batch_size=2)
        for lodger in lodgers:
            lodger.room = self.room
        with conflicts():
            self.assertEqual(Lodger.objects.bulk_update(objs=iter(lodgers), fields=["room"]), 3)
        self.assertCountEqual(self.room.lodger_set.all(), lodgers)

        with conflicts():
            self.room.lodger_set.set(iter(lodgers[:1]))
        with conflicts():
            self.assertEqual(Room.objects.filter(pk=self.room.pk).delete()[0], 2)

    def test_many_to_many(self):
        with conflicts():
            old, is_new = Tag.objects.get_or_create(name="old")
        with conflicts():
            new, _ = Tag.objects.update_or_create(name="new")
        self.assertTrue(is_new)

        tags = self.room.tags
        for change, expected in ((lambda: tags.add(old), [old]), (lambda: tags.set(iter([new])), [new]),
                                 (lambda: tags.remove(new), []), (tags.clear, [])):
            with conflicts():
                change()
            self.assertEqual(list(tags.all()), expected)

    def test_session(self):
        session = SessionStore()
        for number, save in enumerate([session.save, session.save, async_to_sync(session.asave)]):
            session["number"] = number
            with conflicts():
                save()
            self.assertEqual(SessionStore(session.session_key)["number"], number)

    def test_executemany(self):
        with conflicts(), connection.cursor() as cursor:
            cursor.executemany("UPDATE shop_room SET visits = visits + 1 WHERE id = %s", iter([[self.room.pk]] * 3))
        self.assert_visits(3)


class Blocks(Case):
    def test_atomic_raises_and_recovers(self):
        hook = mock.Mock()
        with conflicts(), self.assertRaises(Conflict) as caught, transaction.atomic():
            visit(self.room)
            transaction.on_commit(hook)
        self.assertTrue(ringlet.sqlite.is_conflict(caught.exception))

        with transaction.atomic():
            visit(self.room)
        self.assert_visits(1)
        hook.assert_not_called()

    def test_decorator_restores_objects(self):
        hook, old, new = mock.Mock(), Lodger.objects.create(), Lodger()

        @retry
        def change(room):
            self.assertEqual((new.pk, new._state.adding), (None, True))
            new.save()
            old.delete()
            room.visits += 1
            room.save()
            transaction.on_commit(hook)

        with conflicts(2):
            change(self.room)
        self.assert_visits(1)
        hook.assert_called_once()

    def test_decorator_gives_up(self):
        with conflicts(), self.assertRaises(Conflict):
            retry(list)(iter([1]))
        with conflicts(), self.assertRaises(Conflict), mock.patch("ringlet.django.transaction.RETRY_S", 0):
            retry(visit)(self.room)
        self.assertRaises(TypeError, retry, async_view)

    def test_conflict_in_a_commit_hook_does_not_repeat_the_block(self):
        def hook():
            with conflicts(), transaction.atomic():
                pass

        self.assertRaises(Conflict, retry(lambda: (visit(self.room), transaction.on_commit(hook))))
        self.assert_visits(1)

    def test_unknown_outcome_is_not_retried(self):
        """The commit to a second store succeeds before the cluster's fails."""
        connection.query(f"CREATE VIRTUAL TABLE temp.here USING ringlet(id INT PRIMARY KEY, node='{folder}/here')")
        self.addCleanup(connection.query, "DROP TABLE temp.here")
        write = mock.Mock(side_effect=lambda: connection.query("INSERT INTO temp.here VALUES (1)"))
        with conflicts(), self.assertRaises(UnknownOutcome) as caught:
            retry(lambda: write())()
        self.assertFalse(ringlet.sqlite.is_conflict(caught.exception))
        write.assert_called_once()

    def test_block_does_not_continue_after_sqlite_has_rolled_back(self):
        with self.assertRaises(transaction.TransactionManagementError), transaction.atomic():
            with self.assertRaises(django.db.IntegrityError):
                connection.query("INSERT OR ROLLBACK INTO tripwire VALUES (1, 0)")
            visit(self.room)
        self.assert_visits(0)


class Locks(Case):
    def test_room_is_not_overbooked(self):
        for alias in "default", "file":
            room, barrier = Room.objects.using(alias).create(), threading.Barrier(4)

            @retry(using=alias)
            def book(first_attempt):
                lodgers = Room.objects.using(alias).select_for_update().get(pk=room.pk).lodger_set
                has_space = lodgers.count() < 2
                if alias == "default" and next(first_attempt(), False):
                    barrier.wait(120)  # all have seen an empty room
                return has_space and bool(lodgers.create())

            self.assertEqual(sum(in_threads(lambda: book(iter([True]).__iter__), 4)), 2)
            self.assertEqual(room.lodger_set.count(), 2)

    def test_which_rows_are_locked(self):
        lodger = Lodger.objects.create(room=self.room)
        lodgers = Lodger.objects.filter(pk=lodger.pk).select_related("room")
        for read, is_locked in ((lodgers.select_for_update().get, True), (lodgers.get, False),
                                (lodgers.select_for_update(of=["self"], no_key=True).get, False),
                                (lodgers.select_for_update(of=["room"]).first, True),
                                (lodgers.select_for_update().values("room__visits").get, True),
                                (Room.objects.select_for_update().filter(pk=self.room.pk).exists, True)):
            with self.assertRaises(Conflict) if is_locked else contextlib.nullcontext(), transaction.atomic():
                self.assertIn(read(), [lodger, True, {"room__visits": 0}])
                rival.execute("UPDATE shop_room SET visits = 0 WHERE id = ?", [self.room.pk])

    def test_outer_join_and_no_rows(self):
        lodger = Lodger.objects.create()
        with transaction.atomic():
            self.assertEqual(Lodger.objects.select_related("room").select_for_update().get(pk=lodger.pk), lodger)
            self.assertEqual(list(Lodger.objects.select_for_update().filter(pk__in=[])), [])
            self.assertEqual(Lodger.objects.select_for_update().filter(room__visits=-1).update(room=None), 0)

    def test_refusals(self):
        Reading.objects.create()
        rooms = Room.objects.select_for_update()
        self.assertRaises(transaction.TransactionManagementError, rooms.first)
        for query in (rooms.select_for_update(nowait=True), rooms.select_for_update(skip_locked=True), rooms.distinct(),
                      rooms.annotate(Count("lodger")), Lodger.objects.filter(room__in=rooms), rooms.union(rooms),
                      Reading.objects.select_for_update()):
            with self.assertRaises(NotSupportedError), transaction.atomic():
                list(query)

        with self.assertRaisesRegex(NotSupportedError, "select_for_update"), transaction.atomic():
            list(Room.objects.raw("SELECT * FROM shop_room " + connections["default"].ops.for_update_sql()))


class Waiting(unittest.TestCase):
    def test_unlogged_mode_ends_with_the_request(self):
        connection.query("SELECT ringlet_batch('unlogged')")
        connection.close_if_unusable_or_obsolete()
        self.assertEqual(connection.query("SELECT ringlet_batch()"), [("logged",)])

    def test_upsert_of_a_row_that_appears_meanwhile(self):
        select = SQLInsertCompiler._select

        def overtake(*args):
            rows = select(*args)
            rival.execute("INSERT OR IGNORE INTO shop_tag(name) VALUES ('raced')")
            return rows

        with mock.patch.object(SQLInsertCompiler, "_select", overtake):
            Tag.objects.bulk_create([Tag(name="raced")], update_conflicts=True, unique_fields=["name"], update_fields=["name"])
        self.assertEqual(Tag.objects.filter(name="raced").count(), 1)

    def test_embedded_atomic_waits(self):
        room = Room.objects.using("file").create()

        def count():
            for _ in range(25):
                with transaction.atomic("file"):
                    mine = Room.objects.using("file").get(pk=room.pk)
                    mine.visits += 1
                    mine.save()

        in_threads(count, 4)
        room.refresh_from_db()
        self.assertEqual(room.visits, 100)

    def test_loop_writes_while_others_do(self):
        for alias in "file", "default":
            rooms = Room.objects.using(alias).bulk_create(Room(visits=-7) for _ in range(5))
            for room in Room.objects.using(alias).filter(visits=-7).iterator(chunk_size=2):
                visit(room, alias)
                in_threads(lambda: visit(room, alias), 1)
                with transaction.atomic(alias):
                    visit(room, alias)
            self.assertEqual([Room.objects.using(alias).get(pk=room.pk).visits for room in rooms], [-4] * 5)


class Views(Case):
    def log_in(self):
        client = Client()
        client.force_login(User.objects.create_superuser(self.id(), first_name="A"))
        return client

    def test_admin(self):
        client = self.log_in()
        with conflicts():
            response = client.post("/admin/shop/tag/add/", {"name": "admin"})
        self.assertEqual((response.status_code, len(messages.get_messages(response.wsgi_request))), (302, 1))
        with conflicts():
            client.post(f"/admin/shop/tag/{Tag.objects.get(name='admin').pk}/delete/", {"post": "yes"})
        self.assertFalse(Tag.objects.filter(name="admin").exists())
        with conflicts():
            client.post("/admin/auth/user/add/", {"username": "new", "usable_password": "false"})
        self.assertTrue(User.objects.filter(username="new").exists())

        for content in b"in memory", b"in a temporary file" * 100:
            with conflicts():
                client.post("/admin/shop/photo/add/", {"file": SimpleUploadedFile("photo", content)})
            with Photo.objects.last().file.open() as file:
                self.assertEqual(file.read(), content)

    def test_middleware_restores_the_request(self):
        def change(request):
            self.assertEqual(request.read(), b"{}")
            request.session["count"] = request.session.get("count", 0) + 1
            request.user.first_name += "n"
            request.user.save()
            messages.info(request, "done")

        view.side_effect = change
        for order in MIDDLEWARE + RETRY, RETRY + MIDDLEWARE:
            User.objects.filter(username=self.id()).delete()
            client = self.log_in()
            with override_settings(MIDDLEWARE=order), mock.patch.dict(connection.settings_dict, ATOMIC_REQUESTS=True):
                with conflicts(2):
                    request = client.post("/", {}, "application/json").wsgi_request
            self.assertEqual((client.session["count"], len(messages.get_messages(request))), (1, 1))
            self.assertEqual(User.objects.get(username=self.id()).first_name, "An")

    def test_middleware_repeats_only_a_view_without_effects(self):
        def post(first):
            view.reset_mock()
            view.side_effect = lambda request: (first(request), transaction.atomic(visit)(self.room))[1]
            with override_settings(MIDDLEWARE=RETRY, DATA_UPLOAD_MAX_MEMORY_SIZE=10), conflicts():
                status = Client(raise_request_exception=False).post("/", "x" * 20, "text/plain").status_code
            return status, view.call_count

        self.assertEqual(post(lambda request: Room.objects.using("sqlite").count()), (200, 2))
        for alias in connections:
            self.assertEqual(post(lambda request: Room.objects.using(alias).create()), (500, 1))
        self.assertEqual(post(lambda request: transaction.on_commit(int)), (500, 1))
        self.assertEqual(post(lambda request: request.read()), (500, 1))
        self.assert_visits(1)

    def test_async_view(self):
        view.side_effect = lambda request: transaction.atomic(visit)(self.room)
        with override_settings(MIDDLEWARE=RETRY):
            with conflicts():
                self.assertEqual(async_to_sync(AsyncClient().get)("/async").status_code, 200)

            view.side_effect = lambda request: (visit(self.room), transaction.atomic(visit)(self.room))[1]
            with conflicts(), self.assertRaises(Conflict):
                async_to_sync(AsyncClient().get)("/async")
        self.assert_visits(2)


if __name__ == "__main__":
    unittest.main()
