"""Only DATABASES concerns Ringlet. Secrets and addresses come from the environment."""

import os

DATABASES = {
    "default": {
        "ENGINE": "ringlet.django",
        "NAME": os.environ["DATABASE"],  # cassandra://HOST,HOST,HOST/weather
        "USER": "site",
        "PASSWORD": os.environ["DATABASE_PASSWORD"],
        "CONN_MAX_AGE": None,
        "OPTIONS": {"timeout": 30},
    }
}

SECRET_KEY = os.environ["SECRET_KEY"]
ALLOWED_HOSTS = ["127.0.0.1"]
ROOT_URLCONF = "weather.urls"
LOGIN_REDIRECT_URL = "/"

INSTALLED_APPS = ["weather", "django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["console"], "level": "WARNING"},
}
