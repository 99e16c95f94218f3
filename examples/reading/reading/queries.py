"""Database queries of the pages and the worker."""

from datetime import timedelta

from django.db.models import Max, Sum
from django.utils import timezone

from reading.models import Chapter, DailyReads, Event, Place, Story


def chapter_key(slug, number):
    """Return the cache key of a chapter."""
    return f"chapter/{slug}/{number}"


def chapters():
    """Return the chapters with the data for their pages. It is the same for every reader, so it can be cached."""
    return Chapter.objects.select_related("story__author").annotate(last=Max("story__chapters__number"))


def most_read():
    """Return the three most opened stories of the last seven days. This sums the counters of all stories, so it is
    meant for the worker."""
    week = [timezone.now().date() - timedelta(days) for days in range(7)]
    stories = Story.objects.filter(daily_reads__day__in=week).annotate(reads=Sum("daily_reads__reads"))
    return stories.order_by("-reads", "title")[:3]


def record(reader, chapter):
    """Record that a reader opened a chapter."""
    now = timezone.now()
    Place.objects.create(reader=reader, story=chapter.story, chapter=chapter.number)
    Event.objects.create(reader=reader, at=now, story=chapter.story, chapter=chapter.number)
    DailyReads.objects.create(day=now.date(), story=chapter.story, reads=1)


def opened_this_week(reader):
    return reader.events.filter(at__gt=timezone.now() - timedelta(days=7)).count()
