"""CQL types as SQL sees them: sample values, conversion on write, and sort order.

Everything here is written from docs/reference/sql.md and shares no code with Ringlet. The reference database calls
`Type.convert` wherever Ringlet converts a written value, and sorts by `Type.sort_key` wherever Ringlet declares a
collation.
"""
import datetime
import decimal
import functools
import ipaddress
import math
import re
import struct

# Results of a conversion that the constraints and triggers of the reference tables act on (see schema.py).
INVALID = b"invalid"  # Ringlet rejects the value.
EMPTY = b"empty"  # An empty collection: it overwrites the old value and then reads as NULL.

NUMBER = re.compile(r" *[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)? *$")
TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d{3}|\.\d{6})?)?(Z|[+-]\d\d:\d\d)?)?$")
TIME = re.compile(r"([01]\d|2[0-3]):([0-5]\d):([0-5]\d)(?:\.(\d{1,9}))?$")
UUID = re.compile(r"([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{32})$", re.IGNORECASE)
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)
MILLISECOND = datetime.timedelta(milliseconds=1)
DAY_OF_EPOCH = 2**31
UUID_TICKS_OF_EPOCH = 0x01B21DD213814000


def literal(value):
    """Returns a Python value as an SQL literal."""
    if value is None:
        return "NULL"
    if isinstance(value, str):
        return "'" + value.replace("'", "''") + "'"
    if isinstance(value, bytes):
        return f"x'{value.hex()}'"
    return repr(value).replace("inf", "9e999")


class Type:
    """One CQL type.

    values     Canonical values, as Ringlet returns them. No two of them compare equal.
    spellings  Other forms of those values. Ringlet accepts them in writes, and they also serve as operands.
    aliases    Forms that Ringlet accepts in writes, but that SQLite can never consider equal to the value.
    outliers   Operands that are not values of the type, mostly of another storage class. Writing one may fail.
    groups     Lists of values that an index may confuse with each other. Some seeds use one of them.
    bounds     Further operands for indexed columns. They are never written.
    parse      Maps an SQL value to a Python value or raises ValueError; `show` maps that to the canonical value.
    order      Maps text to a sort key, for the types that are TEXT in SQL but do not sort as text.
    family     Columns are compared with each other only within a family.
    stored_as  The name of the CQL type, if `name` is valid only in CREATE VIRTUAL TABLE.

A time is spelled in one way by the tables of SQL (NEW_TIMES), and in another by those of CQL and of release 0.4.0
(OLD_TIMES).
    """

    def __init__(self, name, affinity, values, parse, show=None, *, spellings=(), aliases=(), outliers=(), order=None,
                 family=None, can_be_key=True, stored_as=None, groups=(), bounds=()):
        self.name, self.affinity, self.values, self.outliers = name, affinity, values, list(outliers)
        self.parse, self.show, self.order = parse, show or (lambda parsed: parsed), order
        self.family, self.can_be_key = family or name, can_be_key
        self.stored_as, self.groups, self.bounds = stored_as, list(groups), list(bounds)
        self.identifier = re.sub(r"\W+", "_", name).strip("_")
        self.convert = functools.lru_cache(4096, typed=True)(self._convert)
        self.sort_key = functools.lru_cache(4096)(self._sort_key)
        self.spellings = self._group_by_value(spellings)
        self.aliases = self._group_by_value(aliases)
        self.can_be_empty = EMPTY in map(self.convert, self.outliers)

    def _group_by_value(self, forms):
        return {value: [form for form in forms if self.convert(form) == value] for value in self.values}

    def _convert(self, value):
        if value is None:
            return None
        try:
            return self.show(self.parse(value))
        except (ValueError, TypeError, KeyError, OverflowError):
            return INVALID

    def convert_key(self, value):
        """A key refuses the digits that another column drops."""
        stored = self.convert(value)
        if stored in (None, INVALID):
            return stored
        if self.name == "float" and stored != float(value):
            return INVALID
        if self.name.startswith(("timestamp", "datetime")) and (fraction := re.search(r"\.(\d+)", str(value))):
            return INVALID if fraction[1][6 if self.name.endswith("(6)") else 3:].strip("0") else stored
        return stored

    def _sort_key(self, text):
        try:
            return 0, self.order(text)
        except ValueError:
            return 1, text.encode()  # Text that is not a value sorts after all values.

    def collate(self, left, right):
        left, right = self.sort_key(left), self.sort_key(right)
        return (left > right) - (left < right)


