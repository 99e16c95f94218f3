"""Comparisons on a strict table whose operand is not in the form that the column returns.

The reference holds the rank of each value, and compares ranks. Ringlet must select the same rows, or refuse.
"""
import random

from script import CONTENTS, DEFINE, KEYSPACE, ROWS, WRITE, Step, either
from values import UUIDS, literal, parse_uuid

STATEMENT_COUNT = 40
MAY_REFUSE_FORM = "/* any form */"
TIMES = [(f"2026-01-0{day + 1} 00:00:00", f"2026-01-0{day + 1}T01:00+01:00", 1767225600000 + day * 86400000) for day in range(2)]
# The forms of two ascending values of each type. The first form is the one that is written.
FORMS = {
    "DATETIME": TIMES, "DATETIME(6)": TIMES, "TIMESTAMP": TIMES,
    "DATE": [("1970-01-01", 2**31), ("1970-01-02", "1970-01-02 00:00:00", 2**31 + 1)],
    "TIME": [("00:00:00", 0), ("10:00:00", "10:00:00.000")],
    "DECIMAL(30,2)": [("9.5", 9.5, "09.5"), ("10", 10, "10.00")],
    "VARINT": [("9", 9, 9.0), ("10", 10, "1e1")],
    "FLOAT": [(1790000000.25,), (1790000001.25,)],
    "FLOAT4": [(0.1,), (0.3,)],
    "BOOLEAN": [(0, "false", "0"), (1, "true", 1.0)],
    "BLOB": [(b"\1", "0x01"), (b"\2", "0x02")],
    "UUID": [(text, text.upper(), parse_uuid(text)) for text in UUIDS[6:]],
    "TIMEUUID": [(text, text.upper(), parse_uuid(text)) for text in UUIDS[:2]],
    "INET": [("9.0.0.1",), ("10.0.0.1",)],
}
SUBJECTS = ["{0}"] * 5 + ["typed.{0}", "({0})", "+{0}", "coalesce({0}, NULL)", "CASE WHEN k < 9 THEN {0} END", "iif(1, {0}, NULL)",
                         "likely({0})", "(SELECT {0})"]
BOUNDS = ["{}"] * 6 + ["(SELECT {})", "coalesce(NULL, {})", "iif(1, {}, NULL)"]
SOURCES = ["typed"] * 3 + ["(SELECT * FROM typed) AS typed"]
TESTS = ["{0} = {1}", "{0} <> {1}", "{0} < {1}", "{1} <= {0}", "{0} IS NOT {1}", "{0} IN ({1}, {1})", "{0} NOT IN ({1}, {1})",
         "{0} NOT BETWEEN {1} AND {1}", "(0, {0}) > (0, {1})", "(0, {0}) NOT IN (VALUES (0, {1}))",
         "(0, {0}) BETWEEN (0, {1}) AND (0, {1})", "CASE {0} WHEN {1} THEN 1 ELSE 0 END"]
CONTEXTS = ["{}", "NOT {}", "NOT (k < 9 AND {})", "({} OR k + 1 = 0)", "iif({}, 1, 0)", "CASE WHEN {} THEN 1 END", "({}) = 1",
            "k-:minus AND NOT {}", "EXISTS (SELECT 1 WHERE {})"]
PARTNER_QUERIES = ["SELECT count(*) FROM partner WHERE v NOT IN (SELECT {} FROM typed)",
                   "SELECT k FROM typed WHERE NOT EXISTS (SELECT 1 FROM partner WHERE v = {})",
                   "SELECT k FROM typed LEFT JOIN partner ON partner.v = typed.{} WHERE v IS NULL",
                   "SELECT k FROM typed WHERE {} NOT IN (SELECT v FROM partner)"]


def generate_comparisons(seed):
    rng = random.Random(f"strict {seed}")
    columns = {f"c{i}": type_name for i, type_name in enumerate(FORMS)}
    definition = ", ".join(map(" ".join, columns.items()))
    yield Step(DEFINE, either(
        f"CREATE VIRTUAL TABLE typed USING ringlet(keyspace='{KEYSPACE}', k INT PRIMARY KEY, {definition}, allow_filtering=1)",
        f"CREATE TABLE typed(k PRIMARY KEY, {', '.join(columns)}) WITHOUT ROWID"))
    for rank in range(2):
        values = ", ".join(either(literal(forms[rank][0]), rank) for forms in FORMS.values())
        yield Step(WRITE, f"INSERT INTO typed VALUES ({rank}, {values})")

    for _ in range(STATEMENT_COUNT):
        name, rank = rng.choice(list(columns)), rng.randrange(2)
        forms = FORMS[columns[name]][rank]
        value, subject = rng.choice(forms), rng.choice(SUBJECTS).format(name)
        test = rng.choice(TESTS).format(subject, rng.choice(BOUNDS).format(either(rng.choice([literal(value), ":v"]), rank)))
        query = f"SELECT k FROM {rng.choice(SOURCES)} WHERE {rng.choice(CONTEXTS).format(test)}"
        if value is forms[0] and subject == name:  # This must not be refused.
            yield Step(CONTENTS, query, {"v": value, "minus": -1})
        else:
            yield Step(ROWS, f"{query} {MAY_REFUSE_FORM}", {"v": value, "minus": -1})

    # The operands come from an ordinary table.
    yield Step(DEFINE, "CREATE TABLE partner(v)")
    for name in (name for name in columns if columns[name].startswith(("DATETIME", "TIMESTAMP", "UUID", "TIMEUUID"))):
        rank, form = rng.randrange(2), rng.randrange(2)
        yield Step(WRITE, "DELETE FROM partner")
        yield Step(WRITE, f"INSERT INTO partner VALUES ({either(literal(FORMS[columns[name]][rank][form]), rank)})")
        for query in PARTNER_QUERIES:
            yield Step(ROWS, f"{query.format(name)} {MAY_REFUSE_FORM}") if form else Step(CONTENTS, query.format(name))
