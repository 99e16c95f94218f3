"""The Celery application, configured by the settings that begin with CELERY_."""

from celery import Celery

app = Celery("reading")
app.config_from_object("django.conf:settings", namespace="CELERY")
app.autodiscover_tasks()