def empty_as_null(value):
    """Maps the value that an INSERT supplies for a column whose type is not text."""
    return None if value == "" else value


def require(condition):
    if not condition:
        raise ValueError


def parse_decimal(value):
    require(isinstance(value, (int, float)) or isinstance(value, str) and NUMBER.match(value))
    return decimal.Decimal(str(value).strip())


def parse_integer(value, low=None, high=None):
    number = decimal.Decimal(value) if isinstance(value, float) else parse_decimal(value)
    require(number.is_finite() and number == int(number) and (low is None or low <= number <= high))
    return int(number)


def parse_double(value):
    """Also accepts the text that SQLite stores for an infinity in a TEXT column."""
    return float(value if value in ("Inf", "-Inf") else parse_decimal(value))


def parse_float(value):
    """Rounds to 32 bits, and returns the shortest decimal number that rounds to the same bits."""
    exact = parse_double(value)
    bits = struct.pack("f", exact)
    candidates = (float(f"{struct.unpack('f', bits)[0]:.{digits}g}") for digits in range(6, 10))
    kept = next(candidate for candidate in candidates if struct.pack("f", candidate) == bits)
    require(kept == exact or kept != 0 and not isinstance(value, int))
    return kept


def parse_text(value):
    require(not isinstance(value, bytes))
    return str(value)


def parse_ascii(value):
    require(parse_text(value).isascii())
    return str(value)


def parse_boolean(value):
    if isinstance(value, str):
        return {"0": 0, "1": 1, "false": 0, "true": 1}[value.lower()]
    return parse_integer(value, 0, 1)


def parse_blob(value):
    if isinstance(value, bytes):
        return value
    require(isinstance(value, str) and value.startswith("0x"))
    return bytes.fromhex(value[2:])


def parse_timestamp(value):
    """Returns milliseconds since 1970."""
    if not (isinstance(value, str) and TIMESTAMP.match(value)):
        number = parse_integer(value)
        require(number == 0 or abs(number) >= 10**11)  # A smaller number may be seconds.
        return number
    moment = datetime.datetime.fromisoformat(value.replace("Z", "+00:00"))
    return (moment.replace(tzinfo=moment.tzinfo or datetime.timezone.utc) - EPOCH) // MILLISECOND


def show_timestamp(milliseconds):
    return (EPOCH + milliseconds * MILLISECOND).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def show_datetime(milliseconds):
    return show_timestamp(milliseconds).replace("T", " ").rstrip("Z")


def parse_microseconds(value):
    """Returns microseconds since 1970. A number counts milliseconds."""
    digits = isinstance(value, str) and TIMESTAMP.match(value) and re.search(r"\.\d{3}(\d{3})", value)
    return parse_timestamp(value) * 1000 + (int(digits[1]) if digits else 0)


def show_microseconds(microseconds):
    return str(EPOCH.replace(tzinfo=None) + datetime.timedelta(microseconds=microseconds))


def trim_fraction(text, digits_min):
    """Returns the text of a time with a fraction only if there is one, and then in groups of three digits."""
    whole, fraction = text.split(".")
    while fraction.endswith("000"):
        fraction = fraction[:-3]
    return f"{whole}.{fraction.ljust(digits_min, '0')}" if fraction else whole


