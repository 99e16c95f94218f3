/* Builds a Check suite from the registrations of a test file, and runs it. */
#include "tests/lib/ck.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

struct ck_builder {
    Suite *suite;
    TCase *group;       /* NULL before the first group or test */
    const char *filter; /* NULL selects every test */
};

/* The list is sorted by line, because constructors run in an unspecified order. */
static struct ck_registration *registrations;

void ck_register(struct ck_registration *registration)
{
    struct ck_registration **link = &registrations;
    while (*link && (*link)->line <= registration->line)
        link = &(*link)->next;
    registration->next = *link;
    *link = registration;
}

void ck_add_group(struct ck_builder *builder, struct ck_group group)
{
    builder->group = tcase_create(group.name ? group.name : "all");
    if (group.setup || group.teardown)
        tcase_add_checked_fixture(builder->group, group.setup, group.teardown);
    if (group.timeout_s)
        tcase_set_timeout(builder->group, group.timeout_s);
    suite_add_tcase(builder->suite, builder->group);
}

void ck_add_test(struct ck_builder *builder, const TTest *test, int begin, int end)
{
    if (!builder->group)
        ck_add_group(builder, (struct ck_group){0});
    if (!builder->filter || strstr(test->name, builder->filter))
        tcase_add_loop_test(builder->group, test, begin, end);
}

int ck_main(const char *filter)
{
    struct ck_builder builder = {.suite = suite_create(program_invocation_short_name),
                                 .filter = filter};
    for (const struct ck_registration *r = registrations; r; r = r->next)
        r->add(&builder);
    SRunner *runner = srunner_create(builder.suite);
    srunner_run_all(runner, CK_ENV);
    const int run = srunner_ntests_run(runner), failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    if (run == 0)
        fprintf(stderr, "%s: no test was selected\n", program_invocation_short_name);
    return run == 0 || failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
