"""Steps of a history, the templates they are made from, and the script format that stores them.

A template is the text of a statement for both databases. Control characters mark the parts that only one database
receives and the parts that the shrinker may delete. A side may consist of several statements separated by NEXT.
"""
import ast
import re

from values import literal

KEYSPACE = "fuzzer"  # A backend may substitute another name.
DEFAULT_KEYSPACE = "public"  # Of definitions that name none. Only embedded stores create it themselves.
NODE = "$NODE"  # The backend substitutes its address or data directory.
NEXT = ";\n"

RINGLET_PART = re.compile("\x01[^\x02]*\x02")
REFERENCE_PART = re.compile("\x03[^\x04]*\x04")
MARKER = re.compile("[\x01-\x06]")

# What a step does, and therefore what is compared in addition to success and the transaction state.
ROWS = "rows"  # A query: the rows in any order.
ORDERED = "ordered"  # A query: the rows in order.
SUBSET = "subset"  # A query with LIMIT but no order: the row count; the second reference query gives the candidates.
CONTENTS = "contents"  # A query that reads a whole table and must not be refused: the rows in any order.
WRITE = "write"  # changes() and last_insert_rowid().
ACTION = "action"  # Nothing else. Transaction control and writes whose changes() is not comparable.
DEFINE = "define"  # A schema change, which must succeed.
SESSION = "session"  # A schema change that lasts as long as a connection. Every connection runs it when it opens.
INDEX = "index"  # CREATE INDEX or DROP INDEX, which may run while the other connection is in a transaction.
EXPIRE = "expire"  # Writes with a TTL of one second. The step ends when their values have expired.
FEED = "feed"  # Reads a whole change feed, from which the table must be rebuilt exactly.
NODETOOL = "nodetool"  # Flush or compaction.
OUTAGE = "outage"  # Starts the stopped node, and stops the one whose index the statement selects, if any.
REOPEN = "reopen"  # Close all connections.
DISCONNECT = "disconnect"  # Close all connections. New ones reach the backend only through node= in table definitions.
QUERIES = (ROWS, ORDERED, SUBSET, CONTENTS)


def ringlet_only(text):
    return f"\x01{text}\x02"


def reference_only(text):
    return f"\x03{text}\x04"


def either(ringlet, reference):
    return f"\x01{ringlet}\x02\x03{reference}\x04"


def optional(text):
    """Marks text whose removal leaves a valid statement with a result that is still fully determined."""
    return f"\x05{text}\x06"


def split_template(template):
    """Returns the text for Ringlet and the text for the reference."""
    return MARKER.sub("", REFERENCE_PART.sub("", template)), MARKER.sub("", RINGLET_PART.sub("", template))


def find_optional_parts(template):
    """Returns the (start, end) offsets of all optional parts, longest first."""
    starts, parts = [], []
    for match in re.finditer("[\x05\x06]", template):
        if match[0] == "\x05":
            starts.append(match.start())
        else:
            parts.append((starts.pop(), match.end()))
    return sorted(parts, key=lambda part: part[0] - part[1])


class Step:
    """One statement, with its named parameters, on connection 0 or 1 of both databases."""

    __slots__ = "kind", "template", "parameters", "connection", "ringlet", "reference"

    def __init__(self, kind, template, parameters=None, connection=0, texts=None):
        self.kind, self.template, self.parameters, self.connection = kind, template, parameters or {}, connection
        self.ringlet, self.reference = texts or split_template(template)


def format_step(step):
    """Returns a step as lines for the sqlite3 shell. Comments carry what only the fuzzer needs."""
    lines = [f"-- step: {step.kind}"]
    if step.reference != step.ringlet:
        lines += [f"-- reference: {text}" for text in step.reference.split(NEXT)]
    for name, value in step.parameters.items():
        if re.search(f":{name}\\b", step.template):
            quoted = literal(value).replace('"', '\\"')
            lines.append(f'.parameter set :{name} "{quoted}"')
    return lines + [f"{text};" for text in step.ringlet.split(NEXT) if text]


def format_script(steps):
    lines, connection = [], 0
    for step in steps:
        if step.connection != connection:
            connection = step.connection
            lines.append(f".connection {connection}")
        lines += format_step(step)
    return "\n".join(lines) + "\n"


def parse_literal(text):
    if text.startswith("'"):
        return text[1:-1].replace("''", "'")
    if text.startswith("x'"):
        return bytes.fromhex(text[2:-1])
    return None if text == "NULL" else ast.literal_eval(text)


def parse_script(text):
    """Returns the steps of a script that format_script wrote. Other comments are ignored."""
    parsed, connection = [], 0
    for line in text.splitlines():
        if line.startswith(".connection "):
            connection = int(line.split()[1])
        elif line.startswith("-- step: "):
            ringlet, reference, parameters = [], [], {}
            parsed.append((line.split()[2], ringlet, reference, parameters, connection))
        elif line.startswith("-- reference:"):
            reference.append(line.partition(":")[2].strip())
        elif match := re.match(r'\.parameter set :(\w+) "(.*)"$', line):
            parameters[match[1]] = parse_literal(match[2].replace('\\"', '"'))
        elif parsed and line.strip() and not line.startswith(("--", ".")):
            ringlet.append(line.removesuffix(";"))
    return [Step(kind, either(NEXT.join(ringlet), NEXT.join(reference or ringlet)), parameters, connection)
            for kind, ringlet, reference, parameters, connection in parsed]
