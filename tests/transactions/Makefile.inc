# tests/transactions: the transaction checker, the table of anomalies and the example of everyday SQL
slow_script_tests += \
	tests/transactions/checker_test \
	tests/transactions/example_test \
	tests/transactions/isolation_test
EXTRA_DIST += \
	tests/transactions/README.md \
	tests/transactions/canaries.py \
	tests/transactions/checker.py \
	tests/transactions/clients.py \
	tests/transactions/liveness.py \
	tests/transactions/rules.py \
	tests/transactions/run \
	tests/transactions/serial.py \
	tests/transactions/statements.py \
	tests/transactions/tables.py \
	tests/transactions/targets.py \
	tests/transactions/worker.py
