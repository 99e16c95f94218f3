/* The definition of struct node_cluster, and of the types that it embeds. Features may use only
 * the members that service.h lists. */
#ifndef NODE_CLUSTER_STRUCTS_H
#define NODE_CLUSTER_STRUCTS_H

#include "net/internode/internode.h"
#include "node/core/parts.h"
#include "replication/core/ports.h"
#include "ring/members.h"

enum { NODEI_SERVICES_MAX = 16 };

/* The state of one client connection, which all of its reads share. The caller owns it, zeroes it
 * and optionally sets `may_read`. */
struct node_reader {
    /* true if the client can buffer `bytes` more */
    bool (*may_read)(struct node_reader *reader, size_t bytes);
    TAILQ_ENTRY(node_reader) in_admission; /* linked while the client has waiting reads */
    /* the client's waiting reads, in the order in which they resume */
    TAILQ_HEAD(, nodei_read_ticket) waiting;
    size_t held;           /* bytes reserved by all of the client's reads */
    uint64_t iteration_ns; /* start of the loop iteration in which `row_count` was last checked */
    uint32_t row_count;    /* rows processed; the clock is checked only every few rows */
};

struct nodei_read_admission {
    struct net_loop *loop;
    struct base_clock *clock;
    size_t bytes_max, held; /* the budget, and the bytes reserved by all reads */
    /* the clients that have waiting reads, in round-robin order */
    TAILQ_HEAD(, node_reader) waiting;
    struct node_reader overtakers; /* the small reads that have passed their clients' queues */
    size_t waiting_count;          /* number of waiting reads */
    struct net_timer resume_timer; /* resumes waiting reads */
    uint64_t resumed_ns;           /* when it last began to do so */
};

/* The offload thread and its queues. `mutex` protects the queues, `turn`, `stopping` and
 * `posted`. */
struct nodei_offload {
    struct net_loop *loop;
    size_t pending; /* jobs that await `done`; used only by the loop thread */
    pthread_mutex_t mutex;
    pthread_cond_t wake;
    pthread_t thread;
    bool started, stopping, posted;
    uint64_t turn; /* tag of the job that was started last */
    /* the jobs to run, and the finished jobs that await their callbacks */
    struct node_offload_job *waiting, *done, **done_end;
    struct net_task task; /* runs those callbacks; `posted` is set while it is scheduled */
};

enum nodei_stage_id {
    NODEI_STAGE_WRITES,
    NODEI_STAGE_READS,
    NODEI_STAGE_LONG_READS, /* more than a few rows; kept apart so that short reads do not wait */
    NODEI_STAGE_METADATA,
    NODEI_STAGE_STREAMING, /* streaming to and from other nodes */
    NODEI_STAGE_THROTTLED, /* the writes that must wait for back-pressure */
    NODEI_STAGE_COUNT
};

/* The session and the memory with which one thread accesses the store. */
struct nodei_writer {
    struct node *node;
    struct node_session *session;
    struct base_buf group;      /* the combined mutations of several operations */
    struct model_source *spare; /* a released read iterator, kept for reuse */
    bool may_wait;              /* for back-pressure */
};

/* One stage: its queue and its threads. nodei_stages.mutex protects all fields. */
struct nodei_stage {
    struct repl_store_op *store_head, **store_end; /* queue of all stages but METADATA */
    struct repl_meta_op *meta_head, **meta_end;    /* queue of the METADATA stage */
    struct nodei_worker *workers;                  /* all threads that have been started */
    struct nodei_worker *idle;                     /* the sleeping ones, most recently used first */
    unsigned threads, threads_max;
    bool is_waking; /* a thread has been woken or started, and has not looked at the queue yet */
    uint64_t unfinished, completed; /* `unfinished` counts queued and running operations */
};
/* The use of the pool of long reads (stages.c, invariant 7). nodei_stages.mutex protects it. */
struct nodei_long_reads {
    unsigned running, cached_max; /* the operations that run, and their limit if none waits */
    unsigned scan_weight;         /* of a scan, which needs more memory; other operations weigh 1 */
    unsigned weight, class_weights[256]; /* of the running operations, in all and by class */
};
/* The budget of disk space (space.h), in bytes and on the monotonic clock. */
struct nodei_space {
    /* As of `measured_ns`: what ordinary writes may use, which is negative if the reserve is
     * incomplete, and what privileged ones may use beyond that. */
    _Atomic int64_t headroom, overdraft;
    _Atomic uint64_t measured_ns, unmeasured_bytes;
    size_t queued_bytes;           /* of pending writes; used only by the loop thread */
    _Atomic int64_t refused_bytes; /* what the latest refused write needed */
    _Atomic uint64_t refused_ns, short_until_ns;
};
/* The writes that were submitted in the current loop iteration. `hook` executes them together at
 * its end. */
