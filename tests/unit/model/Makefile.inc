# The unit tests of model/.
c_tests += \
	tests/unit/model/change/event_test \
	tests/unit/model/columnar/columnar_test \
	tests/unit/model/page/block_test \
	tests/unit/model/page/digest_test \
	tests/unit/model/page/page_test \
	tests/unit/model/page/span_test \
	tests/unit/model/row/condition_test \
	tests/unit/model/row/counter_add_test \
	tests/unit/model/row/index_test \
	tests/unit/model/row/mutation_test \
	tests/unit/model/row/read_test \
	tests/unit/model/row/row_test \
	tests/unit/model/row/stream_test \
	tests/unit/model/schema/compaction_test \
	tests/unit/model/schema/legacy_test \
	tests/unit/model/schema/schema_test \
	tests/unit/model/schema/sharing_test \
	tests/unit/model/text/analyzer_test \
	tests/unit/model/type/arith_test \
	tests/unit/model/type/collection_test \
	tests/unit/model/type/key_test \
	tests/unit/model/type/type_reads_test \
	tests/unit/model/type/value_test \
	tests/unit/model/view/view_test
test_helpers += \
	tests/unit/model/page/read_lib.c \
	tests/unit/model/page/read_lib.h \
	tests/unit/model/row/row_lib.c \
	tests/unit/model/row/row_lib.h \
	tests/unit/model/type/value_random.c \
	tests/unit/model/type/value_random.h
