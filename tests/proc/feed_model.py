"""Consumers of a change feed for tests, and the table with which to compare them.

    assert normalize(mirror.get_rows()) == read_table(db, "ks.t")"""
import contextlib
import decimal
import ipaddress
import os
import re
import sys

sys.path.append(os.path.dirname(os.path.abspath(__file__)) + "/../../examples/mirror")
from feed_mirror import Digits, Mirror, drop_nulls, parse


class OrderedMirror(Mirror):
    """A consumer that knows no timestamps: each event overrides the earlier ones."""

    time = 0

    def restamp(self, value):
        """Replaces the timestamps in a part of an envelope. A collection is deleted before its elements are written."""
        if isinstance(value, list):
            return list(map(self.restamp, value))
        if not isinstance(value, dict):
            return value
        times = {"writetime": self.time, "clock": self.time, "deletion_ts": self.time - ("elements" in value)}
        return {name: member if name in ("key", "value") or member is None else times.get(name) or self.restamp(member)
                for name, member in value.items()}

    def apply(self, event):
        self.time += 2
        event = self.restamp(event)
        event["dropped"] = {name: self.time for name in event.get("dropped", ())
                            if not re.search(rf'^ +"?{re.escape(name)}"? ', event["ddl"], re.MULTILINE)}
        super().apply(event)


def normalize(value):
    """Removes the differences between the JSON of the feed and that of CQL, which spells exponents, timestamps and IPv6
    addresses differently, and has null for NaN. Outside SQL, the feed has NaN and the infinities as strings."""
    if isinstance(value, dict):
        return drop_nulls({normalize(name): normalize(member) for name, member in value.items()})
    if isinstance(value, list):
        return [normalize(element) for element in value]
    if isinstance(value, Digits):
        return decimal.Decimal(value)
    if not isinstance(value, str):
        return value
    if ":" in value:
        with contextlib.suppress(ValueError):
            return str(ipaddress.IPv6Address(value))
    if value in ("Infinity", "-Infinity"):
        return decimal.Decimal(value.replace("Infinity", "9e999"))
    return None if value == "NaN" else re.sub(r"(-\d\d)T(\d\d:)", r"\1 \2", value)


def read_table(db, table):
    """Returns the normalized rows of a table, in the form of Mirror.get_rows()."""
    return [normalize(parse(row)) for row, in db.execute("SELECT row FROM ringlet_query(?)", (f"SELECT * FROM {table}",))]
