"""The models of transaction_tests.py."""

from django.contrib import admin
from django.db import models

from ringlet.django import TableOptions


class Tag(models.Model):
    name = models.CharField(max_length=20, unique=True)


class Room(models.Model):
    visits = models.IntegerField(default=0)
    tags = models.ManyToManyField(Tag, blank=True)


class Suite(Room):
    beds = models.IntegerField(default=2)


class Lodger(models.Model):
    room = models.ForeignKey(Room, models.CASCADE, null=True)


class Photo(models.Model):
    file = models.FileField()


class Reading(models.Model):
    value = models.IntegerField(default=0)

    class Meta:
        constraints = [TableOptions(name="reading", last_write_wins=True)]


admin.site.register([Tag, Photo])