def parse_date(value):
    """Returns days since 1970 plus 2**31."""
    if isinstance(value, str) and re.match(r"\d{4}-\d\d-\d\d$", value):
        return (datetime.date.fromisoformat(value) - EPOCH.date()).days + DAY_OF_EPOCH
    return parse_integer(value, DAY_OF_EPOCH - 719528, DAY_OF_EPOCH + 2932896)


def show_date(days):
    return (EPOCH.date() + datetime.timedelta(days - DAY_OF_EPOCH)).isoformat()


def parse_time(value):
    """Returns nanoseconds since midnight."""
    match = isinstance(value, str) and TIME.match(value)
    if not match:
        return parse_integer(value, 0, 0)
    seconds = int(match[1]) * 3600 + int(match[2]) * 60 + int(match[3])
    return seconds * 10**9 + int((match[4] or "").ljust(9, "0"))


def show_time(nanoseconds):
    seconds, fraction = divmod(nanoseconds, 10**9)
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{fraction:09}"


def parse_uuid(value):
    if isinstance(value, str) and UUID.match(value):
        value = bytes.fromhex(value.replace("-", ""))
    require(isinstance(value, bytes) and len(value) == 16)
    return value


def parse_timeuuid(value):
    require(parse_uuid(value)[6] >> 4 == 1)
    return parse_uuid(value)


def show_uuid(data):
    return "-".join(part.hex() for part in (data[:4], data[4:6], data[6:8], data[8:10], data[10:]))


def order_uuid(text):
    """Cassandra's UUIDType: by version, then by time for version 1, then by unsigned bytes."""
    data = parse_uuid(text)
    version = data[6] >> 4
    return version, (data[6:8] + data[4:6] + data[:4] + data[8:] if version == 1 else data)


def order_timeuuid(text):
    """Cassandra's TimeUUIDType: by time, then by signed bytes. A time precedes the UUIDs of its millisecond."""
    if TIMESTAMP.match(text):
        return parse_timestamp(text) * 10000 + UUID_TICKS_OF_EPOCH, ()
    data = parse_timeuuid(text)
    return int.from_bytes(data[6:8] + data[4:6] + data[:4], "big") % 2**60, struct.unpack("8b", data[8:])


def parse_inet(value):
    require(isinstance(value, str))
    return ipaddress.ip_address(value)


def integer_type(name, bits):
    low, high = -2**(bits - 1), 2**(bits - 1) - 1
    return Type(name, "INTEGER", [1, 2, 3, 10, 0, -1, 9, 100, low, high], lambda value: parse_integer(value, low, high),
                spellings=["1", "2", "01", "1.0", 1.0, 2.0, 3.0, "3", " 3", "10", "1e1", "0", "-1", "9", 100.0],
                outliers=[1.5, 2.5, -0.5, "2.5", "abc", "", b"1", 2**40, -2**40, 1e30, -1e30], family="number",
                bounds=[-0.0, 0.5, 9.99, low, high, low - 0.5, high + 0.5])


def floating_type(name, parse):
    return Type(name, "REAL", [1.0, 2.0, 1.5, 10.0, 0.0, -1.0, 2.5, -0.25, 1024.0, 0.1, -math.inf, math.inf], parse,
                spellings=[1, 2, "1", "2.0", "1.5", "1.50", 10, "1e1", 0, -1, "2.5", "0.1", "9e999"],
                outliers=[0.100000001, 1.75, 16777217, "abc", "", b"1"], family="number",
                bounds=[0.0, -0.0, 0, "-0.0", 1e-50, -1e-50, 1e300, -1e300, 0.099999999])


def order_duration(text):
    seconds = {"mo": 30 * 86400, "d": 86400, "h": 3600, "m": 60, "s": 1}
    require(re.fullmatch(r"-?(\d+(mo|[dhms]))+", text))
    length = sum(int(count) * seconds[unit] for count, unit in re.findall(r"(\d+)(mo|[dhms])", text))
    return -length if text[0] == "-" else length


