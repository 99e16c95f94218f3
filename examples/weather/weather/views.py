from itertools import cycle, groupby

from django.contrib.auth.decorators import login_required
from django.db import transaction
from django.db.models import Count, Max, Min
from django.forms import modelform_factory
from django.shortcuts import redirect, render

from weather.models import Reading, Sensor

SensorForm = modelform_factory(Sensor, fields=["serial", "place"])
COLOURS = ["#d55e00", "#0072b2", "#009e73", "#cc79a7"]


@login_required
def sensors(request):
    """Show the user's sensors with their readings, or register another sensor."""
    form = SensorForm(request.POST or None, instance=Sensor(owner=request.user))
    if form.is_bound:
        # The transaction is serializable, so nobody can take the serial between the check and the insert.
        with transaction.atomic():
            if form.is_valid():
                form.save()
                return redirect("/")

    # Both queries join the two kinds of table, and read only the partitions of this user's sensors.
    own = request.user.sensor_set.order_by("place")
    totals = own.annotate(days=Count("reading__day"), low=Min("reading__low"), high=Max("reading__high"))
    readings = Reading.objects.filter(sensor__owner=request.user).select_related("sensor").order_by("sensor__place", "day")
    return render(request, "sensors.html", {"form": form, "sensors": totals, "chart": readings and draw(readings)})


def draw(readings):
    """Return the coordinates of a chart that has a band from the low to the high of each sensor."""
    days = sorted({reading.day for reading in readings})

    def x(day):
        return round(730 * (day - days[0]).days / max((days[-1] - days[0]).days, 1))

    def y(celsius):
        return round((40 - celsius) * 5)

    bands = []
    for (sensor, group), colour in zip(groupby(readings, lambda reading: reading.sensor), cycle(COLOURS)):
        rows = list(group)
        outline = [f"{x(row.day)},{y(row.high)}" for row in rows] + [f"{x(row.day)},{y(row.low)}" for row in reversed(rows)]
        bands.append({"place": sensor.place, "colour": colour, "points": " ".join(outline)})

    return {
        "bands": bands,
        "months": [(x(day), day) for day in days if day.day == 1],
        "levels": [(y(celsius), celsius) for celsius in range(-20, 41, 10)],
    }
