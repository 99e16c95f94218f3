# tests/preload/: `ringlet run`. The suite `applications` runs `languages`.
script_tests += tests/preload/run_test
EXTRA_DIST += \
	tests/preload/activerecord_shop.rb \
	tests/preload/common.sh \
	tests/preload/drizzle_shop.js \
	tests/preload/gorm/go.mod \
	tests/preload/gorm/go.sum \
	tests/preload/gorm/main.go \
	tests/preload/knex_shop.js \
	tests/preload/languages \
	tests/preload/libraries \
	tests/preload/oldest_sqlite \
	tests/preload/rust/Cargo.toml \
	tests/preload/static_host.c \
	tests/preload/vfs_host.c
