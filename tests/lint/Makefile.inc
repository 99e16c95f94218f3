# tests/lint: checks of the source tree's structure and conventions
dist_check_SCRIPTS += \
	tests/sql/documentation \
	tests/lint/dependencies \
	tests/lint/dist \
	tests/lint/documents \
	tests/lint/errors \
	tests/lint/exports \
	tests/lint/format \
	tests/lint/grammar \
	tests/lint/includes \
	tests/lint/interface \
	tests/lint/layout \
	tests/lint/locks \
	tests/lint/must_fail \
	tests/lint/new_files \
	tests/lint/paths \
	tests/lint/safeguards \
	tests/lint/sqlite_version \
	tests/lint/stack \
	tests/lint/symbols
TESTS += \
	tests/lint/dependencies \
	tests/lint/dist \
	tests/lint/documents \
	tests/lint/errors \
	tests/lint/exports \
	tests/lint/format \
	tests/lint/grammar \
	tests/lint/includes \
	tests/lint/interface \
	tests/lint/layout \
	tests/lint/locks \
	tests/lint/must_fail \
	tests/lint/paths \
	tests/lint/safeguards \
	tests/lint/sqlite_version \
	tests/lint/stack \
	tests/lint/symbols
EXTRA_DIST += tests/lint/linters
EXTRA_DIST += tests/lint/dependencies.list tests/lint/modules.list tests/lib/count_cases .ci/setup.sh .clang-format .gitignore
