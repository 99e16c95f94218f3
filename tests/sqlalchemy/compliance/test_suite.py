"""The tests of the compliance suite."""
from sqlalchemy.testing.suite import *
from sqlalchemy import testing
from sqlalchemy.testing import suite


class ReturningTest(suite.ReturningTest):
    @testing.skip("ringlet", "it expects the rows of a query without ORDER BY in the order of their keys")
    def test_insertmanyvalues_returning(self):
        pass


class IsolationLevelTest(suite.IsolationLevelTest):
    @testing.skip_if(lambda config: config.db.dialect.is_cluster, "it needs two isolation levels, and a cluster has one")
    def test_dialect_user_setting_is_restored(self, testing_engine):
        super().test_dialect_user_setting_is_restored(testing_engine)


class ComponentReflectionTest(suite.ComponentReflectionTest):
    test_get_view_names = testing.requires.views(suite.ComponentReflectionTest.test_get_view_names)
