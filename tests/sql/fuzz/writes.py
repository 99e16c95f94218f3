"""Random INSERT, UPDATE and DELETE statements, in SQL and in CQL.

The effect of every statement is independent of the order in which SQLite visits the rows of a table, because that
order differs between the two databases.
"""
from queries import SMALL_INTEGERS, QueryBuilder, Source
from schema import COUNTERS, LOCAL, PLAIN, STATIC, TRANSACTIONAL, names
from script import ACTION, EXPIRE, NEXT, WRITE, either, optional, reference_only, ringlet_only
from values import literal

INSERT_CONFLICTS = [""] * 8 + [" OR REPLACE", " OR REPLACE", " OR IGNORE", " OR IGNORE", " OR FAIL", " OR ABORT",
                               " OR ROLLBACK"]
UPDATE_CONFLICTS = ["", "", " OR REPLACE", " OR IGNORE", " OR ABORT", " OR ROLLBACK"]
EXACT_DIGITS = 15  # A REAL holds this many decimal digits.


def rounds_long_numbers(column):
    """Returns whether a local column rounds a varint or decimal of more than EXACT_DIGITS digits.

    Such values are kept out of it: SQLite would compare after rounding both sides, whereas Ringlet compares exactly.
    """
    return column.type.name in ("varint", "decimal") and column.declaration in ("INTEGER", "REAL", "NUMERIC")


def convert(column, expression):
    """Makes the reference convert a written value as Ringlet does."""
    function = f"as_{'key_' * column.in_key}{column.type.identifier}("
    return f"{reference_only(function)}{expression}{reference_only(')')}"


def upsert_clause(table, columns):
    """Returns the clause that gives a reference INSERT Ringlet's meaning: it writes what it names, and counters add."""
    form = "{0} = coalesce(excluded.{0} + {0}, excluded.{0}, {0})" if table.kind == COUNTERS else "{0} = excluded.{0}"
    written = [column for column in table.regular if column in columns]
    assignments = [form.format(column.name) for column in written] + ["marker = 1"]
    return reference_only(f" ON CONFLICT ({names(table.key)}) DO UPDATE SET {', '.join(assignments)}")


def if_static(columns, text):
    """Returns text for the reference if the INSERT names a static column, which it tells the model by the marker 2."""
    return reference_only(text) * any(column.static for column in columns)


