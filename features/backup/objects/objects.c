/* What all object stores share (objects.h). */
#include "features/backup/objects/objects.h"

#include <errno.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "node/os/host.h"

bool backup_objects_is_valid_key(const char *key)
{
    if (strlen(key) > BACKUP_OBJECTS_KEY_LEN_MAX)
        return false;
    for (;; key++) {
        const size_t len =
            strspn(key, "-_.0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz");
        if (len <= 2 && strspn(key, ".") == len)
            return false;
        key += len;
        if (*key != '/')
            return *key == 0;
    }
}

int backupi_objects_check_key(const char *key, struct base_err *err)
{
    return backup_objects_is_valid_key(key)
               ? BASE_OK
               : base_err_set(err, BASE_E_INVALID, "invalid object name \"%.200s\"", key);
}

int backup_objects_open(const char *name, bool creates,
                        int (*check_cancelled)(struct base_err *err), struct backup_objects **out,
                        struct base_err *err)
{
    *out = NULL;
    if (strncmp(name, "s3://", 5) == 0)
        return backup_objects_open_s3(name, check_cancelled, out, err);
    if (strncmp(name, "s3:", 3) == 0)
        return base_err_set(err, BASE_E_CONFIG,
                            "invalid S3 URL: expected s3://BUCKET/PREFIX; to name a directory "
                            "that begins with \"s3:\", put ./ before it");
    if (strstr(name, "://"))
        return base_err_set(err, BASE_E_CONFIG,
                            "backups must be in a directory or at s3://BUCKET/PREFIX");
    return backup_objects_open_directory(name, creates, out, err);
}

void backup_objects_close(struct backup_objects *store)
{
    if (store)
        store->ops->close(store);
}

int backupi_read_from_slice(void *ctx, void *buf, size_t len, struct base_err *err)
{
    struct base_slice *rest = ctx;
    (void)err;
    if (len > 0) {
        memcpy(buf, rest->data, len);
        *rest = base_slice(rest->data + len, rest->len - len);
    }
    return BASE_OK;
}

int backup_objects_put_bytes(struct backup_objects *store, const char *key, struct base_slice bytes,
                             struct base_err *err)
{
    const struct backup_object_input input = {bytes.len, backupi_read_from_slice, &bytes};
    return store->ops->put(store, key, &input, err);
}

bool backupi_write_fully(int fd, struct base_slice bytes)
{
    for (size_t done = 0; done < bytes.len;) {
        const ssize_t n = write(fd, bytes.data + done, bytes.len - done);
        if (n < 0 && errno != EINTR)
            return false;
        done += n > 0 ? (size_t)n : 0;
    }
    return true;
}

int backup_sleep(uint64_t duration_ns, int (*check_cancelled)(struct base_err *err),
                 struct base_err *err)
{
    enum { POLL_NS = 50 * 1000 * 1000 };
    const uint64_t end_ns = base_clock_mono(node_real_clock()).ns + duration_ns;
    for (uint64_t now_ns; (now_ns = base_clock_mono(node_real_clock()).ns) < end_ns;) {
        BASE_TRY(check_cancelled(err));
        const uint64_t step_ns = end_ns - now_ns < POLL_NS ? end_ns - now_ns : POLL_NS;
        nanosleep(&(struct timespec){.tv_nsec = (long)step_ns}, NULL);
    }
    return check_cancelled(err);
}
