# tests/sqlalchemy/: the dialect for SQLAlchemy, Alembic and pandas. runtests has a step for it.
EXTRA_DIST += \
	tests/sqlalchemy/conftest.py \
	tests/sqlalchemy/run \
	tests/sqlalchemy/test_alembic.py \
	tests/sqlalchemy/test_dialect.py \
	tests/sqlalchemy/test_upgrade.py
