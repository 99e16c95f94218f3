# tests/proc: tests that run real processes
c_tests += tests/proc/kill_test
script_tests += \
	tests/proc/audit_test \
	tests/proc/bulk_test \
	tests/proc/database_test \
	tests/proc/caches_test \
	tests/proc/certificates_test \
	tests/proc/change_logs_test \
	tests/proc/cluster_batches_test \
	tests/proc/cluster_reads_test \
	tests/proc/cluster_run_test \
	tests/proc/commit_order_test \
	tests/proc/concurrent_ddl_test \
	tests/proc/database_store_test \
	tests/proc/database_mixed_test \
	tests/proc/degraded_test \
	tests/proc/deleted_test \
	tests/proc/drop_dc_test \
	tests/proc/isolated_dc_test \
	tests/proc/failed_ddl_test \
	tests/proc/feed_test \
	tests/proc/foreign_failover_test \
	tests/proc/foreign_index_test \
	tests/proc/foreign_replies_test \
	tests/proc/foreign_schema_test \
	tests/proc/fork_test \
	tests/proc/generated_keys_test \
	tests/proc/grants_test \
	tests/proc/guardrails_test \
	tests/proc/handover_test \
	tests/proc/healing_test \
	tests/proc/help_test \
	tests/proc/identity_test \
	tests/proc/nodetool_test \
	tests/proc/mistakes_test \
	tests/proc/open_files_test \
	tests/proc/options_test \
	tests/proc/owned_test \
	tests/proc/permissions_test \
	tests/proc/push_batch_test \
	tests/proc/read_only_test \
	tests/proc/redaction_test \
	tests/proc/reopen_test \
	tests/proc/restrictions_test \
	tests/proc/rights_test \
	tests/proc/secure_cluster_test \
	tests/proc/setup_test \
	tests/proc/shell_test \
	tests/proc/sql_monitoring_test \
	tests/proc/sql_test \
	tests/proc/table_activity_test \
	tests/proc/annotations_test \
	tests/proc/schema_transfer_test \
	tests/proc/table_options_test \
	tests/proc/cql_constraints_test \
	tests/proc/timestamp_floors_test \
	tests/proc/tombstones_test \
	tests/proc/transaction_model_test \
	tests/proc/unique_test \
	tests/proc/untrusted_directory_test \
	tests/proc/untrusted_file_test \
	tests/proc/wear_test \
	tests/proc/whole_table_test
slow_script_tests += \
	tests/proc/alter_test \
	tests/proc/applications_test \
	tests/proc/backup_test \
	tests/proc/bank_test \
	tests/proc/bootstrap_test \
	tests/proc/checked_commits_test \
	tests/proc/computed_test \
	tests/proc/rebuild_test \
	tests/proc/cluster_cli_test \
	tests/proc/cluster_sql_test \
	tests/proc/conformance_test \
	tests/proc/connect_errors_test \
	tests/proc/consent_test \
	tests/proc/copy_test \
	tests/proc/database_operations_test \
	tests/proc/dc_test \
	tests/proc/deletion_runs_test \
	tests/proc/default_replication_test \
	tests/proc/expiry_test \
	tests/proc/feed_cluster_test \
	tests/proc/foreign_cluster_test \
	tests/proc/foreign_test \
	tests/proc/held_reads_test \
	tests/proc/import_test \
	tests/proc/index_admin_test \
	tests/proc/index_order_test \
	tests/proc/index_writes_test \
	tests/proc/keyspace_test \
	tests/proc/late_commit_test \
	tests/proc/push_target_test \
	tests/proc/serializable_test \
	tests/proc/left_out_test \
	tests/proc/push_test \
	tests/proc/recover_test \
	tests/proc/restore_model_test \
	tests/proc/roles_test \
	tests/proc/s3_test \
	tests/proc/scrub_test \
	tests/proc/secret_test \
	tests/proc/snapshot_test \
	tests/proc/spans_test \
	tests/proc/sql_backup_test \
	tests/proc/sql_client_test \
	tests/proc/starvation_test \
	tests/proc/strategies_test \
	tests/proc/stress_cluster_test \
	tests/proc/tasks_test \
	tests/proc/timestamps_test \
	tests/proc/values_test \
	tests/proc/vector_test
extended_script_tests += \
	tests/proc/concurrency_test \
	tests/proc/large_row_test \
	tests/proc/memory_test \
	tests/proc/overload_test \
	tests/proc/push_model_test \
	tests/proc/restore_test
sanitized_tests_more += \
	tests/proc/copy_test \
	tests/proc/kill_test
EXTRA_DIST += \
	tests/proc/chaos \
	tests/proc/cluster_sql.expected \
	tests/proc/database_history \
	tests/proc/database_workload.py \
	tests/proc/faulty_proxy.py \
	tests/proc/feed_model.py \
	tests/proc/fixture.py \
	tests/proc/fixture.sh \
	tests/proc/foreign.cassandra \
	tests/proc/foreign.expected \
	tests/proc/guardrails.cassandra \
	tests/proc/memory_workloads.py \
	tests/proc/multiprocess_test \
	tests/proc/native.py \
	tests/proc/power_cut_test \
	tests/proc/power_disk.py \
	tests/proc/security \
	tests/proc/snapshot-0.3.0 \
	tests/proc/transaction_model.py \
	tests/proc/walk_through.py
check_PROGRAMS += tests/proc/database_store_client
tests_proc_database_store_client_LDADD = $(NODE_LIBS)