struct nodei_iteration_writes {
    struct net_hook hook;
    struct repl_store_op *first, **end;
    size_t count, bytes;
    bool synced;                  /* at least one write requires a sync */
    uint64_t began_ns;            /* start of the loop iteration that `writes` refers to */
    size_t writes, writes_before; /* in this iteration, and in the last one that had writes */
};
/* All stages of a node, and the results that they hand back to the event loop. */
struct nodei_stages {
    struct node *node;
    struct net_loop *loop;
    struct repl_store store; /* the storage and metadata interfaces that replication calls */
    struct repl_meta meta;
    pthread_mutex_t mutex;
    bool stopping;
    struct nodei_stage stages[NODEI_STAGE_COUNT];
    struct nodei_long_reads long_reads;
    size_t throttled_bytes;                  /* the cost of the throttled stage's writes */
    const struct repl_meta_op *running_meta; /* the metadata stage's operation, or NULL */
    /* completed operations whose callbacks have not run, oldest first */
    struct repl_store_op *store_done, **store_done_end;
    struct repl_meta_op *meta_done, **meta_done_end;
    struct net_task done_task; /* runs those callbacks on the loop thread */
    bool done_posted;
    _Atomic uint64_t written_on_loop; /* number of writes executed on the loop thread */
    /* Used only by the loop thread: */
    /* `pending` counts all operations that await their callbacks. `writes_on_stage` counts the
     * writes that are queued for or running on the write stage or the throttled stage. */
    size_t pending, writes_on_stage;
    struct nodei_iteration_writes iteration;
    struct repl_store_op *long_done, **long_done_end; /* long reads that await their callbacks */
    uint64_t backoff_until_ns; /* after a slow write, the loop itself does not write until then */
    struct nodei_writer writer;
    struct nodei_space space;
};

/* A cached estimate of a table's average row and partition size, in bytes. It expires at
 * `until_ns`. */
struct nodei_row_sizes {
    struct base_uuid table_id;
    uint64_t until_ns, row, partition;
};

/* The cluster secrets, which can be rotated while the node runs (secrets.c). */
struct nodei_secrets {
    struct net_secrets known;    /* the first one is used for outgoing handshakes */
    struct net_file_stamp stamp; /* detects changes to the secret file */
    struct net_timer reload_timer;
    bool is_token_unsaved; /* the node's token is not in its file yet, so nobody can present it */
};

/* The runtime state of a node that belongs to a cluster or coordinates requests for one. */
struct node_cluster {
    struct node *node;
    struct net_loop *loop;
    pthread_t thread;
    bool thread_started;
    struct net_http_server *server;
    struct net_internode *internode;
    struct repl *repl;
    struct nodei_stages work;
    struct base_clock iteration_clock; /* its monotonic time is constant during a loop iteration */
    struct repl_alarm alarm;           /* the wakeup timer that replication sets */
    uint64_t alarm_due_ns;             /* UINT64_MAX if the alarm is not set */
    struct net_timer alarm_timer, close_timer, load_timer, scrubber_timer;
    /* Tells `repl` that the store's fences have changed. A fence marks a token range in which this
     * replica may have lost data. `fences_posted` is set while the task is scheduled. */
    struct net_task fences_task;
    atomic_bool fences_posted;
    struct repl_transport transport;
    struct inbound *spare_inbound;  /* free list of wrappers for incoming requests */
    bool is_daemon, serves_clients; /* serves_clients: over the native protocol */
    const struct node_service *services[NODEI_SERVICES_MAX + 1]; /* NULL-terminated */
    void *service_states[NODEI_SERVICES_MAX];                    /* indexed like `services` */
    const struct node_authorizer *authorizer;                    /* provided by a service */
    const struct node_client_stats_ops *view; /* NULL unless CQL clients are served */
    double trace_probability; /* share of native protocol requests that are traced, from 0 to 1 */
    size_t changes_waiting;   /* schema changes on a retry timer (node/backend/backend_cluster.c) */
    struct nodei_read_admission read_admission;
    struct nodei_offload offload;                    /* the offload thread */
    struct nodei_row_sizes row_sizes[64];            /* cache indexed by table id */
    struct nodei_client_addresses *client_addresses; /* NULL on a coordinator-only node */
    /* the listen host, and the HOST:PORT that is advertised to peers */
    char host[NET_HOST_SIZE], address[RING_ADDRESS_LEN_MAX + 1];
    uint16_t port;
    bool announced; /* the location of the token file has been recorded for local programs */
    /* authenticates local programs and peers that have no cluster secret */
    char token[NET_TOKEN_LEN + 1];
    struct nodei_secrets secrets;
    struct nodei_certificates *certificates; /* NULL on a coordinator-only node */
    struct nodei_seeds *seeds;               /* NULL on a coordinator-only node */
    _Atomic int stage;                       /* enum repl_stage, for other threads */
    _Atomic uint64_t schema_recheck_ns;      /* repl_schema_check.recheck_ns, for all sessions */
    pthread_mutex_t mutex;
    pthread_cond_t changed;     /* signalled when `stage` changes */
    uint64_t close_deadline_ns; /* monotonic; 0 until shutdown begins */
    uint64_t idle_since_ns;     /* when a closing node had no work left, or 0 */
    /* The number of shutdown polls that found replication idle but an HTTP request still
     * unanswered. Shutdown stops waiting for such requests after a fixed number of these polls. */
    unsigned drain_polls;
    void (*on_stage)(void *ctx, int stage); /* the daemon's callback; runs on the loop thread */
    void *on_stage_ctx;
    /* the `ringlet` program that runs this node; NULL if the node is embedded */
    const char *program;
    /* Under `mutex`: the reason for REPL_REFUSED, or on a coordinator-only node the handshake error
     * of a contact point. */
    char refusal[512];
    size_t rejection_count; /* under mutex: consecutive handshakes that failed to authenticate */
};

#endif
