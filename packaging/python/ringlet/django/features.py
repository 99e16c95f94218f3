"""What the backend supports, and the reason for each of Django's own tests that it does not pass."""

import pkgutil

from django.conf import settings
from django.db.backends.sqlite3 import features as sqlite
from django.utils.functional import cached_property

import ringlet
from ringlet.django import skips


def _is_installed_test(name):
    """The lists serve several releases of Django, which fails at the name of a test that it lacks."""
    if name.partition(".")[0] not in settings.INSTALLED_APPS:
        return False
    try:
        return bool(pkgutil.resolve_name(name))
    except AttributeError:
        return False


class DatabaseFeatures(sqlite.DatabaseFeatures):
    max_query_params = 32766
    supports_json_field = True
    supports_aggregate_order_by_clause = ringlet.sqlite_version_info >= (3, 44)
    test_db_allows_multiple_connections = True

    # A lock is checked at COMMIT, so a query cannot know whether another transaction has it, as nowait would need.
    has_select_for_update = has_select_for_update_of = has_select_for_no_key_update = True

    # A partition cannot refer to another one.
    supports_foreign_keys = False
    can_introspect_foreign_keys = False
    supports_on_delete_db_cascade = supports_on_delete_db_default = supports_on_delete_db_null = False

    # Every node must sort and compare a value in the same way, so a column cannot have a collation of its host.
    supports_collation_on_charfield = supports_collation_on_textfield = False
    test_collations = {**sqlite.DatabaseFeatures.test_collations, "virtual": None}

    # SQLite refuses UPDATE … RETURNING on a virtual table. Django then reads the value when it is first used.
    can_return_rows_from_update = False

    django_test_expected_failures = set()  # Ringlet compares a date with a time correctly

    @cached_property
    def django_test_skips(self):
        reasons = {**super().django_test_skips, **skips.EVERYWHERE, **(skips.IN_CLUSTER if self.connection.in_cluster else {})}
        return {reason: set(filter(_is_installed_test, tests)) for reason, tests in reasons.items()}
