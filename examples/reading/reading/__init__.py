"""The worker and the web server use the same Celery application."""

from reading.celery import app as celery_app

__all__ = ["celery_app"]
