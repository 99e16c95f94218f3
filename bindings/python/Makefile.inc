# bindings/python/: the Python package. packaging/Makefile.inc builds its wheel.
EXTRA_DIST += \
	pyproject.toml \
	bindings/python/README.md \
	bindings/python/build \
	bindings/python/native_hook.py \
	bindings/python/ringlet/__init__.py \
	bindings/python/ringlet/__main__.py \
	bindings/python/ringlet/capi.py \
	bindings/python/ringlet/cluster.py \
	bindings/python/ringlet/declarations.py \
	bindings/python/ringlet/django/__init__.py \
	bindings/python/ringlet/django/base.py \
	bindings/python/ringlet/django/creation.py \
	bindings/python/ringlet/django/names.py \
	bindings/python/ringlet/django/options.py \
	bindings/python/ringlet/django/schema.py \
	bindings/python/ringlet/django/tables.py \
	bindings/python/ringlet/errors.py \
	bindings/python/ringlet/files.py \
	bindings/python/ringlet/py.typed \
	bindings/python/ringlet/pytest_plugin.py \
	bindings/python/ringlet/sqlalchemy/__init__.py \
	bindings/python/ringlet/sqlalchemy/autogenerate.py \
	bindings/python/ringlet/sqlalchemy/base.py \
	bindings/python/ringlet/sqlalchemy/ddl.py \
	bindings/python/ringlet/sqlalchemy/reflection.py \
	bindings/python/ringlet/sqlite.py \
	bindings/python/ringlet/store.py \
	bindings/python/ringlet/transfer.py
