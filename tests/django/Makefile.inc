# tests/django/: tests of the Django backend. runtests has steps for them.
EXTRA_DIST += \
	tests/django/README.md \
	tests/django/project \
	tests/django/project_tests.py \
	tests/django/recording_runner.py \
	tests/django/ringlet_settings.py \
	tests/django/run \
	tests/django/shop/__init__.py \
	tests/django/shop/models.py \
	tests/django/suite.py \
	tests/django/transaction_tests.py \
	tests/django/transactions