def listed_type(name, values, aliases=None, empty=None, can_be_key=False, order=None):
    """Returns a type whose conversion is a lookup table. `empty` is the spelling that reads back as NULL."""
    table = {**{value: value for value in values}, **(aliases or {}), **({empty: EMPTY} if empty else {})}
    return Type(name, "TEXT", values, table.__getitem__, aliases=list(aliases or ()),
                outliers=["abc", b"1"] + [empty] * 3 * bool(empty), can_be_key=can_be_key, order=order)


UUIDS = ["00000002-0000-1000-8000-00000000000a", "00000001-0001-1000-8000-00000000000a",
         "ffffffff-0000-1000-8000-00000000000a", "00000002-0000-1000-8000-0000000000fa",
         "00000000-0000-1001-8000-00000000000a", "00000002-0000-1000-9f00-00000000000a",
         "00000000-0000-4000-8000-00000000000b", "f0000000-0000-4000-8000-00000000000c"]
UUID_FORMS = dict(spellings=[text.upper() for text in UUIDS] + [text.replace("-", "") for text in UUIDS],
                  aliases=[parse_uuid(text) for text in UUIDS])
TEXTS = ["a", "A", "1", "ab", "01", "b", "2", "a ", "10", "1.0", "B", "", "a%", "it's"]
TERM_LENGTH = 1024  # An index stores only about this many bytes of a value.
LONG_TEXTS = ["a" * length + end for length, end in ((TERM_LENGTH + 5, "b"), (TERM_LENGTH + 5, "B"), (TERM_LENGTH, ""))]
LONG_BOUNDS = ["a" * length for length in range(TERM_LENGTH - 3, TERM_LENGTH + 7, 2)]
TEXT_FORMS = dict(spellings=[1, 2, 10, 1.0], outliers=[b"a", 1.5, "aa", "é", "Ab"], family="number",
                  bounds=["", "B", "E", "e"] + LONG_BOUNDS)
PLACES = ['{"room": "a", "floor": 1}', '{"room": "b", "floor": null}', '{"room": null, "floor": 2}']

INT = integer_type("int", 32)
TEXT = Type("text", "TEXT", TEXTS + ["é", "日本"], parse_text, **TEXT_FORMS,
            groups=[LONG_TEXTS, ["\u00e9", "\u00c9", "e\u0301", "e"]])
