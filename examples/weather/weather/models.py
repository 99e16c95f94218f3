from datetime import timedelta

from django.conf import settings
from django.db import models
from ringlet.django import TableOptions


class Sensor(models.Model):
    """An ordinary table. It changes seldom, and needs a foreign key and a unique constraint."""

    serial = models.SlugField(primary_key=True)
    place = models.CharField(max_length=40, unique=True)
    owner = models.ForeignKey(settings.AUTH_USER_MODEL, models.CASCADE)


class Reading(models.Model):
    """A partitioned table. Any number of devices write it at once, each to its own partition, and its rows expire."""

    pk = models.CompositePrimaryKey("sensor", "day")
    sensor = models.ForeignKey(Sensor, models.DO_NOTHING, db_constraint=False)
    day = models.DateField()
    low = models.FloatField()
    high = models.FloatField()

    class Meta:
        constraints = [TableOptions(name="by_sensor", ttl=timedelta(days=365), last_write_wins=True)]
