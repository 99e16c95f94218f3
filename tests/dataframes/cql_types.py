"""Random CQL types and values, with their CQL literals and their Arrow form as bindings/c/README.md specifies it.

A value is what pyarrow.array() takes for the type's storage, so times are integers and maps are lists of pairs.
"""
import decimal
import ipaddress
import math
import struct
import uuid

import pyarrow as pa


def draw_integer(rng, bits):
    limit = 1 << (bits - 1)
    return rng.choice([0, -1, -limit, limit - 1, rng.randrange(100), rng.randrange(-limit, limit)])


def draw_float(rng, code, is_key):
    """Keys are not NaN or -0.0, because the libraries disagree on whether those equal other keys."""
    [value] = struct.unpack(code, rng.randbytes(struct.calcsize(code)))
    special = [0.0, math.inf, -math.inf] + ([] if is_key else [math.nan, -0.0])
    return rng.choice([1.0 if math.isnan(value) else value, rng.randrange(-400, 400) / 4, rng.choice(special)])


def draw_text(rng, alphabet, is_key):
    """A string view stores up to 12 bytes inline."""
    return "".join(rng.choices(alphabet, k=rng.choice([int(is_key), 1, 3, 12, 13, 70])))


def draw_decimal(rng, is_key):
    """Keys have no trailing zeros, because 1.0 and 1.00 are one key."""
    digits = draw_integer(rng, rng.choice([8, 64, 200])) | is_key
    return str(decimal.Decimal(f"{digits}E{rng.choice([0, -2, -5, -50, 7])}"))


def draw_duration(rng, _):
    sign = rng.choice([1, -1])
    return {name: sign * rng.choice([0, 1, rng.getrandbits(bits)])
            for name, bits in [("months", 31), ("days", 31), ("nanoseconds", 63)]}


def quote(text):
    return "'" + text.replace("'", "''") + "'"


def print_float(value):
    return repr(value).replace("inf", "Infinity").replace("nan", "NaN")


def print_duration(value):
    return "-" * (min(value.values()) < 0) + "{}mo{}d{}ns".format(*map(abs, value.values()))


class Type:
    """A type has the attributes `cql`, `arrow` and `children`. draw(rng, is_key) returns a value other than None."""

    def literal(self, value):
        return "null" if value is None else self.print(value)

    def frozen(self):
        return f"frozen<{self.cql}>" if self.kind in ("list", "set", "map", "udt") else self.cql

    def walk(self):
        for child in self.children:
            yield from child.walk()
        yield self


class Scalar(Type):
    children = ()

    def __init__(self, cql, arrow, draw, print=str):
        self.kind, self.cql, self.arrow, self.draw, self.print = cql, cql, arrow, draw, print


SCALARS = {scalar.cql: scalar for scalar in [
    Scalar("boolean", pa.bool_(), lambda r, _: r.random() < 0.5),
    Scalar("tinyint", pa.int8(), lambda r, _: draw_integer(r, 8)),
    Scalar("smallint", pa.int16(), lambda r, _: draw_integer(r, 16)),
    Scalar("int", pa.int32(), lambda r, _: draw_integer(r, 32)),
    Scalar("bigint", pa.int64(), lambda r, _: draw_integer(r, 64)),
    Scalar("float", pa.float32(), lambda r, key: draw_float(r, "f", key), print_float),
    Scalar("double", pa.float64(), lambda r, key: draw_float(r, "d", key), print_float),
    Scalar("text", pa.string(), lambda r, key: draw_text(r, "ab '\"\n,é語🦋", key), quote),
    Scalar("ascii", pa.string(), lambda r, key: draw_text(r, "ab '\\", key), quote),
    Scalar("blob", pa.binary(), lambda r, key: draw_text(r, "\0a\xff", key).encode("latin-1"), lambda v: "0x" + v.hex()),
    Scalar("timestamp", pa.timestamp("ms", "UTC"), lambda r, _: draw_integer(r, 53)),  # DuckDB converts to microseconds
    Scalar("date", pa.date32(), lambda r, _: draw_integer(r, 32), lambda v: str(v + 2**31)),
    Scalar("time", pa.time64("ns"), lambda r, _: draw_integer(r, 64) % (86400 * 10**9)),
    Scalar("uuid", pa.uuid(), lambda r, _: r.randbytes(16), lambda v: str(uuid.UUID(bytes=v))),
    Scalar("timeuuid", pa.uuid(), lambda r, _: uuid.UUID(bytes=r.randbytes(16), version=1).bytes,
           lambda v: str(uuid.UUID(bytes=v))),
    Scalar("decimal", pa.string(), draw_decimal),
    Scalar("varint", pa.string(), lambda r, _: str(draw_integer(r, r.choice([8, 64, 65, 300])))),
    Scalar("inet", pa.string(), lambda r, _: str(ipaddress.ip_address(r.randbytes(r.choice([4, 16])))), quote),
    Scalar("duration", pa.struct({"months": pa.int32(), "days": pa.int32(), "nanoseconds": pa.int64()}),
           draw_duration, print_duration),
]}


