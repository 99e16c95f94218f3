"""Models over Ringlet's tables. Each Plain model has the same fields in an ordinary table that Django defines."""
import decimal
import uuid

from django.db import models


class OrderFields(models.Model):
    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    name = models.CharField(max_length=40)
    at = models.DateTimeField()
    price = models.DecimalField(max_digits=10, decimal_places=2, null=True, blank=True)
    quantity = models.IntegerField(db_default=1)
    paid = models.BooleanField(default=False)
    due = models.DateField(null=True, blank=True)
    opens = models.TimeField(null=True, blank=True)
    weight = models.FloatField(null=True, blank=True)
    wait = models.DurationField(null=True, blank=True)
    details = models.JSONField(null=True, blank=True)
    label = models.BinaryField(null=True)

    class Meta:
        abstract = True
        managed = False


class Order(OrderFields):
    pass


class PlainOrder(OrderFields):
    pass


class ReadingFields(models.Model):
    pk = models.CompositePrimaryKey("sensor", "ts")
    sensor = models.TextField()
    ts = models.DateTimeField()
    celsius = models.FloatField()

    class Meta:
        abstract = True
        managed = False


class Reading(ReadingFields):
    pass


class PlainReading(ReadingFields):
    pass


class ExactDecimalField(models.DecimalField):
    """A field for a DECIMAL without a size, whose values are text with every digit."""

    ringlet_collation = "ringlet_decimal"

    def get_internal_type(self):
        return "TextField"

    def from_db_value(self, value, expression, connection):
        return None if value is None else decimal.Decimal(str(value))


class Account(models.Model):
    """The only model whose table may not be scanned."""
    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    balance = ExactDecimalField(max_digits=30, decimal_places=4)
    owner = models.TextField()

    class Meta:
        managed = False


class PlainNote(models.Model):
    account = models.ForeignKey(Account, models.CASCADE, db_constraint=False)

    class Meta:
        managed = False