class WriteBuilder(QueryBuilder):
    """Builds one write. Each form takes the target table and returns the kind of step and the template."""

    trigger_row = None  # In the body of a trigger, the Source for `new` or `old`.

    def draw_value(self, table, column, outlier_rate):
        value, chance = self.pick(column.values), self.random()
        if chance < outlier_rate:
            # Ringlet gives a NULL clustering key a meaning of its own in a table with static columns, and an
            # INSERT takes empty text for NULL.
            if table.kind == STATIC:
                return self.pick([outlier for outlier in column.type.outliers if outlier != ""])
            return self.pick(column.type.outliers + [None] * 3 * (table.kind in (PLAIN, TRANSACTIONAL)))
        # As keys, the two zeros would be different in Ringlet and equal in the reference.
        if value == 0 and column.type.affinity == "REAL" and column.type not in self.schema.key_types and chance < 0.5:
            return -0.0
        if chance < 0.2:
            return self.pick(column.type.spellings.get(value, []) + column.type.aliases.get(value, []) or [value])
        if chance > 0.85 and column in table.regular and table.kind != COUNTERS:
            return self.pick(column.type.outliers[2:] + [None]) if column.type.can_be_empty else None
        return value

    def value(self, table, column, outlier_rate=0.0, conversion=convert):
        if self.trigger_row and self.random() < 0.7:
            if partner := self.find_partner(column, [self.trigger_row], same_type=True):
                return conversion(column, partner)
        return conversion(column, self.emit(lambda: self.draw_value(table, column, outlier_rate)))

    def target(self, table):
        return Source(table, table.name)  # A trigger cannot give its target an alias.

    def where_for_write(self, source, required=()):
        return self.where(source, [self.trigger_row] if self.trigger_row else (), required)

    def match_key(self, source, columns):
        return [f"{source.prefix}{column.name} = {self.operand(column, 0)}" for column in columns]

    # INSERT.

    def convert_inserted(self, column, expression):
        """Like convert(), but empty text is NULL unless the type is text."""
        if column.type.name not in ("text", "ascii"):
            expression = f"{reference_only('empty_as_null(')}{expression}{reference_only(')')}"
        return convert(column, expression)

    def begin_insert(self, table):
        """Returns the columns, the text before the rows and the text after them."""
        conflict = "" if table.kind == COUNTERS else self.pick(INSERT_CONFLICTS)
        columns = table.key + (table.regular if self.random() < 0.6 else self.pick_some(table.regular, 3))
        is_upsert = not conflict and not table.rejects_duplicates
        if is_upsert and self.schema.features.uses_cql:  # Its transactions use last_write_wins, where a default overwrites.
            columns += [column for column in table.regular if column.default is not None and column not in columns]
        head = f"INSERT{conflict} INTO {table.name}({names(columns)}{if_static(columns, ', marker')}"
        return columns, head, upsert_clause(table, columns) if is_upsert else ""

    def insert_values(self, table, row_count=None):
        columns, head, tail = self.begin_insert(table)
        ttl = table.kind != COUNTERS and self.random() < 0.05
        rows = []
        for _ in range(row_count or self.pick([1, 1, 1, 2, 3, 6])):
            # A row has at most one invalid value, because it is unspecified which of two errors is reported.
            suspect = self.pick(columns) if self.random() < 0.06 and not row_count else None
            values = ", ".join([self.value(table, column, 0.7 * (column is suspect), self.convert_inserted)
                                for column in columns])
            rows.append(f"({values}{if_static(columns, ', 2')}{ringlet_only(', 86400') * ttl})")
        text = "".join(optional(row + ", ") for row in rows[:-1]) + rows[-1]
        return WRITE, f"{head}{ringlet_only(', ttl') * ttl}) VALUES {text}{tail}"

    def insert_select(self, table):
        columns, head, tail = self.begin_insert(table)
        source = self.add_source(local_rate=1)
        values, required = [], []
        for column in columns:
            partner = self.find_partner(column, [source], same_type=True) if self.random() < 0.8 else None
            if partner and (table.kind == COUNTERS or column in table.key and (
                    table.kind == STATIC or column is not table.key[-1])):
                required.append(f"length({partner}) > 0")  # Neither NULL nor empty.
            values.append(self.convert_inserted(column, partner) if partner else
                          self.value(table, column, conversion=self.convert_inserted))
        return WRITE, (f"{head}) SELECT {', '.join(values)}{if_static(columns, ', 2')} FROM {source.clause} WHERE"
                       f" {self.where(source, required=required)} ORDER BY {self.total_order(source)}"
                       f" LIMIT {self.pick([2, 5, 20])}{tail}")

    def copy_rows(self, source, table):
        """Copies all rows of a table that has the same columns."""
        values = ", ".join(self.convert_inserted(column, column.name) for column in table.columns)
        tail = "" if table.rejects_duplicates else upsert_clause(table, table.columns)
        return WRITE, (f"INSERT INTO {table.name}({names(table.columns)}{if_static(table.columns, ', marker')})"
                       f" SELECT {values}{if_static(table.columns, ', 2')} FROM {source.name} WHERE allow_filtering = 1{tail}")

    # UPDATE and DELETE.

    def new_value(self, source, column):
        table, name, chance = source.table, source.prefix + column.name, self.random()
        if table.kind == COUNTERS:  # A counter cannot be set to NULL.
            return f"coalesce({name}, 0) + {self.emit(lambda: self.pick(column.values))}"
        if chance < 0.6:
            return self.value(table, column, 0.03)
        if chance < 0.8 and column.type.name in SMALL_INTEGERS:  # This can overflow in any row.
            return convert(column, f"{name} {self.pick(['+ 1', '- 1', '* 2', '/ 2.0'])}")
        if chance < 0.8 and column.type.name == "text":
            return convert(column, self.pick([f"substr({name} || 'b', 1, 2)", f"upper({name})"]))
        return convert(column, self.find_partner(column, [source], same_type=True))

    def assign(self, source):
        """Returns assignments to regular columns and the terms that they require."""
        table = source.table
        columns = self.pick_some(table.regular, 2)
        if any(column.static for column in columns):  # One row's assignment changes what the next row reads.
            assignments = [f"{column.name} = {self.value(table, column, 0.03)}" for column in columns]
        else:
            assignments = [f"{column.name} = {self.new_value(source, column)}" for column in columns]
        # The row that stands for a partition with only a static value has no other columns to assign.
        if table.kind == STATIC and not all(column.static for column in columns):
            return assignments, [f"{source.prefix}{table.clustering[0].name} IS NOT NULL"]
        return assignments, []

    def order_and_limit(self, source):
        if self.schema.features.limit_on_writes and not self.trigger_row and self.random() < 0.15:
            return optional(f" ORDER BY {self.total_order(source)}{self.limit()}")
        return ""

    def update(self, table):
        source = self.target(table)
        assignments, required = self.assign(source)
        if self.random() < 0.3:
            source.single_partition = True
            where = " AND ".join(self.match_key(source, table.key) + required)
        else:
            where = self.where_for_write(source, required)
        conflict = self.pick(UPDATE_CONFLICTS + [" OR FAIL"]) if self.random() < 0.2 else ""
        if conflict in (" OR FAIL", " OR ROLLBACK") and any(column.check for column in table.regular):
            where = " AND ".join(self.match_key(source, table.key))  # It would matter which row fails first.
        return WRITE, (f"UPDATE{conflict} {table.name} SET {', '.join(assignments)} WHERE {where}"
                       f"{self.order_and_limit(source)}")

    def update_key(self, table):
        """Moves rows from one value of a key column to another, so no row can collide with another moving row."""
        if table.kind == COUNTERS:  # Ringlet refuses to move counters, or static values to another partition.
            return self.update(table)
        source, column = self.target(table), self.pick(table.clustering if table.kind == STATIC else table.key)
        if self.random() < 0.5:
            conflict = self.pick(UPDATE_CONFLICTS + [" OR FAIL"])
            where = " AND ".join(self.match_key(source, table.key))
        else:
            conflict = self.pick(UPDATE_CONFLICTS)
            where = self.where_for_write(source, self.match_key(source, [column]))
        assignments = f"{column.name} = {self.value(table, column, 0.05)}"
        other = self.pick(table.regular)
        if self.random() < 0.3 and not other.static:
            assignments += optional(f", {other.name} = {convert(other, literal(self.pick(other.values + [None])))}")
        return WRITE, f"UPDATE{conflict} {table.name} SET {assignments} WHERE {where}"

    def renew(self, table):
        """Sets the ttl of one row, which writes all its values again and gives it a row marker."""
        if table.kind not in (PLAIN, TRANSACTIONAL):
            return self.update(table)
        source = self.target(table)
        ttl = self.pick(["86400", "86400.0", "ttl + 60", "0", "NULL"])
        assignments = [either(f"ttl = {ttl}", "marker = 1")] + (self.assign(source)[0] if self.random() < 0.5 else [])
        where = " AND ".join(self.match_key(source, table.key))
        return WRITE, f"UPDATE {table.name} SET {', '.join(assignments)} WHERE {where}"

    def update_from(self, table):
        """Joins each target row with at most one row, because SQLite does not specify which of several it uses."""
        source, other = self.target(table), self.add_source()
        column, assigned = self.pick(table.key), self.pick(table.regular)
        partner = self.find_partner(column, [other], same_type=True)
        if not partner or self.trigger_row:
            return self.update(table)
        assignments, required = self.assign(source)
        new_value = self.find_partner(assigned, [other], same_type=True)
        if table.kind == COUNTERS:
            assignments = [f"{assigned.name} = coalesce({assigned.name}, 0) + joined.total"]
        elif new_value and table.kind != STATIC:
            assignments = [f"{assigned.name} = {convert(assigned, 'joined.highest')}"]
        joined = (f"SELECT {partner} AS k, count(*) AS total, max({new_value or 1}) AS highest FROM {other.clause}"
                  f" WHERE {self.where(other, depth=1)} GROUP BY 1")
        required.append(f"{source.prefix}{column.name} = joined.k")
        where = required[-1] if [column] == table.partition and len(required) == 1 else \
            self.where(source, required=required, depth=1)
        return WRITE, f"UPDATE {table.name} SET {', '.join(assignments)} FROM ({joined}) joined WHERE {where}"

    def update_from_duplicates(self, table):
        """Joins each target row with two rows. It changes once, but for a virtual table SQLite counts it twice."""
        if self.trigger_row:
            return self.update(table)
        source = self.target(table)
        assignments, required = self.assign(source)
        return ACTION, (f"UPDATE {table.name} SET {', '.join(assignments)} FROM (SELECT 1 UNION ALL SELECT 2) twice"
                        f" WHERE {self.where(source, required=required, depth=1)}")

    def delete(self, table):
        if table.kind == COUNTERS:  # SQL cannot delete counters.
            return self.update(table)
        source = self.target(table)
        if self.random() < 0.4:
            return WRITE, f"DELETE FROM {table.name} WHERE {' AND '.join(self.match_key(source, table.key))}"
        where = self.where_for_write(source, [self.term(source, [source])])
        return WRITE, f"DELETE FROM {table.name} WHERE {where}{self.order_and_limit(source)}"

    # CQL. These statements store what SQL cannot: rows without a marker, and range and partition tombstones.

    def can_use_cql(self, table):
        has_microseconds = any(c.type.name in ("timestamp(6)", "datetime(6)") for c in table.columns)  # CQL has a bigint.
        return table.kind == PLAIN and not self.trigger_row and not self.schema.disconnects and not has_microseconds

    def call_cql(self, text, values):
        return f"SELECT ringlet_cql('{text}', {', '.join(map(literal, values))})"

    def draw_key(self, columns):
        return [self.pick([value for value in column.values if value not in ("", b"")]) for column in columns]

    def can_update_in_cql(self, table):
        # CQL ignores NOT NULL and DEFAULT, but the reference table would apply them. Its null fails a CHECK.
        return self.can_use_cql(table) and not any(c.not_null or c.check or c.default is not None for c in table.regular)

    def assign_in_cql(self, table, expires):
        """Returns the template of an UPDATE of one cell. The reference stores NULL for a value that expires."""
        column = self.pick(table.regular)
        value, key = self.pick(column.values + [None]), self.draw_key(table.key)
        final = None if expires else value
        where = " AND ".join(f"{part.name} = ?" for part in table.key)
        model = (f"INSERT INTO {table.name}({names(table.key + [column])}, marker)"
                 f" VALUES ({', '.join(map(literal, key + [final]))}, 0)"
                 f" ON CONFLICT DO UPDATE SET {column.name} = {literal(final)}")
        text = f"UPDATE {table.keyspace}.{table.name}{' USING TTL 1' * expires} SET {column.name} = ? WHERE {where}"
        return either(self.call_cql(text, [value] + key), model)

    def update_in_cql(self, table):
        return (ACTION, self.assign_in_cql(table, False)) if self.can_update_in_cql(table) else self.update(table)

    def expire_row(self, table):
        """Returns the template that inserts a row, shortens its life, and then assigns a value, which expires too."""
        key, column = self.draw_key(table.key), self.pick(table.regular)
        where = " AND ".join(f"{part.name} = {literal(value)}" for part, value in zip(table.key, key))
        row = ", ".join(map(literal, key + [self.pick(other.values) for other in table.regular]))
        statements = [f"INSERT OR REPLACE INTO {table.name}({names(table.key + table.regular)}) VALUES ({row})",
                      f"UPDATE {table.name} SET ttl = 1 WHERE {where}"]
        if not self.schema.features.uses_cql:  # There it would be refused if the row has only empty collections.
            statements.append(f"UPDATE {table.name} SET {column.name} = {literal(self.pick(column.values))} WHERE {where}")
        return either(NEXT.join(statements), f"DELETE FROM {table.name} WHERE {where}")

    def expire_cells(self, tables):
        """Makes cells and rows expire. In an embedded store, half of the cells are flushed first."""
        writes = [optional(self.assign_in_cql(self.pick(tables), True) + NEXT) for _ in range(20)]
        if not self.schema.features.is_remote:
            writes.insert(10, ringlet_only(f"SELECT ringlet_nodetool('flush', '{tables[0].keyspace}'){NEXT}"))
        writes += [optional(self.expire_row(self.pick(tables)) + NEXT) for _ in range(3)]
        return EXPIRE, "".join(writes)

    def delete_in_cql(self, table):
        if not self.can_use_cql(table):
            return self.delete(table)
        columns = table.key[:len(table.partition) + int(self.random() * (len(table.clustering) + 1))]
        operators = ["="] * len(columns)
        if columns[-1] in table.clustering and "<" not in columns[-1].type.name:  # SQL orders collections as text.
            operators[-1] = self.pick(["=", "<", "<=", ">", ">="])
        where = " AND ".join(f"{column.name} {operator} {{}}" for column, operator in zip(columns, operators))
        key = self.draw_key(columns)
        model = f"DELETE FROM {table.name} WHERE {where.format(*map(literal, key))}"
        text = f"DELETE FROM {table.keyspace}.{table.name} WHERE {where.replace('{}', '?')}"
        return ACTION, either(self.call_cql(text, key), model)

    # Local tables.

    def draw_local_value(self, column):
        # Whether a number equals a timestamp, for example, depends on the plan (docs/reference/sql.md). Its text
        # has the same meaning in every plan.
        value = self.draw_operand(column, 0.08)
        if rounds_long_numbers(column) and len(str(value)) > EXACT_DIGITS:
            return None
        return str(value) if column.type.order and isinstance(value, (int, float)) else value

    def insert_local(self, table, row_count=None):
        rows = []
        for _ in range(row_count or self.pick([1, 1, 2, 3])):
            values = [self.emit(lambda column=column: self.draw_local_value(column)) for column in table.regular]
            rows.append(f"({', '.join(values)})")
        return WRITE, (f"INSERT INTO {table.name}({names(table.regular)}) VALUES"
                       f" {''.join(optional(row + ', ') for row in rows[:-1])}{rows[-1]}")

    def write_local(self, table):
        chance = self.random()
        if chance < 0.6:
            return self.insert_local(table)
        if chance < 0.8:  # Keeps the table small.
            return WRITE, f"DELETE FROM {table.name} WHERE id > 30 OR id = {self.operand(table.key[0], 0)}"
        source, column, inner = self.target(table), self.pick(table.regular), self.add_source()
        partner = self.find_partner(column, [inner], same_type=True)
        if not partner:
            return self.insert_local(table)
        subquery = f"SELECT max({partner}) {self.from_where(inner, [source], depth=1)}"
        value = f"({subquery})"
        if rounds_long_numbers(column):
            value = f"(SELECT copied FROM (SELECT {value} AS copied) WHERE length(copied) <= {EXACT_DIGITS})"
        # The call of abs() makes SQLite undo the statement if the subquery fails. Inside a transaction, SQLite 3.53
        # otherwise keeps the rows that a statement wrote before its virtual table failed.
        return WRITE, (f"UPDATE {table.name} SET {column.name} = coalesce({value}, {column.name})"
                       f" WHERE abs(id) % 8 = {self.pick(range(8))}")

    WRITE_FORMS = ([insert_values] * 12 + [insert_select] * 2 + [update] * 6 + [update_key] * 2 + [update_from] * 2
                   + [delete] * 3 + [update_from_duplicates, renew, update_in_cql, delete_in_cql])

    def write(self, table):
        return self.write_local(table) if table.kind == LOCAL else self.pick(self.WRITE_FORMS)(self, table)
