"""A consumer that rebuilds a table from its change feed alone, by the rules of docs/reference/cdc.md, "Rebuilding a table".

    mirror = Mirror()
    mirror.follow(db, "ks.t")  # or mirror.apply(parse(line)) for each line of `ringlet --json cdc tail`
    print(mirror.get_rows())

Events may be applied in any order and any number of times. A row is a dictionary of its non-null columns, with values as
parse() returns them. Rows are in the table's order. Columns and fields must not be renamed."""
import json
import struct
import time

NEVER = -2 ** 63  # the timestamp of a deletion that has not happened


class Digits(str):
    """A JSON number with a fraction or an exponent. It is kept as text, so no precision is lost."""


def parse(text):
    return json.loads(text, parse_float=Digits)


def serialize(cell):
    """Returns bytes that order the values of one column as their CQL serialization does."""
    value = cell.get("bytes", cell.get("value"))
    if isinstance(value, int) and -2 ** 63 <= value < 2 ** 63:
        return struct.pack(">q", value)
    return value.encode() if isinstance(value, str) else b""  # A marker and a set's element have no value to compare.


def rank(cell):
    """Returns a key by which the winning version of a cell or a row marker is the greatest."""
    if "writetime" not in cell:
        return cell["deletion_ts"], 1
    return cell["writetime"], 0, cell.get("expires", NEVER), -cell.get("ttl", 0), serialize(cell)


def merge(cells, name, cell):
    cells[name] = max(cells.get(name, cell), cell, key=rank)


class Column:
    """All that has been written to one column of one row."""

    def __init__(self):
        self.cells = {}  # by the position of the element; a single cell has the position None
        self.deletion_ts = NEVER  # of a whole collection
        self.shards = {}  # (clock, total) by ID
        self.counter_ts = NEVER

    def apply(self, change):
        if "shards" in change:
            self.counter_ts = max(self.counter_ts, change["writetime"])
            for shard in change["shards"]:
                version = shard["clock"], shard["total"]
                self.shards[shard["id"]] = max(self.shards.get(shard["id"], version), version)
        elif "elements" in change:
            if change["deletion_ts"] is not None:
                self.deletion_ts = max(self.deletion_ts, change["deletion_ts"])
            for element in change["elements"]:
                # Only the column's value shows whether it is an array (list, set) or an object (map, user-defined type).
                merge(self.cells, element["position"], {**element, "is_array": isinstance(change["value"], list)})
        else:
            merge(self.cells, None, change)

    def get_value(self, deleted_ts, now):
        if self.shards:
            is_deleted = self.cells or self.counter_ts <= deleted_ts
            total = sum(total for _, total in self.shards.values())
            return None if is_deleted else (total + 2 ** 63) % 2 ** 64 - 2 ** 63
        deleted_ts = max(deleted_ts, self.deletion_ts)
        live = {position: cell for position, cell in self.cells.items() if is_live(cell, deleted_ts, now)}
        if not live or None in live:
            return live[None]["value"] if live else None
        elements = [live[position] for position in sorted(live)]
        if elements[0]["is_array"]:
            return [element["value"] for element in elements]
        return {format_key(element["key"]): element["value"] for element in elements}


def format_key(key):
    """Returns a scalar as the name of a member of a JSON object."""
    return str(key) if isinstance(key, str) else json.dumps(key)


def is_live(cell, deleted_ts, now):
    return cell.get("writetime", NEVER) > deleted_ts and cell.get("expires", now + 1) > now


class Row:
    def __init__(self, key):
        self.key = key
        self.markers = {}  # at most one, under None
        self.columns = {}


class Mirror:
    def __init__(self):
        self.cursor = None  # of the last event that follow() has read
        self.generation = 0
        self.rows = {}  # by position
        self.deletions = {}  # the timestamp, by first and last position
        self.dropped = {}  # the time of the DROP, by column name

    def follow(self, db, table):
        """Applies the events after self.cursor, and returns them."""
        events = []
        for text, in db.execute("SELECT event FROM ringlet_changes(?, ?)", (table, self.cursor)):
            events.append(parse(text))
            self.apply(events[-1])
            self.cursor = events[-1]["cursor"]
        if self.cursor and not events:  # The cursor must learn of the nodes that have come and gone.
            (self.cursor,), = db.execute("SELECT ringlet_changes_cursor(?, ?)", (table, self.cursor)).fetchall()
        return events

    def apply(self, event):
        for name, ts in event.get("dropped", {}).items():
            self.dropped[name] = max(self.dropped.get(name, NEVER), ts)
        if event["generation"] > self.generation:
            self.generation, self.rows, self.deletions = event["generation"], {}, {}
        if event["generation"] < self.generation:
            return
        if event["op"] in "dr":
            span = event["position"], event["end_position"]
            self.deletions[span] = max(self.deletions.get(span, NEVER), event["writetime"])
        elif event["op"] in "iu":
            row = self.rows.setdefault(event["position"], Row(event["key"]))
            if "marker" in event:
                merge(row.markers, None, event["marker"])
            for name, change in event["after"].items():
                if name not in event["key"]:
                    row.columns.setdefault(name, Column()).apply(change)

    def get_rows(self, now=None):
        """Returns the rows that are live at `now`, in seconds since 1970."""
        now = int(time.time()) if now is None else now
        spans = [(first, last, ts) for (first, last), ts in self.deletions.items() if first != last]
        result, static, is_static_alone = [], {}, False
        for position, row in sorted(self.rows.items()):
            deleted_ts = max([self.deletions.get((position, position), NEVER),
                              *(ts for first, last, ts in spans if first <= position <= last)])
            values = drop_nulls({name: column.get_value(max(deleted_ts, self.dropped.get(name, NEVER)), now)
                                 for name, column in row.columns.items()})
            if position.endswith("08"):  # the static row, which precedes the other rows of its partition
                static, static_prefix, is_static_alone = values, position[:-2], bool(values)
                result += [{**row.key, **values}] * is_static_alone
            elif values or any(is_live(marker, deleted_ts, now) for marker in row.markers.values()):
                if static and position.startswith(static_prefix):
                    values.update(static)
                    if is_static_alone:
                        result.pop()
                is_static_alone = False
                result.append({**row.key, **values})
        return [drop_nulls(row) for row in result]


def drop_nulls(value):
    """Removes the null members of all objects in a value, such as the missing fields of a user-defined type."""
    if isinstance(value, dict):
        return {name: drop_nulls(member) for name, member in value.items() if member is not None}
    return [drop_nulls(element) for element in value] if isinstance(value, list) else value