COUNTER = Type("counter", "INTEGER", [1, 2, 3, 10, -1, -7], parse_integer, outliers=[1.5, "abc"], family="number")
TYPES = [
    INT,
    TEXT,
    integer_type("tinyint", 8),
    integer_type("smallint", 16),
    integer_type("bigint", 64),
    floating_type("float", parse_float),
    floating_type("double", parse_double),
    Type("ascii", "TEXT", TEXTS, parse_ascii, **TEXT_FORMS, groups=[LONG_TEXTS]),
    Type("varint", "TEXT", ["1", "2", "10", "9", "-1", "0", "100", "-20", "123456789012345678901234567890"],
         parse_integer, str, spellings=[1, 2, 10, 9, -1, 0, "01", "+2", "1e1", 9.0], outliers=[5, "abc", b"1", 1.5],
         order=parse_decimal, family="number"),
    Type("decimal", "TEXT", ["1", "2", "10", "9.5", "1.5", "-1", "0.001", "100", "-20.25", "0.10000000000000000001", "0.00005"],
         parse_decimal, str, spellings=[1, 2, 10, 9.5, 1.5, -1, "01", "+2", 100, 0.00005], outliers=[5, 2.5, "abc", b"1"],
         order=parse_decimal, family="number"),
    Type("boolean", "INTEGER", [0, 1], parse_boolean, spellings=["0", "1", 1.0], aliases=["true", "false", "TRUE"],
         outliers=[2, -1, 0.5, "abc", b"1"], family="number"),
    Type("blob", "BLOB", [b"\0", b"a", b"\xff", b"\0\0", b"1", b"", b"\x7f", b"\x80", b"\xff\0"], parse_blob,
         aliases=["0x00", "0x61", "0xff"], outliers=["a", 1, 1.5, b"b"],
         groups=[[text.encode() for text in LONG_TEXTS], [bytes(TERM_LENGTH + 1), bytes(TERM_LENGTH) + b"\1"]],
         bounds=[text.encode() for text in LONG_BOUNDS] + [b"", bytes(TERM_LENGTH)]),
    Type("timestamp", "TEXT",
         ["2026-01-01T00:00:00.000Z", "2026-01-02T00:00:00.000Z", "2026-01-01T00:00:00.001Z",
          "1970-01-01T00:00:00.000Z", "1969-12-31T23:59:59.999Z", "2026-01-01T10:30:00.000Z"],
         parse_timestamp, show_timestamp,
         spellings=["2026-01-01", "2026-01-02", 1767225600000, 1767225600001, "2026-01-01T01:00:00+01:00", 0,
                    "2026-01-01 10:30:00.000500", "2026-01-01T05:30:00-05:00"],
         outliers=["2025-06-01", 1750000000000, "abc", b"1"], order=parse_timestamp),
    # Milliseconds are only an alias, because the declared type DATETIME has NUMERIC affinity.
    Type("datetime", "NUMERIC",
         ["2026-01-01 00:00:00.000", "2026-01-02 00:00:00.000", "2026-01-01 00:00:00.001", "1970-01-01 00:00:00.000",
          "1969-12-31 23:59:59.999", "2026-01-01 10:30:00.000"],
         parse_timestamp, show_datetime,
         spellings=["2026-01-01", "2026-01-02", "2026-01-01 00:00:00.000999", "2026-01-01 00:00:00.001500",
                    "2026-01-01T01:00:00+01:00", "1969-12-31 23:59:59.999999", "2026-01-01 10:30",
                    "2026-01-01T10:30:00.000Z", "2026-01-01 05:30:00.000001-05:00"],
         aliases=[1767225600000, 1767225600001, 0], outliers=["2025-06-01", "abc", b"1"], order=parse_timestamp,
         stored_as="timestamp"),
    Type("date", "TEXT", ["2026-01-01", "2026-01-02", "1970-01-01", "1969-12-31", "2024-02-29", "2026-10-01"],
         parse_date, show_date, outliers=["2025-06-01", "abc", b"1", DAY_OF_EPOCH + 20454], order=parse_date),
    Type("time", "TEXT", ["00:00:00.000000000", "01:02:03.000000000", "01:02:03.500000000", "10:00:00.000000000",
                          "23:59:59.999999999", "00:00:00.000000009"],
         parse_time, show_time, spellings=["00:00:00", "01:02:03", "01:02:03.5", "10:00:00", 0],
         outliers=["05:00:00", "abc", b"1"], order=parse_time),
    Type("uuid", "TEXT", UUIDS, parse_uuid, show_uuid, outliers=["abc", 5, b"1"], order=order_uuid, **UUID_FORMS),
    Type("timeuuid", "TEXT", UUIDS[:6], parse_timeuuid, show_uuid, outliers=["abc", b"1", UUIDS[6], "1582-10-16", "2026-01-01"],
         order=order_timeuuid, **UUID_FORMS),
    Type("inet", "TEXT", ["10.0.0.9", "10.0.0.10", "9.1.1.1", "192.168.0.1", "::1", "2001:db8::1"], parse_inet, str,
         spellings=["0:0:0:0:0:0:0:1", "2001:DB8::1"], outliers=["10.0.0.5", "abc", b"1"],
         order=lambda text: parse_inet(text).packed),
    listed_type("duration", ["1h30m", "1mo2d3h", "2d", "10s", "-1h"], {"90m": "1h30m"}, order=order_duration),
    listed_type("list<int>", ["[1]", "[2, 1]", "[1, 1, 10]", "[9]"], {"[2,1]": "[2, 1]"}, empty="[]"),
    listed_type("set<text>", ['["a"]', '["a", "b"]', '["B", "c"]'], {'["b","a","b"]': '["a", "b"]'}, empty="[]"),
    listed_type("map<int,text>", ['{"1": "a"}', '{"2": "b", "10": "c"}', '{"1": "b", "2": ""}'],
                {'{"10":"c","2":"b"}': '{"2": "b", "10": "c"}'}, empty="{}"),
    listed_type("map<text,frozen<list<int>>>", ['{"a": [1]}', '{"a": [], "b": [2, 3]}'], empty="{}"),
    listed_type("place", PLACES, {'{"room":"b"}': PLACES[1]}, empty="{}"),
    listed_type("frozen<place>", PLACES, {'{"floor":2}': PLACES[2]}),
    listed_type("frozen<list<int>>", ["[1]", "[9]", "[10]", "[1, 2]", "[]"], {"[1,2]": "[1, 2]"}, can_be_key=True),
    listed_type("frozen<set<int>>", ["[1]", "[2, 10]", "[]"], {"[10,2]": "[2, 10]"}),
    listed_type("tuple<int,text>", ['[1, "a"]', '[9, "a"]', '[10, "b"]', "[1, null]"], {'[1,"a"]': '[1, "a"]'},
                can_be_key=True),
    listed_type("vector<float,2>", ["[1.0, 2.5]", "[0.0, -1.0]"], {"[1,2.5]": "[1.0, 2.5]"}),
]

