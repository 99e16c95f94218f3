"""The commands `export` and `import`, which copy a table to and from a Parquet or CSV file with pyarrow."""

import argparse
import ast
import json
import os
import re
import struct
import sys
import tempfile
from decimal import Decimal
from itertools import islice
from typing import Any

from ringlet.errors import RingletError
from ringlet.store import Store, _to_json

try:
    import pyarrow as pa
    from pyarrow import compute, csv, parquet
except ImportError:
    pa = None

_CSV_BLOCK_BYTES = 16 << 20  # pyarrow infers types from the first block
_NUMBER = r"^-?((0|[1-9]\d*)(\.\d+)?(e[-+]\d{1,3})?|nan|inf|infinity|9e999)$"  # SQLite prints infinity as 9e999
_TIMEDELTA = re.compile(r"(-?\d+) days(?: \+?(\d+):(\d\d):(\d\d)(?:\.(\d{1,9}))?)?")
_UNNAMED_INDEX = re.compile(r"__index_level_\d+__")


def _parse(command: str, arguments: list[str]) -> argparse.Namespace:
    def names(text: str) -> list[str]:
        return [name.strip() for name in text.split(",")]

    summary = "Write a table to a file." if command == "export" else "Write a file to a table, and create that if necessary."
    parser = argparse.ArgumentParser(prog=f"python -m ringlet {command}", description=summary)
    add = parser.add_argument
    add("store", help="a database file, a data directory, or the URL of a cluster")
    add("table", help="[KEYSPACE.]TABLE")
    add("file", help="a name that ends in .parquet, .csv or .csv.gz")
    if command == "export":
        add("--columns", type=names, metavar="A,B", help="export only these columns")
        add("--cql-types", action="store_true", help="use the default Arrow types, which hold every value")
    else:
        add("--partition-key", type=names, default=(), metavar="A,B", help="required for a new table")
        add("--clustering-key", type=names, default=(), metavar="A,B")
        add("--with", dest="options", metavar="CQL", help="the options of a new table")
        add("--null", default="", metavar="TEXT", help="a CSV field that means null, besides the empty one")
        add("--escape", default=False, metavar="CHAR", help="the escape character of a CSV file; COPY TO uses a backslash")
        add("--replace", action="store_true", help="drop an existing table, and create it again")
    add("--ttl", action="store_true", help="the file's column ttl has the seconds until each row expires")
    add("--writetime", action="store_true", help="the file's column writetime has each row's write time")
    add("--consistency", metavar="LEVEL", help="the default is LOCAL_QUORUM")
    for flag in ("--secret-file", "--ca", "--certificate", "--key"):
        add(flag, metavar="FILE", help="as for ringlet_connect")
    args = parser.parse_args(arguments)
    if command == "import" and os.path.isdir(args.file):
        parser.error("import reads one file; for a directory, pass pandas.read_parquet(directory) to Store.write")
    if command == "import" and args.replace and not args.partition_key:
        parser.error("--replace requires --partition-key")
    args.is_csv = args.file.endswith((".csv", ".csv.gz"))
    if not args.is_csv and not args.file.endswith(".parquet"):
        parser.error("the name of the file must end in .parquet, .csv or .csv.gz")
    return args


def _needs_text(type: Any) -> bool:
    """Return true for blobs, UUIDs and durations, which pyarrow cannot write as CSV or writes without a unit."""
    is_blob = type in (pa.binary(), pa.large_binary(), pa.uuid()) or pa.types.is_fixed_size_binary(type)
    return bool(is_blob or pa.types.is_duration(type))


def _to_text(column: Any) -> Any:
    """Convert such a column to CQL literals."""
    if pa.types.is_duration(column.type):
        return compute.binary_join_element_wise(column.cast(pa.int64()).cast(pa.string()), column.type.unit, "")
    return pa.array(map(_to_json, column.to_pylist()), pa.string())


def _write_csv(reader: Any, path: str) -> int:
    for field in reader.schema:
        if pa.types.is_nested(field.type):
            raise RingletError(f"CSV cannot hold the nested column {field.name}; use Parquet, or omit it with --columns")
    schema = pa.schema((f.name, pa.string() if _needs_text(f.type) else f.type) for f in reader.schema)
    rows = 0
    with pa.output_stream(path) as file, csv.CSVWriter(file, schema) as writer:
        for batch in reader:
            columns = [c if c.type == t else _to_text(c) for c, t in zip(batch.columns, schema.types)]
            writer.write(pa.record_batch(columns, schema=schema))
            rows += len(batch)
    return rows


def _write_parquet(reader: Any, path: str) -> int:
    rows = 0
    # The minimum and maximum of floats ignore NaN, and make DuckDB and pyarrow skip such rows.
    bounded = [field.name for field in reader.schema if not pa.types.is_floating(field.type)]
    with parquet.ParquetWriter(path, reader.schema, write_statistics=bounded) as writer:
        for batch in reader:
            writer.write(batch)
            rows += len(batch)
    return rows


