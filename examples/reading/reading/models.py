"""Published content is in SQLite. Data that grows with every chapter view is in Ringlet's tables, which
migrations/0002_ringlet.py creates."""

from django.conf import settings
from django.db import models


class Author(models.Model):
    name = models.CharField(max_length=100)
    followers = models.ManyToManyField(settings.AUTH_USER_MODEL, related_name="follows")


class Story(models.Model):
    author = models.ForeignKey(Author, models.CASCADE, related_name="stories")
    title = models.CharField(max_length=200)
    slug = models.SlugField(unique=True)


class Chapter(models.Model):
    story = models.ForeignKey(Story, models.CASCADE, related_name="chapters")
    number = models.PositiveSmallIntegerField()
    title = models.CharField(max_length=200)
    text = models.TextField()

    class Meta:
        constraints = [models.UniqueConstraint(fields=["story", "number"], name="one_chapter_for_each_number")]


class Place(models.Model):
    """A reader's position in a story. Creating it again overwrites the position."""

    pk = models.CompositePrimaryKey("reader", "story")
    reader = models.ForeignKey(settings.AUTH_USER_MODEL, models.DO_NOTHING, related_name="places")
    story = models.ForeignKey(Story, models.DO_NOTHING, related_name="+")
    chapter = models.IntegerField()

    class Meta:
        managed = False
        db_table = '"reading"."places"'


class Event(models.Model):
    """Records that a reader opened a chapter. It expires after a year."""

    pk = models.CompositePrimaryKey("reader", "at")
    reader = models.ForeignKey(settings.AUTH_USER_MODEL, models.DO_NOTHING, related_name="events")
    at = models.DateTimeField()
    story = models.ForeignKey(Story, models.DO_NOTHING, related_name="+")
    chapter = models.IntegerField()

    class Meta:
        managed = False
        db_table = '"reading"."events"'


class DailyReads(models.Model):
    """A counter of how often a story was opened on a day. Creating it again increments it."""

    pk = models.CompositePrimaryKey("day", "story")
    day = models.DateField()
    story = models.ForeignKey(Story, models.DO_NOTHING, related_name="daily_reads")
    reads = models.IntegerField()

    class Meta:
        managed = False
        db_table = '"reading"."daily_reads"'
