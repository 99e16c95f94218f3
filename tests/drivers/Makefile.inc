# tests/drivers/: real drivers, installed by the script itself.
EXTRA_DIST += \
	tests/drivers/cqlsh_test \
	tests/drivers/go/go.mod \
	tests/drivers/go/main.go \
	tests/drivers/java/pom.xml \
	tests/drivers/java/src/main/java/DriverTest.java \
	tests/drivers/node/driver_test.js \
	tests/drivers/python/activity/__init__.py \
	tests/drivers/python/activity/models.py \
	tests/drivers/python/alice.py \
	tests/drivers/python/auth_test.py \
	tests/drivers/python/django_test.py \
	tests/drivers/python/driver_test.py \
	tests/drivers/python/members_test.py \
	tests/drivers/run
EXTRA_DIST += \
	tests/drivers/cql/values.cql \
	tests/drivers/cql/values.differs \
	tests/drivers/cql/values.expected \
	tests/drivers/cql/views.cql \
	tests/drivers/cql/views.differs \
	tests/drivers/cql/views.expected \
	tests/drivers/cql/writes.cql \
	tests/drivers/cql/writes.differs \
	tests/drivers/cql/writes.expected \
	tests/drivers/cql/alter.cql \
	tests/drivers/cql/alter.expected \
	tests/drivers/cql/collections.cql \
	tests/drivers/cql/collections.differs \
	tests/drivers/cql/collections.expected \
	tests/drivers/cql/conditions.cql \
	tests/drivers/cql/conditions.differs \
	tests/drivers/cql/conditions.expected \
	tests/drivers/cql/counters.cql \
	tests/drivers/cql/counters.differs \
	tests/drivers/cql/counters.expected \
	tests/drivers/cql/language.cql \
	tests/drivers/cql/language.differs \
	tests/drivers/cql/language.expected \
	tests/drivers/cql/options.cql \
	tests/drivers/cql/options.differs \
	tests/drivers/cql/options.expected \
	tests/drivers/cql/schema.cql \
	tests/drivers/cql/schema.differs \
	tests/drivers/cql/schema.expected \
	tests/drivers/cql/select.cql \
	tests/drivers/cql/select.differs \
	tests/drivers/cql/select.expected \
	tests/drivers/cql/tokens.cql \
	tests/drivers/cql/tokens.expected \
	tests/drivers/cql/types.cql \
	tests/drivers/cql/types.differs \
	tests/drivers/cql/types.expected \
	tests/drivers/python/cql_test.py \
	tests/drivers/python/side_by_side.py
