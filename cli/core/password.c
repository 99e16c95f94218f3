/* Password files (password.h). */
#include "cli/core/password.h"

#include <stdio.h>
#include <string.h>

int cli_read_password_file(const char *path, char password[CLI_PASSWORD_SIZE], struct base_err *err)
{
    FILE *file = fopen(path, "re");
    password[0] = 0;
    if (!file)
        return base_err_errno(err, "open password file", path);
    int rc = BASE_OK;
    if (!fgets(password, CLI_PASSWORD_SIZE, file) && ferror(file))
        rc = base_err_errno(err, "read password file", path);
    fclose(file);
    const size_t len = rc == BASE_OK ? strcspn(password, "\r\n") : 0;
    if (rc == BASE_OK && (len == 0 || len == CLI_PASSWORD_SIZE - 1))
        rc = base_err_set(err, BASE_E_INVALID,
                          "read password file %s: the first line must be 1 to %d bytes long", path,
                          CLI_PASSWORD_SIZE - 2);
    password[rc == BASE_OK ? len : 0] = 0;
    return rc;
}
