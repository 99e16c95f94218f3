"""Declares a partitioned model, and checks that it has only what a partitioned table can have."""

import re
from datetime import timedelta

from django.apps import apps
from django.core import checks
from django.db import NotSupportedError, models


class TableOptions(models.BaseConstraint):
    """Makes a model a partitioned table. List one in `Meta.constraints`, where migrations record it.

    `partition_key` names the fields of the primary key that select a partition, by default the first. `clustering` names
    those by which a partition is sorted, with a leading "-" for descending order. The key's other fields follow. `ttl`,
    a timedelta or a number of seconds, is the lifetime of new rows. With `last_write_wins`, a cluster does not check
    writes, and a new object replaces an existing row instead of raising IntegrityError.
    """

    def __init__(self, *, name, partition_key=(), clustering=(), ttl=None, last_write_wins=False):
        super().__init__(name=name)
        if isinstance(partition_key, str) or isinstance(clustering, str):
            raise TypeError("partition_key and clustering take lists of field names")
        seconds = ttl.total_seconds() if isinstance(ttl, timedelta) else ttl
        if ttl is not None and (seconds < 1 or seconds % 1):
            raise ValueError(f"TableOptions {name}: ttl must be a positive number of whole seconds")

        self.partition_key, self.clustering = list(partition_key), list(clustering)
        self.ttl, self.ttl_s = ttl, int(seconds or 0)
        self.last_write_wins = last_write_wins

    @classmethod
    def of(cls, model):
        """Return the options of a model or an instance, or None if its table is ordinary."""
        return next((each for each in model._meta.concrete_model._meta.constraints if isinstance(each, cls)), None)

    def key(self, model):
        """Return the fields of the partition key, and the clustering fields."""
        partition = [*map(model._meta.get_field, self.partition_key)] or [model._meta.pk_fields[0]]
        clustering = [model._meta.get_field(name.lstrip("-")) for name in self.clustering]
        return partition, clustering + [field for field in model._meta.pk_fields if field not in partition + clustering]

    def problems(self, model):
        """Yield a description, with its remedy, of each thing that the partitioned model cannot have."""
        meta = model._meta
        key_names = {name for field in meta.pk_fields for name in (field.name, field.attname)}
        names = {*self.partition_key, *(name.lstrip("-") for name in self.clustering)}
        if names - key_names or sum(map(len, self.key(model))) != len(meta.pk_fields):
            yield "this partition_key and clustering; name only fields of the primary key, each once"
        if meta.unique_together or any(each != self for each in meta.constraints):
            yield "constraints other than one TableOptions; use the primary key, or an ordinary model"
        if meta.parents or meta.many_to_many:
            yield "a concrete parent or a ManyToManyField; use an ordinary model"
        if not re.fullmatch(r"[A-Za-z]\w{0,47}", meta.db_table, re.ASCII):
            yield "this table name; set db_table to at most 48 letters, digits and underscores"

        first = next((each for each in meta.pk_fields if {each.name, each.attname} & {*self.partition_key}), meta.pk_fields[0])
        for index in meta.indexes:
            if len(index.fields) != 1 or index.condition or index.include or index.fields[0].startswith("-"):
                yield f"the index {index.name}; index a single field, without an order or a condition"
            elif not self.partition_key[1:] and index.fields[0] in (first.name, first.attname):
                yield f"the index {index.name} of its whole partition key; remove it, because the key serves the purpose"

        for field in meta.local_concrete_fields:
            if isinstance(field, models.AutoField):
                yield f"the generated key {field.name}; use a CompositePrimaryKey, or a UUIDField with a default"
            if (field.unique and not field.primary_key) or field.generated or getattr(field, "db_collation", None):
                yield f"the unique, generated or collated field {field.name}; use an ordinary model"
            if field.has_db_default():
                yield f"a db_default for {field.name}; use default"

        # A transaction cannot both delete partitioned rows and write ordinary ones, so nothing may cascade.
        passive = models.DO_NOTHING, models.PROTECT
        incoming = [each.field for each in meta.get_fields(include_hidden=True) if isinstance(each, models.ManyToOneRel)]
        for field in [*meta.local_concrete_fields, *incoming]:
            if field.remote_field and (field.db_constraint or field.remote_field.on_delete not in passive):
                yield f"the enforced foreign key {field}; give it on_delete=DO_NOTHING and db_constraint=False"

    def constraint_sql(self, model, schema_editor):
        """Only the editors of other backends call this, and they would create an ordinary table."""
        raise NotSupportedError(f'{model._meta.label} has TableOptions, which need "ENGINE": "ringlet.django"')

    create_sql = remove_sql = constraint_sql

    def validate(self, model, instance, exclude=None, using=None):
        """Every instance is valid."""

    def deconstruct(self):
        options = {name: getattr(self, name) for name in ("name", "partition_key", "clustering", "ttl", "last_write_wins")}
        return "ringlet.django.TableOptions", (), {name: value for name, value in options.items() if value}

    def __eq__(self, other):
        return self.deconstruct() == other.deconstruct() if isinstance(other, TableOptions) else NotImplemented


def partitioned_models():
    """Return the installed models whose partitioned tables are managed by migrations."""
    installed = apps.get_models() if apps.models_ready else []
    return [model for model in installed if model._meta.managed and not model._meta.proxy and TableOptions.of(model)]


@checks.register(checks.Tags.models)
def check_models(app_configs=None, **kwargs):
    return [
        checks.Error(f"A partitioned model cannot have {problem}.", obj=model, id="ringlet.E001")
        for model in partitioned_models()
        if app_configs is None or model._meta.app_config in app_configs
        for problem in TableOptions.of(model).problems(model)
    ]
