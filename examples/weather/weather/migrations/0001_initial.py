import datetime
import django.db.models.deletion
import ringlet.django
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = [
        migrations.swappable_dependency(settings.AUTH_USER_MODEL),
    ]

    operations = [
        migrations.CreateModel(
            name="Sensor",
            fields=[
                ("serial", models.SlugField(primary_key=True, serialize=False)),
                ("place", models.CharField(max_length=40, unique=True)),
                ("owner", models.ForeignKey(on_delete=django.db.models.deletion.CASCADE, to=settings.AUTH_USER_MODEL)),
            ],
        ),
        migrations.CreateModel(
            name="Reading",
            fields=[
                (
                    "pk",
                    models.CompositePrimaryKey(
                        "sensor", "day", blank=True, editable=False, primary_key=True, serialize=False
                    ),
                ),
                ("day", models.DateField()),
                ("low", models.FloatField()),
                ("high", models.FloatField()),
                (
                    "sensor",
                    models.ForeignKey(
                        db_constraint=False, on_delete=django.db.models.deletion.DO_NOTHING, to="weather.sensor"
                    ),
                ),
            ],
            options={
                "constraints": [
                    ringlet.django.TableOptions(
                        last_write_wins=True, name="by_sensor", ttl=datetime.timedelta(days=365)
                    )
                ],
            },
        ),
    ]