def _export(store: Store, args: argparse.Namespace) -> int:
    """Replace the file only when the new one is complete."""
    table = store.table(args.table, ttl=args.ttl, writetime=args.writetime, cql_types=args.cql_types)
    if args.is_csv:
        table = table._as_stored()
    with tempfile.TemporaryDirectory(prefix=".ringlet-", dir=os.path.dirname(args.file) or ".") as directory:
        path = os.path.join(directory, os.path.basename(args.file))
        with pa.RecordBatchReader.from_stream(table.select(args.columns) if args.columns else table) as reader:
            rows = (_write_csv if args.is_csv else _write_parquet)(reader, path)
        os.replace(path, args.file)
    return rows


def _is_lossless(texts: Any, target: Any) -> bool:
    """Return true if no string changes its value as `target`, which is int64 or float64. 007 changes, but 1.50 does not."""
    try:
        printed = texts.cast(target).cast(pa.string())
    except pa.ArrowInvalid:
        return False
    differs = compute.not_equal(texts, printed)
    if target == pa.int64():
        return not differs.true_count
    if compute.match_substring_regex(texts, _NUMBER, ignore_case=True).false_count:
        return False
    pairs = zip(texts.filter(differs).to_pylist(), printed.filter(differs).to_pylist())
    return all(new == "nan" or old.endswith("9e999") or Decimal(old) == Decimal(new) for old, new in pairs)


def _choose_types(reader: Any, names: list[str]) -> dict[str, Any]:
    """Read all batches, and return for each named string column the first of int64, float64 and string that is lossless."""
    candidates = {name: [pa.int64(), pa.float64()] for name in names}
    for batch in reader:
        for name, column in zip(batch.schema.names, batch.columns):
            if candidates.get(name):
                texts = column.unique()
                candidates[name] = [target for target in candidates[name] if _is_lossless(texts, target)]
    return {name: targets[0] if targets else pa.string() for name, targets in candidates.items()}


def _respell(text: Any, cql_type: str) -> Any:
    """Translate a field that pandas has printed as a Python object, or a FLOAT[n] of `ringlet sql`. Others stay as they are."""
    if not text:
        return text
    if cql_type == "duration" and (match := _TIMEDELTA.fullmatch(text)):
        days, hours, minutes, seconds = (int(part or 0) for part in match.groups()[:4])
        return f"{(((days * 24 + hours) * 60 + minutes) * 60 + seconds) * 10**9 + int((match[5] or '').ljust(9, '0'))}ns"
    if cql_type.startswith("vector<float,") and re.fullmatch(r"0x([0-9a-f]{8})+", text):
        return json.dumps(_to_json(struct.unpack(f"<{len(text) // 8}f", bytes.fromhex(text[2:]))))
    if re.fullmatch(r"\[[-+.e\d\s]+]", text):  # NumPy omits the commas, and the zero after a point
        return "[" + ", ".join(re.sub(r"\.(?!\d)", ".0", text[1:-1]).split()) + "]"

    try:
        value = ast.literal_eval(text) if "'" in text or "None" in text or text[0] == "(" else None
    except (ValueError, SyntaxError, TypeError):
        return text

    # A CQL literal such as ['it''s'] is also valid in Python, with another meaning. Python prints sets in any order.
    if value is None or sorted(repr(value)) != sorted(text):
        return text
    return _to_json(value) if isinstance(value, bytes) else json.dumps(_to_json(value))


def _respell_batch(batch: Any, stored: dict[str, str]) -> Any:
    columns = []
    for name, column in zip(batch.schema.names, batch.columns):
        cql_type = stored.get(name.lower(), "")
        if cql_type in ("blob", "duration") or "<" in cql_type:
            column = pa.array([_respell(text, cql_type) for text in column.to_pylist()], pa.string())
        columns.append(column)
    return pa.record_batch(columns, schema=batch.schema)


