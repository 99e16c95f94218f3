/* Tests that every HTTP route and nodetool command declares who may use it. Without these tests, a
 * new one could be refused to everybody, or show data to anybody. */
#include "features/admin/admin.h"
#include "node/client.h"
#include "server/http/http_private.h"
#include "tests/lib/ck.h"

TEST(every_route_declares_its_access)
{
    for (size_t i = 0; i < serveri_route_count; i++) {
        const struct serveri_route *route = &serveri_routes[i];
        ck_assert_msg((route->access != ADMIN_ACCESS_UNDECLARED) != route->is_command,
                      "route %zu declares no access", i);
        ck_assert_msg(!route->respond != !route->run, "route %zu needs one handler", i);
        ck_assert(route->method || route->is_command);
        if (route->path) /* no earlier route hides it */
            ck_assert_ptr_eq(serveri_route_find(base_slice_str(route->path)), route);
    }
}

TEST(every_command_declares_its_access)
{
    static const char *const args[] = {"x"};
    const struct node_command_help *command;
    for (size_t i = 0; (command = admin_command(i)) != NULL; i++)
        ck_assert_msg(admin_get_access(command->name, args, 1) != ADMIN_ACCESS_UNDECLARED,
                      "%s needs FOR_ANYONE, or FOR_SUPERUSER and CHANGES_STATE", command->name);
    ck_assert_int_eq(admin_get_access("unknown", NULL, 0), ADMIN_ACCESS_UNDECLARED);
}

TEST(only_read_only_forms_are_public)
{
    static const char *const args[] = {"status", "--force"};
    ck_assert_int_eq(admin_get_access("removenode", args, 1), ADMIN_ACCESS_PUBLIC);
    ck_assert_int_eq(admin_get_access("removenode", args, 2), ADMIN_ACCESS_SUPERUSER);
    ck_assert_int_eq(admin_get_access("toppartitions", NULL, 0), ADMIN_ACCESS_SUPERUSER);
}

TEST(an_undeclared_route_is_refused_to_everybody)
{
    const struct serveri_sender anonymous = {0}, holder = {.has_secret = true};
    for (enum admin_access access = 0; access <= ADMIN_ACCESS_SUPERUSER; access++) {
        struct base_err err = {0};
        ck_assert_int_eq(serveri_sender_check_access(&anonymous, access, &err),
                         access == ADMIN_ACCESS_PUBLIC ? BASE_OK : BASE_E_UNAUTHORIZED);
        ck_assert_int_eq(serveri_sender_check_access(&holder, access, &err),
                         access == ADMIN_ACCESS_UNDECLARED ? BASE_E_UNAUTHORIZED : BASE_OK);
    }
}
