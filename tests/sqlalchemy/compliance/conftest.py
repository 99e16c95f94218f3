"""Runs SQLAlchemy's dialect compliance suite, which is a part of its package, against the database in --dburi."""
import pytest

pytest.register_assert_rewrite("sqlalchemy.testing.assertions")

from sqlalchemy.testing.plugin.pytestplugin import *
from sqlalchemy import event
from sqlalchemy.testing import provision


@provision.post_configure_engine.for_db("ringlet")
def attach_second_schema(url, engine, follower_ident):
    event.listen(engine, "connect", lambda connection, record: connection.execute("ATTACH 'second.db' AS test_schema"))


@provision.temp_table_keyword_args.for_db("ringlet")
def get_temporary_table_arguments(config, engine):
    return {"prefixes": ["TEMPORARY"]}
