"""What the compliance suite may expect. The starting point is what SQLAlchemy's own tests expect of a SQLite file."""
from sqlalchemy.testing import exclusions
from sqlalchemy.testing.requirements import SuiteRequirements

# SQLite meets these requirements, but Ringlet does not.
EXCLUDED = {
    "Ringlet neither enforces nor stores foreign keys": """
        foreign_key_constraint_reflection foreign_key_constraint_name_reflection repeated_column_foreign_keys
        repeated_remote_col_foreign_keys self_referential_foreign_keys foreign_key_constraint_option_reflection_ondelete
        foreign_key_constraint_option_reflection_onupdate fk_constraint_option_reflection_ondelete_noaction
        fk_constraint_option_reflection_ondelete_restrict fk_constraint_option_reflection_onupdate_restrict""",
    "SQLite refuses RETURNING in an UPDATE or DELETE of a virtual table": "update_returning delete_returning",
}

# SQLAlchemy excludes these for SQLite too.
EXCLUDED.update({
    "SQLite lacks the syntax": """
        create_or_replace_view ctes_with_update_delete delete_from fetch_first fetch_no_order_by fetch_percent fetch_ties
        identity_columns identity_columns_standard index_reflects_included_columns materialized_views
        materialized_views_reflect_pk parens_in_union_contained_select_w_limit_offset
        parens_in_union_contained_select_wo_limit_offset regexp_replace schema_create_delete sequences sequences_optional
        supports_distinct_on table_value_constructor window_range_non_numeric reflect_tables_no_columns
        default_schema_name_switch""",
    "SQLite has no comments on tables, columns or constraints": """
        comment_reflection comment_reflection_full_unicode constraint_comment_reflection temp_table_comment_reflection""",
    "SQLAlchemy's types for SQLite have no arrays, time zones, native intervals or exact decimals": """
        array_type cast_precision_numerics_many_significant_digits precision_numerics_many_significant_digits
        datetime_interval datetime_timezone datetime_timezone_historic time_timezone json_deserializer_binary""",
    "it describes a peculiarity of other databases": """
        computed_columns_default_persisted denormalized_names foreign_keys_reflect_as_index implicitly_named_constraints
        reflect_indexes_with_ascdesc_as_expression server_side_cursors unique_constraints_reflect_as_index
        unique_index_reflect_as_unique_constraints""",
    "a temporary object belongs to one connection, and the suite uses several": """
        has_temp_table temp_table_names temporary_views temp_table_reflection temp_table_reflect_indexes""",
    "a column cannot have COLLATE": "column_collation_reflection",
    "Ringlet stores no foreign keys": "cross_schema_fk_reflection",
    "a file has one writer at a time": "independent_connections",
    "SQLite's JSON paths do not match escaped surrogate pairs": "json_index_supplementary_unicode_element",
})

# The suite does not assume these. SQLite meets all but the last line.
INCLUDED = """
    autocommit check_constraint_reflection computed_columns computed_columns_reflect_persisted computed_columns_stored
    computed_columns_virtual create_table_as create_temp_table_as ctes ctes_with_values date_historic datetime_historic
    datetime_literals dbapi_lastrowid expression_server_defaults fetch_expression fetch_offset_with_options
    float_or_double_precision_behaves_generically index_ddl_if_exists indexes_check_column_order indexes_with_expressions
    infinity_floats inline_check_constraint_reflection isolation_level json_array_indexes json_type
    legacy_unconditional_json_extract nvarchar_types order_by_collation percent_schema_names
    precision_numerics_retains_significant_digits reflect_table_options reflects_pk_names regexp_match server_defaults
    skip_autocommit_rollback supports_bitwise_and supports_bitwise_not supports_bitwise_or supports_bitwise_shift
    supports_bitwise_xor table_ddl_if_exists tuple_in tuple_in_w_empty unicode_ddl update_from
    window_functions window_range window_range_numeric
    reflect_indexes_with_expressions timestamp_microseconds timestamp_microseconds_implicit_bound uuid_data_type"""


class Requirements(SuiteRequirements):
    @property
    def views(self):
        return exclusions.skip_if(lambda config: config.db.dialect.is_cluster, "a view of a cluster belongs to one connection")

    view_reflection = view_column_reflection = views

    def get_order_by_collation(self, config):
        return "NOCASE"

    def get_isolation_levels(self, config):
        return {"default": "READ COMMITTED", "supported": config.db.dialect.get_isolation_level_values(None)}


for name in INCLUDED.split():
    setattr(Requirements, name, property(lambda self: exclusions.open()))
for reason, names in EXCLUDED.items():
    for name in names.split():
        setattr(Requirements, name, property(lambda self, reason=reason: exclusions.closed(reason)))
