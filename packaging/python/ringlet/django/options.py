"""The storage options of a model. They take the form of a constraint, which migrations record without a patch."""

from datetime import timedelta

from django.db.models import BaseConstraint


class TableOptions(BaseConstraint):
    """Chooses how Ringlet stores a model. List one in `Meta.constraints`; other databases ignore it.

    `partition_key` names the fields of the primary key that select a partition, by default the first. `clustering` names
    those by which a partition is sorted, with a leading "-" for descending order. The key's other fields follow. `ttl`,
    a timedelta or a number of seconds, is the lifetime of new rows. With `last_write_wins`, a cluster does not check
    writes, and a new object replaces an existing row instead of raising IntegrityError.
    """

    def __init__(self, *, name, partition_key=(), clustering=(), ttl=None, last_write_wins=False):
        super().__init__(name=name)
        if isinstance(partition_key, str) or isinstance(clustering, str):
            raise TypeError("partition_key and clustering take lists of field names")
        self.partition_key = list(partition_key)
        self.clustering = list(clustering)
        self.ttl = ttl
        self.last_write_wins = last_write_wins

    @classmethod
    def of(cls, model):
        """Return the options of a model, or the default ones."""
        listed = [each for each in model._meta.concrete_model._meta.constraints if isinstance(each, cls)]
        if len(listed) > 1:
            raise ValueError(f"{model._meta.label} lists several TableOptions; combine them into one")
        return listed[0] if listed else cls(name="default")

    def key_sql(self, model, quote):
        """Return the columns of the PRIMARY KEY clause. Raises ValueError if a field is not a part of the key."""
        unused = list(model._meta.pk_fields)

        def take(name):
            field = model._meta.get_field(name)
            if field not in unused:
                raise ValueError(f"TableOptions {self.name}: name only fields of the primary key, each once, not {name}")
            unused.remove(field)
            return quote(field.column)

        partition = [take(name) for name in self.partition_key or [unused[0].name]]
        clustering = [take(name[1:]) + " DESC" if name.startswith("-") else take(name) for name in self.clustering]
        first = partition[0] if len(partition) == 1 else f"({', '.join(partition)})"
        return ", ".join([first, *clustering, *(quote(field.column) for field in unused)])

    def constraint_sql(self, model, schema_editor):
        if not getattr(schema_editor.connection, "is_ringlet", False):
            return None

        if self.partition_key or self.clustering:
            self.key_sql(model, str)  # validates the fields, even if the key has only one
        options = ["last_write_wins=1"] if self.last_write_wins else []
        if self.ttl is not None:
            seconds = self.ttl.total_seconds() if isinstance(self.ttl, timedelta) else self.ttl
            if seconds < 1 or seconds % 1:
                raise ValueError(f"TableOptions {self.name}: ttl must be a positive number of whole seconds")
            options.append(f"ttl={int(seconds)}")
        return ", ".join(options)

    # SQLite's schema editor rebuilds the table instead of calling these.

    def create_sql(self, model, schema_editor):
        return None

    def remove_sql(self, model, schema_editor):
        return None

    def validate(self, model, instance, exclude=None, using=None):
        """Every instance is valid."""

    def deconstruct(self):
        options = {name: getattr(self, name) for name in ("name", "partition_key", "clustering", "ttl", "last_write_wins")}
        return "ringlet.django.TableOptions", (), {name: value for name, value in options.items() if value}

    def __eq__(self, other):
        return self.deconstruct() == other.deconstruct() if isinstance(other, TableOptions) else NotImplemented
