"""The reason for each of Django's own tests that the backend does not pass."""

EVERYWHERE = {
    "Without ORDER BY, rows do not come in the order of their keys.": {
        "admin_views.test_autocomplete_view.AutocompleteJsonViewTests.test_get_paginator",
        "aggregation.tests.AggregateTestCase.test_any_value_filter",
        "expressions.test_queryset_values.ValuesExpressionsTests.test_values_expression",
        "expressions.tests.BasicExpressionsTests.test_nested_subquery_join_outer_ref",
        "expressions.tests.BasicExpressionsTests.test_ticket_16731_startswith_lookup",
        "expressions_window.tests.WindowFunctionTests.test_range_exclude_current",
        "expressions_window.tests.WindowFunctionTests.test_row_number_no_ordering",
        "fixtures.tests.ForwardReferenceTests.test_forward_reference_m2m",
        "foreign_object.tests.MultiColumnFKTests.test_translations",
        "generic_relations_regress.tests.GenericRelationTests.test_ticket_20378",
        "m2m_recursive.tests.RecursiveM2MTests.test_recursive_m2m_all",
        "m2m_recursive.tests.RecursiveM2MTests.test_recursive_m2m_reverse_add",
        "m2m_recursive.tests.RecursiveSymmetricalM2MThroughTests.test_recursive_m2m_all",
        "m2m_through.tests.M2mThroughReferentialTests.test_set_on_symmetrical_m2m_with_intermediate_model",
        "many_to_one.tests.ManyToOneTests.test_create_after_prefetch",
        "migrations.test_commands.MigrateTests.test_prune_respect_app_label",
        "model_fields.test_jsonfield.JSONNullTests.test_filter_in",
        "model_fields.test_jsonfield.JSONNullTests.test_key_in",
        "proxy_models.tests.ProxyModelTests.test_proxy_delete",
        "queries.test_qs_combinators.QuerySetSetOperationTests.test_union_empty_slice",
    },
    "The test expects the text RETURNING, CREATE TABLE or FOR UPDATE.": {
        "bulk_create.tests.BulkCreateTests.test_db_default_field_excluded",
        "migrations.test_commands.MigrateTests.test_sqlmigrate_forwards",
        "queries.test_db_returning.ReturningValuesTests.test_insert_returning",
        "queries.test_db_returning.ReturningValuesTests.test_insert_returning_multiple",
        "select_for_update.tests.SelectForUpdateTests.test_for_update_after_from",
    },
    "The test expects an unsupported unique constraint to be omitted silently.": {
        "migrations.test_operations.OperationTests.test_add_covering_unique_constraint",
        "migrations.test_operations.OperationTests.test_add_deferred_unique_constraint",
        "migrations.test_operations.OperationTests.test_create_model_with_deferred_unique_constraint",
        "migrations.test_operations.OperationTests.test_remove_covering_unique_constraint",
        "migrations.test_operations.OperationTests.test_remove_deferred_unique_constraint",
        "schema.tests.SchemaTests.test_unique_constraint_nulls_distinct_unsupported",
    },
    "The test expects a row lock that blocks only the writers of that row.": {
        "delete_regress.tests.DeleteLockingTest.test_concurrent_delete",
        "get_or_create.tests.UpdateOrCreateTransactionTests.test_creation_in_transaction",
    },
    "A partition key cannot be empty.": {
        "generic_relations_regress.tests.GenericRelationTests.test_gfk_to_model_with_empty_pk",
        "model_fields.test_foreignkey.ForeignKeyTests.test_empty_string_fk",
    },
    "The expression of an index that is not unique is never evaluated.": {
        "schema.tests.SchemaTests.test_func_index_nondeterministic",
    },
    "Foreign keys are not stored.": {
        "inspectdb.tests.InspectDBTestCase.test_same_relations",
    },
    "Unlike SQLite, Ringlet reports the digits of a decimal.": {
        "inspectdb.tests.InspectDBTestCase.test_number_field_types",
    },
    "The test is about SQLite's own backend, whose vendor name this one shares.": {
        "backends.sqlite.test_features.FeaturesTests.test_supports_json_field_operational_error",
        "backends.sqlite.test_operations.SQLiteOperationsTests.test_sql_flush_allow_cascade",
        "backends.sqlite.test_operations.SQLiteOperationsTests.test_sql_flush_sequences",
        "backends.sqlite.test_operations.SQLiteOperationsTests.test_sql_flush_sequences_allow_cascade",
        "backends.sqlite.tests.SchemaTests.test_autoincrement",
        "backends.sqlite.tests.SchemaTests.test_constraint_checks_disabled_atomic_allowed",
        "backends.sqlite.tests.SchemaTests.test_disable_constraint_checking_failure_disallowed",
        "backends.sqlite.tests.Tests.test_check_database_version_supported",
    },
    "A closed connection is reused.": {
        "backends.base.test_base.ConnectionHealthChecksTests.test_health_checks_enabled",
        "backends.base.test_base.ConnectionHealthChecksTests.test_set_autocommit_health_checks_enabled",
        "backends.tests.ThreadTests.test_default_connection_thread_local",
    },
    "The backend begins with BEGIN IMMEDIATE, also around executemany().": {
        "backends.base.test_base.DatabaseWrapperLoggingTests.test_commit_debug_log",
        "backends.sqlite.tests.TestTransactionMode.test_default_transaction_mode",
        "backends.tests.BackendTestCase.test_queries",
    },
    "A unique index cannot have a collation.": {
        "schema.tests.SchemaTests.test_func_unique_constraint_collate",
    },
    "A decimal of more than 15 digits is a double, which refuses an integer that it would round.": {
        "model_fields.test_decimalfield.DecimalFieldTests.test_large_integer_precision",
        "model_fields.test_decimalfield.DecimalFieldTests.test_large_integer_precision_aggregation",
    },
}

IN_CLUSTER = {
    "A transaction in a cluster can check at most 2,048 partitions.": {
        "auth_tests.test_management.CreatePermissionsMultipleDatabasesTests.test_set_permissions_fk_to_using_parameter",
        "auth_tests.test_migrations.MultiDBProxyModelAppLabelTests.test_migrate_other_database",
        "bulk_create.tests.BulkCreateTests.test_large_batch",
        "bulk_create.tests.BulkCreateTests.test_large_batch_efficiency",
        "bulk_create.tests.BulkCreateTests.test_large_batch_mixed",
        "bulk_create.tests.BulkCreateTests.test_large_batch_mixed_efficiency",
        "delete.tests.FastDeleteTests.test_fast_delete_large_batch",
        "queries.tests.ConditionalTests.test_in_list_limit",
    },
    "In a cluster, a lock is checked at COMMIT instead of blocking.": {
        "get_or_create.tests.UpdateOrCreateTransactionTests.test_updates_in_transaction",
        "select_for_update.tests.SelectForUpdateTests.test_block",
        "select_for_update.tests.SelectForUpdateTests.test_raw_lock_not_available",
    },
    "In a cluster, select_for_update() in a subquery raises NotSupportedError.": {
        "select_for_update.tests.SelectForUpdateTests.test_ordered_select_for_update",
    },
}
