"""Settings for Django's own tests. $RINGLET_DJANGO_NAME is a cluster's URL, "sqlite" for the reference, or empty."""

import os

import django

name = os.environ.get("RINGLET_DJANGO_NAME", "")
DATABASES = {
    alias: {"ENGINE": "django.db.backends.sqlite3"} if name == "sqlite" else
           {"ENGINE": "ringlet.django", "NAME": f"{name}/{alias}_db" if name else ""}
    for alias in ("default", "other")
}
SECRET_KEY = "for tests"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
USE_TZ = False
TEST_RUNNER = "recording_runner.Runner"
if django.VERSION < (6,):
    DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
