"""Settings for Django's own tests. $RINGLET_DJANGO_NAME is a cluster's URL, or a directory for Django's SQLite backend."""

import os

import django

location = os.environ["RINGLET_DJANGO_NAME"]
DATABASES = {
    alias: {"ENGINE": "ringlet.django", "NAME": f"{location}/live_{alias}", "TEST": {"NAME": f"{location}/test_{alias}"}}
    for alias in ("default", "other")
}
if "://" not in location:
    for database in DATABASES.values():
        database.update(ENGINE="django.db.backends.sqlite3", OPTIONS={"transaction_mode": "IMMEDIATE"})

SECRET_KEY = "for tests"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
USE_TZ = False
TEST_RUNNER = "recording_runner.Runner"
if django.VERSION < (6,):
    DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
