# The unit tests of cql/.
c_tests += \
	tests/unit/cql/ddl/ddl_test \
	tests/unit/cql/ddl/describe_test \
	tests/unit/cql/ddl/index_test \
	tests/unit/cql/ddl/view_test \
	tests/unit/cql/expr/expr_alloc_test \
	tests/unit/cql/expr/expr_test \
	tests/unit/cql/function/aggregate_test \
	tests/unit/cql/function/function_test \
	tests/unit/cql/modify/condition_test \
	tests/unit/cql/modify/constraints_test \
	tests/unit/cql/modify/guardrails_test \
	tests/unit/cql/modify/modify_test \
	tests/unit/cql/parse/admin_grammar_test \
	tests/unit/cql/parse/grammar_test \
	tests/unit/cql/parse/parse_test \
	tests/unit/cql/restrictions/restrictions_test \
	tests/unit/cql/select/select_test \
	tests/unit/cql/transaction/transaction_test \
	tests/unit/cql/wire/wire_frame_test \
	tests/unit/cql/wire/wire_test
test_helpers += \
	tests/unit/cql/data_lib.h \
	tests/unit/cql/expr/expr_lib.h \
	tests/unit/cql/function/function_lib.h \
	tests/unit/cql/function/literal_lib.h \
	tests/unit/cql/modify/modify_lib.c \
	tests/unit/cql/modify/modify_lib.h \
	tests/unit/cql/modify/modify_run.h \
	tests/unit/cql/parse/script.h \
	tests/unit/cql/parse/sexpr.h \
	tests/unit/cql/wire/wire_lib.h