class Sequence(Type):
    """A list, a set, or a vector of `size` elements."""

    def __init__(self, kind, item, size=None):
        self.kind, self.item, self.size, self.children = kind, item, size, [item]
        self.cql = f"vector<{item.frozen()}, {size}>" if size else f"{kind}<{item.frozen()}>"
        self.arrow = pa.list_(item.arrow, size or -1)

    def draw(self, rng, is_key):
        if self.kind == "set":
            return draw_distinct(rng, self.item, rng.randrange(4))
        # The elements of a vector cannot be empty, and keys never are.
        return [self.item.draw(rng, is_key or bool(self.size)) for _ in range(self.size or rng.randrange(4))]

    def print(self, value):
        return ("{%s}" if self.kind == "set" else "[%s]") % ", ".join(map(self.item.literal, value))


class Map(Type):
    kind = "map"

    def __init__(self, key, item):
        self.key, self.item, self.children = key, item, [key, item]
        self.cql, self.arrow = f"map<{key.frozen()}, {item.frozen()}>", pa.map_(key.arrow, item.arrow)

    def draw(self, rng, is_key):
        return [(key, self.item.draw(rng, is_key)) for key in draw_distinct(rng, self.key, rng.randrange(4))]

    def print(self, value):
        return "{%s}" % ", ".join(f"{self.key.literal(k)}: {self.item.literal(v)}" for k, v in value)


class Record(Type):
    """A user type if it has a name, and otherwise a tuple."""

    def __init__(self, children, name=None):
        self.kind, self.children = "udt" if name else "tuple", children
        self.fields = dict(zip(["z", "Mixed case", "a"] if name else ["f1", "f2", "f3"], children))
        self.cql = name or "tuple<%s>" % ", ".join(child.frozen() for child in children)
        self.arrow = pa.struct({field: child.arrow for field, child in self.fields.items()})

    def draw(self, rng, is_key):
        return {name: child.draw(rng, is_key) if rng.random() < 0.8 else None for name, child in self.fields.items()}

    def print(self, value):
        if self.kind == "tuple":
            return "(%s)" % ", ".join(child.literal(value[name]) for name, child in self.fields.items())
        return "{%s}" % ", ".join(f'"{name}": {child.literal(value[name])}' for name, child in self.fields.items())

    def create(self):
        return f"CREATE TYPE {self.cql} (%s)" % ", ".join(f'"{n}" {child.frozen()}' for n, child in self.fields.items())


COMPOSITES = ["list", "set", "vector", "map", "tuple", "udt"]


def draw_type(rng, depth, is_key=False, kind=None):
    """Returns a type that is nested at most `depth` levels deep."""
    scalars = [name for name in SCALARS if not (is_key and name == "duration")]
    kind = kind or rng.choice(COMPOSITES if depth and rng.random() < 0.4 else scalars)
    if kind in SCALARS:
        return SCALARS[kind]
    if kind == "map":
        return Map(draw_type(rng, depth - 1, True), draw_type(rng, depth - 1, is_key))
    if kind in ("tuple", "udt"):
        children = [draw_type(rng, depth - 1, is_key) for _ in range(rng.randint(1, 3))]
        return Record(children, f"type{rng.getrandbits(48)}" if kind == "udt" else None)
    return Sequence(kind, draw_type(rng, depth - 1, is_key or kind == "set"), rng.randint(1, 3) if kind == "vector" else None)


def draw_distinct(rng, type, count):
    """Returns at most `count` different keys."""
    return list({normalize(type, key): key for key in (type.draw(rng, True) for _ in range(count))}.values())


def normalize(type, value):
    """Returns a text that identifies a value, including the sign of a zero and the scale of a decimal."""
    if value is None:
        return "null"
    if isinstance(type, Record):
        parts = [normalize(child, value[name]) for name, child in type.fields.items()]
    elif isinstance(type, Map):
        parts = [f"{normalize(type.key, k)}: {normalize(type.item, v)}" for k, v in value]
    elif isinstance(type, Sequence):
        parts = [normalize(type.item, item) for item in value]
    else:
        return repr({"decimal": decimal.Decimal, "inet": ipaddress.ip_address}.get(type.kind, lambda v: v)(value))
    return "[%s]" % ", ".join(sorted(parts) if type.kind in ("set", "map") else parts)


def storage(type):
    """Returns the Arrow type with the same layout whose values Python can hold without loss."""
    if isinstance(type, Record):
        return pa.struct({name: storage(child) for name, child in type.fields.items()})
    if isinstance(type, Map):
        return pa.map_(storage(type.key), storage(type.item))
    if isinstance(type, Sequence):
        return pa.list_(storage(type.item), type.size or -1)
    return {"timestamp": pa.int64(), "time": pa.int64(), "date": pa.int32(), "uuid": pa.binary(16),
            "timeuuid": pa.binary(16)}.get(type.kind, type.arrow)
