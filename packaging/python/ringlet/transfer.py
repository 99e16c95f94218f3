"""The commands `export` and `import`, which copy a table to and from a Parquet or CSV file with pyarrow."""

import argparse
import errno
import os
import sys
import tempfile
from decimal import Decimal
from itertools import islice
from typing import Any

from ringlet.errors import RingletError, StoreError
from ringlet.store import Store

try:
    import pyarrow as pa
    from pyarrow import compute, csv, parquet
except ImportError:
    pa = None

_CSV_BLOCK_BYTES = 16 << 20  # pyarrow infers types from the first block
_NUMBER = r"^-?((0|[1-9]\d*)(\.\d+)?(e[-+]\d{1,3})?|nan|inf|infinity)$"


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
    else:
        add("--partition-key", type=names, default=(), metavar="A,B", help="required for a new table")
        add("--clustering-key", type=names, default=(), metavar="A,B")
        add("--with", dest="options", metavar="CQL", help="the options of a new table")
        add("--null", default="", metavar="TEXT", help="a CSV field that means null, besides the empty one")
    add("--ttl", action="store_true", help="the file's column ttl has the seconds until each row expires")
    add("--writetime", action="store_true", help="the file's column writetime has each row's write time")
    add("--consistency", metavar="LEVEL", help="the default is LOCAL_QUORUM")
    for flag in ("--secret-file", "--ca", "--certificate", "--key"):
        add(flag, metavar="FILE", help="as for ringlet_connect")
    args = parser.parse_args(arguments)
    if command == "import" and os.path.isdir(args.file):
        parser.error("import reads one file; for a directory, pass pandas.read_parquet(directory) to Store.write")
    args.is_csv = args.file.endswith((".csv", ".csv.gz"))
    if not args.is_csv and not args.file.endswith(".parquet"):
        parser.error("the name of the file must end in .parquet, .csv or .csv.gz")
    return args


def _to_text(column: Any) -> Any:
    """Convert blobs or UUIDs, which pyarrow cannot write as CSV, to CQL literals."""
    convert = str if column.type == pa.uuid() else lambda value: "0x" + value.hex()
    return pa.array([None if value is None else convert(value) for value in column.to_pylist()], pa.string())


def _write_csv(reader: Any, path: str) -> int:
    for field in reader.schema:
        if pa.types.is_nested(field.type):
            raise RingletError(f"CSV cannot hold the nested column {field.name}; use Parquet, or omit it with --columns")
    schema = pa.schema((f.name, pa.string() if f.type in (pa.binary(), pa.uuid()) else f.type) for f in reader.schema)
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
    table = store.table(args.table, ttl=args.ttl, writetime=args.writetime)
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
    return all(new == "nan" or Decimal(old) == Decimal(new) for old, new in pairs)


def _choose_types(reader: Any, names: list[str]) -> dict[str, Any]:
    """Read all batches, and return for each named string column the first of int64, float64 and string that is lossless."""
    candidates = {name: [pa.int64(), pa.float64()] for name in names}
    for batch in reader:
        for name, column in zip(batch.schema.names, batch.columns):
            if candidates.get(name):
                texts = column.unique()
                candidates[name] = [target for target in candidates[name] if _is_lossless(texts, target)]
    return {name: targets[0] if targets else pa.string() for name, targets in candidates.items()}


def _read_csv(store: Store, args: argparse.Namespace) -> Any:
    """Read the columns of an existing table as text for Ringlet to convert, because inference would turn 007 into 7."""
    parsing = csv.ParseOptions(newlines_in_values=True)
    conversion = csv.ConvertOptions(null_values=["", args.null], strings_can_be_null=True, quoted_strings_can_be_null=False)
    conversion.true_values, conversion.false_values = ["true", "True", "TRUE"], ["false", "False", "FALSE"]  # not 1 and 0
    reading = csv.ReadOptions(block_size=_CSV_BLOCK_BYTES)
    with csv.open_csv(args.file, reading, parsing, conversion) as sample:
        inferred = sample.schema
    try:
        with pa.RecordBatchReader.from_stream(store.table(args.table)) as existing:
            stored = {name.lower() for name in existing.schema.names}
    except StoreError as error:
        if error.errno != errno.ENOENT:
            raise
        stored = set()
    types = {f.name: pa.string() for f in inferred if f.name.lower() in stored or f.type == pa.null()}
    numeric = [f.name for f in inferred if f.name not in types and f.type in (pa.int64(), pa.float64())]
    if numeric:
        conversion.column_types = types | dict.fromkeys(numeric, pa.string())
        with csv.open_csv(args.file, reading, parsing, conversion) as reader:
            types |= _choose_types(reader, numeric)
    conversion.column_types = types | {name: pa.int64() for name in ("ttl", "writetime") if getattr(args, name)}
    return csv.open_csv(args.file, reading, parsing, conversion)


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
    reader = _read_csv(store, args) if args.is_csv else _read_parquet(args.file)
    return store.write(
        args.table,
        reader,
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
