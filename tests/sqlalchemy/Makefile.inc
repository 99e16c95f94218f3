# tests/sqlalchemy/: the dialect for SQLAlchemy, Alembic and pandas. runtests has a step for it.
EXTRA_DIST += \
	tests/sqlalchemy/compliance/conftest.py \
	tests/sqlalchemy/compliance/main.py \
	tests/sqlalchemy/compliance/requirements.py \
	tests/sqlalchemy/compliance/setup.cfg \
	tests/sqlalchemy/compliance/test_suite.py \
	tests/sqlalchemy/conftest.py \
	tests/sqlalchemy/run \
	tests/sqlalchemy/test_alembic.py \
	tests/sqlalchemy/test_dialect.py