OLD_TIMES = [type_ for type_ in TYPES if type_.name in ("timestamp", "datetime", "time")]


def respell(old, name, show, parse=None, extra_values=()):
    """Returns a type of time that accepts the texts that the type `old` does, and spells its values with `show`."""
    parse = parse or old.parse
    values = [show(parse(value)) for value in old.values]
    values[2:2] = extra_values
    spellings = old.values + [form for forms in old.spellings.values() for form in forms if isinstance(form, str)]

    def parse_strictly(value):
        require(not NUMBER.match(str(value)))
        return parse(value)

    return Type(name, old.affinity, values, parse_strictly, show, spellings=spellings, outliers=old.outliers, order=parse,
                stored_as=old.stored_as or old.name)


MICROSECONDS = ["2026-01-01 00:00:00.000999", "2026-01-01 00:00:00.001500", "1969-12-31 23:59:59.999999"]
NEW_TIMES = [
    respell(OLD_TIMES[0], "timestamp(3)", lambda ms: trim_fraction(show_datetime(ms), 3)),
    respell(OLD_TIMES[1], "datetime(3)", lambda ms: trim_fraction(show_datetime(ms), 3)),
    respell(OLD_TIMES[2], "time(9)", lambda ns: trim_fraction(show_time(ns), 3)),
    respell(OLD_TIMES[0], "timestamp(6)", show_microseconds, parse_microseconds, MICROSECONDS),
    respell(OLD_TIMES[1], "datetime(6)", show_microseconds, parse_microseconds, MICROSECONDS),
    respell(OLD_TIMES[2], "time(6)", lambda ns: trim_fraction(show_time(ns), 6)),
]
TYPES += NEW_TIMES

# The names that CREATE VIRTUAL TABLE accepts for a CQL type besides its own.
SQLITE_TYPE_NAMES = {
    "bigint": ["INTEGER", "INT8", "UNSIGNED BIG INT"],
    "double": ["REAL", "DOUBLE PRECISION", "FLOAT"],
    "float": ["FLOAT4"],
    "text": ["VARCHAR(1)", "CHARACTER(20)", "CLOB"],
    "boolean": ["BOOL"],
    "decimal": ["DECIMAL(30,2)"],
    "timestamp(3)": ["TIMESTAMP", "TIMESTAMP(3)"],
    "datetime(3)": ["DATETIME", "DATETIME(0)"],
    "time(9)": ["TIME", "TIME(9)"],
}
