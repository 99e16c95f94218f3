# tests/dashboard/: the page in a real browser; ./runtests runs it
EXTRA_DIST += \
	tests/dashboard/browser.mjs \
	tests/dashboard/page_test.mjs \
	tests/dashboard/pictures.mjs \
	tests/dashboard/run
