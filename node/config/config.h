/* The configuration that a caller passes when it opens a node (node/client.h). */
#ifndef NODE_CONFIG_CONFIG_H
#define NODE_CONFIG_CONFIG_H

#include "node/config/location.h"

struct base_log;
struct node_features;

struct node_option {
    const char *name;  /* as spelled in cassandra.yaml */
    const char *value; /* with units: "64MiB", "10ms" */
};

/* What a client presents to a cluster. The fields are paths; NULL means that none was given. */
struct node_credentials {
    /* The cluster secret, or for cassandra:// the password. Without it, the internode protocol uses
     * the authentication token that a node of this user registered for the endpoint. */
    const char *secret_file;
    const char *ca;                /* PEM; NULL selects the system's authorities */
    const char *certificate, *key; /* PEM, for mutual TLS */
    /* Whether $RINGLET_PASSWORD may be sent if there is no secret_file. */
    bool uses_environment;
    const char *password; /* not a path, but a value that replaces that variable; may be NULL */
};

struct node_config {
    const char *dir; /* the data directory; created with mode 0700 if missing */
    /* These override the defaults and dir/ringlet.yaml. */
    const struct node_option *options;
    size_t option_count;
    struct base_log *log; /* may be NULL; must outlive the node */
    /* Receives the reason before opening waits for more than a moment. For callers without a log;
     * may be NULL. It must not call back into the node. */
    void (*report_wait)(const char *reason);
    bool temporary; /* remove the directory at the last release (":memory:") */
    /* If the store has only been read, the last release may suspend the node instead of closing it.
     * The directory is unlocked and no file changes afterwards, but the node's memory, descriptors
     * and a thread remain for a quarter of a second, in which another node_open() is much cheaper
     * (docs/design/reads.md#connections-to-an-embedded-store). */
    bool may_suspend;
    /* The caller will not write: nothing in the directory is created or changed, and no write
     * permission is needed. node_prepare_write lifts this (docs/design/processes.md). */
    bool read_only;
    /* The application did not name the directory, which may have come from anywhere. The last
     * component of `dir` must then not be a symbolic link, so the caller must not resolve it. The
     * node does not apply the options in dir/ringlet.yaml that could make it listen, connect, use
     * other paths or take much memory. If there are any, it can read the directory and attach to
     * its owner, but returns CONFIG instead of becoming the owner. A node that is already open in
     * this process keeps the trust that it was opened with. */
    bool untrusted;
    /* The file whose user and group a new directory gets when root creates it; may be NULL. */
    const char *uid_gid_file;
    /* If not NULL, the node is a client of this cluster: it stores nothing and ignores `dir`.
     * Callers share a client only if both the location and the credentials are equal. */
    const struct node_location *location;
    struct node_credentials credentials;
    /* Required, and must outlive the node. Programs pass &server_features (server/server.h). A node
     * that is already open in this process keeps the features that it was opened with. */
    const struct node_features *features;
};

struct node_daemon_config {
    struct node_config node;
    const char *config_file; /* a YAML file, or NULL */
    const char *listen;      /* e.g. "127.0.0.1:7000"; NULL: the configured address */
    const char *program;     /* the ringlet executable; NULL disables POST /api/v1/sql */
};

/* The effective value of an option, as reported by node_config_list_options(). */
struct node_option_info {
    const char *name, *value;
    const char *default_value; /* the default value */
    const char *source;        /* origin of the value: "default", a file, "command line" */
    const char *what;          /* one-line description */
};

#endif
