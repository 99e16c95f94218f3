"""Compiles a Table to CREATE VIRTUAL TABLE. A temporary table remains an ordinary one."""

from datetime import timedelta
from typing import Any, Optional

from sqlalchemy import Column, Index, Table, exc, insert, schema
from sqlalchemy.dialects.sqlite.base import SQLiteDDLCompiler

from ringlet.sqlalchemy import tokens
from ringlet.sqlalchemy.compiler import NEXT

#: The dialect's options, which have the prefix `ringlet_`, with their defaults.
OPTIONS = [
    (Table, {"partition_key": (), "clustering": (), "ttl": None, "last_write_wins": False, "options": None}),
    (Column, {"type": None}),
    (Index, {"cql": False}),  # set by reflection
]

# A table without a primary key is one partition, in the order of insertion (docs/decisions/0119).
HIDDEN_KEY = {
    "ringlet_partition": "INT HIDDEN DEFAULT 0",
    "ringlet_order": "TIMEUUID HIDDEN DEFAULT (ringlet_timeuuid())",
}


def _list_key(table: Table, quote: Any) -> str:
    """Return the columns of the PRIMARY KEY clause: the partition key, the clustering columns, and the rest."""
    options, unused = table.dialect_options["ringlet"], {column.key: column for column in table.primary_key}

    def take(name: str) -> str:
        key = next((column.key for column in unused.values() if name in (column.key, column.name)), None)
        if key is None:
            raise exc.CompileError(
                f"{table.name}: ringlet_partition_key and ringlet_clustering take lists of distinct columns of the "
                f"primary key, not {name!r}"
            )
        return str(quote(unused.pop(key).name))

    partition = [take(name) for name in options["partition_key"] or list(unused)[:1]]
    clustering = [take(name[1:]) + " DESC" if name[0] == "-" else take(name) for name in options["clustering"]]
    if not partition:
        return ", ".join(HIDDEN_KEY)

    first = partition[0] if len(partition) == 1 else f"({', '.join(partition)})"
    return ", ".join([first, *clustering, *(take(name) for name in list(unused))])


def _list_options(table: Table) -> list[str]:
    options = table.dialect_options["ringlet"]
    ttl = options["ttl"].total_seconds() if isinstance(options["ttl"], timedelta) else options["ttl"]
    if isinstance(ttl, float) and ttl.is_integer():
        ttl = int(ttl)

    # The short names of the hidden columns would hide those of an outer table in a subquery.
    values = {"allow_filtering": 1, "short_names": "no", "ttl": ttl, **(options["options"] or {})}
    if options["last_write_wins"]:
        values["last_write_wins"] = 1
    return [f"{name}={tokens.quote_string(str(value))}" for name, value in values.items() if value is not None]


class DDLCompiler(SQLiteDDLCompiler):
    def visit_create_table(self, create: Any, **kw: Any) -> str:
        table = create.element
        text = super().visit_create_table(create, **kw)
        if table._prefixes:
            return text

        head, name, rest = text.partition(self.preparer.format_table(table) + " (")
        arguments = [rest[: rest.rindex(")")].rstrip()]
        if not table.primary_key:
            arguments += [f"{column} {definition}" for column, definition in HIDDEN_KEY.items()]
            arguments.append(f"PRIMARY KEY ({_list_key(table, self.preparer.quote)})")
        arguments.append(", ".join(_list_options(table)))

        head = head.replace("TABLE", "VIRTUAL TABLE")
        return f"{head}{name[:-1]}USING ringlet(" + ", \n\t".join(arguments) + "\n)\n\n"

    def visit_create_table_as(self, element: Any, **kw: Any) -> str:
        if element.temporary:
            return super().visit_create_table_as(element, **kw)

        copy = insert(element.table).from_select(element.table.c.keys(), element.selectable)
        create = self.process(schema.CreateTable(element.table))
        return create + NEXT + self.sql_compiler.process(copy, literal_binds=True)

    def get_column_specification(self, column: Any, **kw: Any) -> str:
        text = super().get_column_specification(column, **kw)
        name = self.preparer.format_column(column) + " "
        usual = self.type_compiler.process(column.type, type_expression=column)

        # Only a key of the type INTEGER is generated, and that has 64 bits.
        is_generated = column is getattr(column.table, "autoincrement_column", None)
        declared = column.dialect_options["ringlet"]["type"] or ("INTEGER" if is_generated else usual)
        text = name + declared + text[len(name + usual) :]
        return text.replace(" PRIMARY KEY AUTOINCREMENT", " PRIMARY KEY ON CONFLICT ABORT AUTOINCREMENT")

    def visit_primary_key_constraint(self, constraint: Any, **kw: Any) -> Optional[str]:
        text: Optional[str] = super().visit_primary_key_constraint(constraint, **kw)
        is_blind = constraint.table.dialect_options["ringlet"]["last_write_wins"]
        return text + " ON CONFLICT ABORT" if text and not is_blind and text.endswith(")") else text

    def define_primary_key_body(self, constraint: Any, **kw: Any) -> str:
        return f"PRIMARY KEY ({_list_key(constraint.table, self.preparer.quote)})"

    def visit_foreign_key_constraint(self, constraint: Any, **kw: Any) -> None:
        return None

    def visit_create_index(self, create: Any, *args: Any, **kw: Any) -> str:
        # In a cluster, a rebuilt table inherits the indexes that CQL has created.
        if create.element.dialect_options["ringlet"]["cql"]:
            create = schema.CreateIndex(create.element, if_not_exists=True)
        return super().visit_create_index(create, *args, **kw)  # type: ignore[no-any-return]