def _read_csv(args: argparse.Namespace, stored: dict[str, str], local_times: set[str]) -> Any:
    """Read the columns of an existing table as text for Ringlet to convert, because inference would turn 007 into 7."""
    parsing = csv.ParseOptions(newlines_in_values=True, escape_char=args.escape)
    conversion = csv.ConvertOptions(null_values=["", args.null], strings_can_be_null=True, quoted_strings_can_be_null=False)
    conversion.true_values, conversion.false_values = ["true", "True", "TRUE"], ["false", "False", "FALSE"]  # not 1 and 0
    reading = csv.ReadOptions(block_size=_CSV_BLOCK_BYTES)
    with csv.open_csv(args.file, reading, parsing, conversion) as sample:
        inferred = pa.schema((field.name or f"__index_level_{i}__", field.type) for i, field in enumerate(sample.schema))
    reading.column_names, reading.skip_rows_after_names = inferred.names, 1
    for field in inferred:  # their text would be shifted to UTC
        if field.name.lower() in local_times and getattr(field.type, "tz", None):
            raise RingletError(f"column {field.name} has a time zone in the file, and none in the table: remove the offsets")

    types = {f.name: pa.string() for f in inferred if f.name.lower() in stored or f.type == pa.null()}
    numeric = [f.name for f in inferred if f.name not in types and f.type in (pa.int64(), pa.float64())]
    if numeric:
        conversion.column_types = types | dict.fromkeys(numeric, pa.string())
        with csv.open_csv(args.file, reading, parsing, conversion) as reader:
            types |= _choose_types(reader, numeric)
    conversion.column_types = types | {name: pa.int64() for name in ("ttl", "writetime") if getattr(args, name)}
    reader = csv.open_csv(args.file, reading, parsing, conversion)
    return pa.RecordBatchReader.from_batches(reader.schema, (_respell_batch(batch, stored) for batch in reader))


def _read_parquet(path: str) -> Any:
    """Read a file, including a named RangeIndex, which pandas saves as metadata rather than as a column."""
    file = parquet.ParquetFile(path)
    schema, batches = file.schema_arrow, file.iter_batches()
    for index in (schema.pandas_metadata or {}).get("index_columns", ()):
        if not isinstance(index, dict) or index["name"] is None or str(index["name"]) in schema.names:
            continue
        values = range(index["start"], index["stop"], index["step"])
        if len(values) == file.metadata.num_rows:  # otherwise the metadata is stale, and pandas ignores it too
            field, rest = pa.field(str(index["name"]), pa.int64()), iter(values)
            schema = schema.append(field)
            batches = (b.append_column(field, pa.array(islice(rest, len(b)), field.type)) for b in batches)
            break
    return pa.RecordBatchReader.from_batches(schema, batches)


def _import(store: Store, args: argparse.Namespace) -> int:
    stored, local_times = {}, set()
    if not args.replace and store._find_if_exists(args.table):
        with pa.RecordBatchReader.from_stream(store.table(args.table, cql_types=True)) as existing:
            stored = {field.name.lower(): field.metadata[b"ringlet.type"].decode() for field in existing.schema}
        with pa.RecordBatchReader.from_stream(store.table(args.table)) as existing:
            local_times = {f.name.lower() for f in existing.schema if pa.types.is_timestamp(f.type) and not f.type.tz}
    reader = _read_csv(args, stored, local_times) if args.is_csv else _read_parquet(args.file)

    # As in Store.write, an index that pandas has saved without a name is not a column, unless the table needs it.
    needed = {*stored, *args.partition_key, *args.clustering_key}
    names = [name for name in reader.schema.names if name in needed or not _UNNAMED_INDEX.fullmatch(name)]
    omitted = [field.type for field in reader.schema if field.name not in names]
    if not all(pa.types.is_integer(type) for type in omitted):
        raise RingletError('the index of pandas has values but no name; save the frame after rename_axis("NAME"), '
                           "or with index=False")
    if omitted:
        print("ringlet: skipping the index of pandas; to import it, save it with a name", file=sys.stderr)
        batches = (batch.select(names) for batch in reader)
        reader = pa.RecordBatchReader.from_batches(pa.schema(map(reader.schema.field, names)), batches)

    return store.write(
        args.table,
        reader,
        replace=args.replace,
        partition_key=args.partition_key,
        clustering_key=args.clustering_key,
        options=args.options,
        ttl_column="ttl" if args.ttl else None,
        writetime_column="writetime" if args.writetime else None,
        progress=sys.stderr.isatty(),
    )


def run(command: str, arguments: list[str]) -> int:
    """Run `export` or `import`, and return the exit status."""
    args = _parse(command, arguments)
    if not hasattr(pa, "uuid"):
        sys.exit(f"ringlet: {command} requires pyarrow 18 or newer: pip install --upgrade pyarrow")
    options = {name: getattr(args, name) for name in ("consistency", "secret_file", "ca", "certificate", "key")}
    try:
        if command == "import":
            os.stat(args.file)  # a mistyped name must not create a store
        with Store(args.store, read_only=command == "export", **options) as store:
            rows = (_export if command == "export" else _import)(store, args)
    except KeyboardInterrupt as error:
        print("ringlet: interrupted.", *getattr(error, "__notes__", ()), file=sys.stderr)
        return 130
    except (RingletError, OSError, pa.ArrowException) as error:
        sys.exit(f"ringlet: {error}")
    print(f"{command}ed {rows:,} rows")
    return 0
