"""A runner for Django's own tests that runs those with a database, and writes their outcomes to $RINGLET_DJANGO_RESULTS."""

import json
import os
import re

from django.test import runner
from django.test.utils import iter_test_cases


class Runner(runner.DiscoverRunner):
    def build_suite(self, *arguments, **options):
        """Omits the tests that use no database, but not the stand-ins for modules that could not be imported."""
        tests = iter_test_cases(super().build_suite(*arguments, **options))
        return self.test_suite(test for test in tests if getattr(test, "databases", test.id().startswith("unittest.")))

    def run_suite(self, suite, **options):
        tests = [test.id() for test in suite]
        result = super().run_suite(suite, **options)

        outcomes = dict.fromkeys(tests, "passed")
        for outcome, entries in ("skipped", result.skipped + result.expectedFailures), ("failed", result.failures + result.errors):
            for test, _ in entries:
                name = getattr(test, "test_case", test).id()
                fixture = re.fullmatch(r"\w+ \((.*)\)", name)  # A failure of setUpClass counts for all tests of the class.
                outcomes.update({each: outcome for each in tests if each.startswith(fixture[1] + ".")} if fixture else
                                {name: outcome} if name in outcomes or outcome == "failed" else {})
        with open(os.environ["RINGLET_DJANGO_RESULTS"], "w") as file:
            json.dump(outcomes, file, indent=0)
        return result
