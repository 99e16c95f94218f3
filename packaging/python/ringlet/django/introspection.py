"""Describes tables by Ringlet's listings, because SQLite's pragmas omit the constraints of a virtual table."""

import json
import re

from django.db.backends.sqlite3 import introspection as sqlite
from django.db.models import Index

#: The field for each type name that Django's SQLite backend does not know.
_FIELDS = {
    "double": "FloatField",
    "float": "FloatField",
    "float4": "FloatField",
    "int2": "SmallIntegerField",
    "json": "JSONField",
    "numeric": "DecimalField",
    "timestamp": "DateTimeField",
    "tinyint": "SmallIntegerField",
    "uuid": "UUIDField",
}


class _FieldsByType(sqlite.FlexibleFieldLookupDict):
    base_data_types_reverse = {**sqlite.FlexibleFieldLookupDict.base_data_types_reverse, **_FIELDS}


def _constraint(columns, **properties):
    plain = {"primary_key": False, "unique": False, "foreign_key": None, "check": False, "index": False}
    return {"columns": columns, **plain, **properties}


class DatabaseIntrospection(sqlite.DatabaseIntrospection):
    """A table that is not Ringlet's, such as a view, is left to SQLite's introspection."""

    data_types_reverse = _FieldsByType()

    def get_table_list(self, cursor):
        return [table for table in super().get_table_list(cursor) if table.name != "ringlet_owned_tables"]

    def get_field_type(self, data_type, description):
        """Only a key of the type INTEGER is generated."""
        return super().get_field_type(data_type, description._replace(pk=description.pk and data_type.lower() == "integer"))

    def _list(self, listing, selected, table, rest=""):
        return self.connection.query(f"SELECT {selected} FROM {listing}(%s) {rest}", [table.strip('"')])

    def get_table_description(self, cursor, table_name):
        columns = self._list("ringlet_columns", 'name, type, not_null, "default", "key", sql', table_name)
        has_single_key = sum(column[4] > 0 for column in columns) == 1

        description = []
        for name, kind, not_null, default, key, sql in columns:
            digits = re.match(r"(?:decimal|numeric)\s*\(\s*(\d+)\s*,\s*(\d+)", kind, re.IGNORECASE)
            precision, scale = map(int, digits.groups()) if digits else (None, None)
            sizes = sqlite.get_field_size(kind), None, precision, scale
            is_json = f'json_valid("{name}")'.lower() in sql.lower()
            is_nullable = not (not_null or key)
            description.append(
                sqlite.FieldInfo(name, kind, *sizes, is_nullable, default, None, key > 0 and has_single_key, is_json)
            )
        return description or super().get_table_description(cursor, table_name)

    def get_primary_key_columns(self, cursor, table_name):
        key = self._list("ringlet_columns", "name", table_name, 'WHERE "key" ORDER BY "key"')
        return [name for (name,) in key] or super().get_primary_key_columns(cursor, table_name)

    def get_constraints(self, cursor, table_name):
        definition = [sql for (sql,) in self._list("ringlet_definition", "sql", table_name, "WHERE kind <> 'option'")]
        if not definition:
            return super().get_constraints(cursor, table_name)

        names = {name for (name,) in self._list("ringlet_columns", "name", table_name)}
        constraints = self._parse_table_constraints(f"CREATE TABLE t ({', '.join(definition)})", names)
        constraints["__primary__"] = _constraint(self.get_primary_key_columns(cursor, table_name), primary_key=True)

        indexes = self._list("ringlet_indexes", 'name, "unique", columns, sql', table_name, "WHERE origin <> 'u'")
        for name, unique, columns, sql in indexes:
            constraints[name] = _constraint(json.loads(columns), unique=bool(unique), index=True, type=Index.suffix)
            constraints[name]["orders"] = self._get_index_columns_orders(sql) if sql else ["ASC"]
        return constraints

    # For the other parts of the backend.

    def is_ordinary(self, table):
        """Return True if the name is that of a view or an ordinary table, whose rows are not in the store."""
        sql = "SELECT 1 FROM sqlite_master WHERE name = %s COLLATE NOCASE AND (rootpage OR type = 'view')"
        return bool(self.connection.query(sql, [table.strip('"')]))

    def get_stored_columns(self, table):
        return [name for (name,) in self._list("ringlet_columns", "name", table, "WHERE generated IS NULL")]

    def get_schema_sql(self, table):
        """Return a CREATE for a table like this one, with %(table)s for its name, and those for its indexes."""
        definition = ", ".join(sql for (sql,) in self._list("ringlet_definition", "sql", table)).replace("%", "%%")
        indexes = [sql for (sql,) in self._list("ringlet_indexes", "sql", table, "WHERE origin = 'c'")]
        return f"CREATE VIRTUAL TABLE %(table)s USING ringlet({definition})", indexes
