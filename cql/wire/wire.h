/* Codec for the CQL native protocol, versions 3 to 5. It serves both servers and clients (ringlet
 * shell, stress, tests) and works on any byte stream. It follows Cassandra's
 * doc/native_protocol_v3.spec to _v5.spec, and the behavior of Cassandra's server beyond them.
 *
 * Each layer can be used independently:
 *   cql_wire_in, cql_wire_out   framing: envelopes (a 9-byte header and a body), v3/v4 body
 *                               compression, v5 segments with checksums and compression
 *   cql_wire_{add,put,get}_*    notations ([string], [bytes], [option] …)
 *   cql_put_*, cql_get_*        message bodies
 *
 * Invariants:
 *  1. Input is untrusted. Every length is checked against the available bytes and a limit before
 *     anything is allocated. Malformed input fails with INVALID (the protocol's Protocol error) and
 *     never triggers an assertion.
 *  2. Decoded slices borrow from the message body. Arrays and types are allocated in the given
 *     arena.
 *  3. An encoder that fails (NOMEM, LIMIT) restores the buffer's length only where that is
 *     documented. Otherwise the caller must abandon the message.
 *  4. Decoding an encoded value yields the same value, as far as the protocol version can represent
 *     it. */
#ifndef CQL_WIRE_WIRE_H
#define CQL_WIRE_WIRE_H

#include "base/checksum.h"
#include "cql/core/execution.h"

struct model_type;

#define CQL_WIRE_VERSION_MIN 3
#define CQL_WIRE_VERSION_MAX 5
#define CQL_WIRE_HEADER_LEN 9
#define CQL_WIRE_SEGMENT_PAYLOAD_MAX 131071         /* v5 */
#define CQL_WIRE_FRAME_SIZE_MAX_DEFAULT (16u << 20) /* native_transport_max_frame_size */

enum cql_opcode {
    CQL_OPCODE_ERROR = 0x00,
    CQL_OPCODE_STARTUP = 0x01,
    CQL_OPCODE_READY = 0x02,
    CQL_OPCODE_AUTHENTICATE = 0x03,
    CQL_OPCODE_OPTIONS = 0x05,
    CQL_OPCODE_SUPPORTED = 0x06,
    CQL_OPCODE_QUERY = 0x07,
    CQL_OPCODE_RESULT = 0x08,
    CQL_OPCODE_PREPARE = 0x09,
    CQL_OPCODE_EXECUTE = 0x0A,
    CQL_OPCODE_REGISTER = 0x0B,
    CQL_OPCODE_EVENT = 0x0C,
    CQL_OPCODE_BATCH = 0x0D,
    CQL_OPCODE_AUTH_CHALLENGE = 0x0E,
    CQL_OPCODE_AUTH_RESPONSE = 0x0F,
    CQL_OPCODE_AUTH_SUCCESS = 0x10,
};
enum { /* envelope flags */
       CQL_FLAG_COMPRESSED = 0x01,
       CQL_FLAG_TRACING = 0x02,
       CQL_FLAG_CUSTOM_PAYLOAD = 0x04,
       CQL_FLAG_WARNING = 0x08,
       CQL_FLAG_USE_BETA = 0x10,
};
/* Snappy is available only in v3 and v4. */
enum cql_wire_compression { CQL_WIRE_PLAIN, CQL_WIRE_LZ4, CQL_WIRE_SNAPPY };

/* Decoding a byte stream into messages. */

struct cql_message {
    uint8_t version; /* without the direction bit */
    bool is_response;
    uint8_t flags; /* without CQL_FLAG_COMPRESSED */
    int16_t stream;
    uint8_t opcode;
    struct base_slice body; /* decompressed; valid until the next call of cql_wire_next() */
};

/* Decoder for the incoming direction of a connection. The caller allocates it and may change the
 * leading configuration fields between messages. */
struct cql_wire_in {
    /* The required protocol version. 0 accepts any version and interprets only the header;
     * compression and segments are off in that state. */
    uint8_t version;
    enum cql_wire_compression compression;
    bool segments;           /* v5 framing, after the response to STARTUP */
    bool is_client;          /* expect responses instead of requests */
    uint32_t frame_size_max; /* body limit in bytes, before and after decompression */
    /* If set, an oversized message is skipped and reported as CQL_WIRE_TOO_BIG. Otherwise it is
     * CQL_WIRE_BAD. */
    bool skip_oversized;
    /* If set, cql_wire_next() returns CQL_WIRE_MORE with *wanted = 0 as soon as it knows the size
     * of a message that spans segments, so that the caller can reserve memory for the others. */
    bool stops_at_size;
    /* Private decoder state. */
    /* Unread payload bytes of a verified, uncompressed segment at the front of the caller's
     * input. */
    size_t segment_left;
    /* A decompressed segment, or the parts of a message that spans several segments. */
    struct base_buf assembly;
    size_t assembly_at;    /* bytes of `assembly` already consumed */
    bool partial;          /* more segments of the current message will follow */
    size_t discard;        /* remaining bytes of a message that is being skipped */
    struct base_buf plain; /* a decompressed body */
};
void cql_wire_in_init(struct cql_wire_in *in, bool is_client, uint32_t frame_size_max);
void cql_wire_in_fini(struct cql_wire_in *in);
/* Frees the buffers that an idle connection does not need. The decoder remains usable. */
void cql_wire_in_release(struct cql_wire_in *in);

enum cql_wire_step { CQL_WIRE_MESSAGE, CQL_WIRE_MORE, CQL_WIRE_BAD, CQL_WIRE_TOO_BIG };
/* Decodes the next message from `bytes`, the input received and not yet consumed. The caller must
 * drop *used bytes from the front before the next call, but must leave them in place while it uses
 * the message, which borrows from them. Returns:
 *  - CQL_WIRE_MESSAGE if *message is complete.
 *  - CQL_WIRE_MORE if more input is needed. Call again when at least *wanted bytes are available
 *    after dropping *used.
 *  - CQL_WIRE_BAD if the stream cannot be decoded further. *err is INVALID, LIMIT or NOMEM.
 *    message->stream, ->version and ->opcode are set as far as the header was readable, for use in
 *    the error response.
 *  - CQL_WIRE_TOO_BIG, only with skip_oversized, if the message exceeds frame_size_max. *message
 *    has its header and *err is LIMIT. Its bytes are discarded as they arrive. */
enum cql_wire_step cql_wire_next(struct cql_wire_in *in, struct base_slice bytes, size_t *used,
                                 size_t *wanted, struct cql_message *message, struct base_err *err);

/* Returns the memory in bytes that the next message will need, which is its decompressed size if
 * that is larger, or 0 if it is not yet known. `bytes` is the input that remains after
 * cql_wire_next(). */
size_t cql_wire_next_message_size(const struct cql_wire_in *in, struct base_slice bytes);

/* Encoding messages into a byte stream. */

struct cql_wire_out {
    uint8_t version;
    enum cql_wire_compression compression;
    bool segments;
    bool is_client;        /* write requests instead of responses */
    struct base_buf bytes; /* the output; all of it may be sent after cql_wire_flush() */
    /* Private encoder state. */
    struct base_buf scratch; /* compressed bytes */
    struct base_buf spill;   /* a message that is being moved to new segments */
    size_t segment_at;       /* offset of the open segment in `bytes`, or SIZE_MAX */
    size_t message_at;       /* offset of the open message's header, or SIZE_MAX */
};
/* Initializes an encoder whose buffers each hold at most `len_max` bytes. */
void cql_wire_out_init(struct cql_wire_out *out, bool is_client, size_t len_max);
void cql_wire_out_fini(struct cql_wire_out *out);
/* Frees the scratch buffers, and `bytes` if it is empty. No message may be open. */
void cql_wire_out_release(struct cql_wire_out *out);
/* Begins a message. The caller appends the body to out->bytes and then calls cql_wire_end() or
 * cql_wire_abandon(). On failure (NOMEM, LIMIT), no message is open. */
BASE_MUST int cql_wire_begin(struct cql_wire_out *out, enum cql_opcode opcode, int16_t stream,
                             uint8_t flags);
/* Completes the open message. Small bodies are not compressed. On failure (NOMEM, LIMIT), the
 * message is discarded. */
BASE_MUST int cql_wire_end(struct cql_wire_out *out);
/* Discards the open message. */
void cql_wire_abandon(struct cql_wire_out *out);
/* Calls cql_wire_end() if `rc`, the result of encoding the body, is OK. Otherwise discards the open
 * message and returns `rc`. */
BASE_MUST int cql_wire_finish(struct cql_wire_out *out, int rc);
/* Closes the open segment so that all of out->bytes may be sent. The caller then resets `bytes`
 * with base_buf_reset() or drops the sent bytes from its front. Does nothing without segments. On
 * failure (NOMEM, LIMIT), the output is lost and the connection must be closed. */
BASE_MUST int cql_wire_flush(struct cql_wire_out *out);

struct cql_error;
/* Appends a complete ERROR message with the 8-byte header of protocol versions 1 and 2, to reject a
 * client that uses them. On failure, `buf` is unchanged. */
BASE_MUST int cql_wire_put_legacy_error(struct base_buf *buf, uint8_t version, int16_t stream,
                                        const struct cql_error *error);

/* Checksums of v5 segments. */
uint32_t cql_wire_crc24(const uint8_t *data, size_t len); /* for a header of 3 or 5 bytes */
/* Returns the CRC-32 of a segment payload, initialized with the protocol's seed bytes. */
uint32_t cql_wire_crc32(const uint8_t *data, size_t len);

/* Notations. An add leaves its failure in the buffer for base_buf_end(), and a put returns it. */

static inline void cql_wire_add_short(struct base_buf *buf, uint16_t v)
{
    base_buf_record(buf, base_buf_put_be16(buf, v));
}
static inline void cql_wire_add_int(struct base_buf *buf, int32_t v)
{
    base_buf_record(buf, base_buf_put_be32(buf, (uint32_t)v));
}
static inline void cql_wire_add_long(struct base_buf *buf, int64_t v)
{
    base_buf_record(buf, base_buf_put_be64(buf, (uint64_t)v));
}
/* Appends a count as a [short]. Fails with LIMIT if it exceeds 65535. */
void cql_wire_add_count(struct base_buf *buf, size_t count);
/* Appends a [string]. Fails with LIMIT if it is longer than 65535 bytes. */
/* Appends a [string] or [short bytes], which have the same encoding. */
void cql_wire_add_string(struct base_buf *buf, struct base_slice s);
/* Appends an error or a warning as a [string], whose bytes it truncates and makes valid UTF-8. */
void cql_wire_add_message(struct base_buf *buf, struct base_slice s);
void cql_wire_add_long_string(struct base_buf *buf, struct base_slice s);
/* Appends [bytes], or a null value if `s` is NULL. */
BASE_MUST int cql_wire_put_bytes(struct base_buf *buf, const struct base_slice *s);
void cql_wire_add_value(struct base_buf *buf, const struct cql_value *value);
BASE_MUST int cql_wire_put_string_list(struct base_buf *buf, const struct base_slice *items,
                                       size_t count);
/* Appends an [inetaddr]. `address` must have 4 or 16 bytes. */
void cql_wire_add_inetaddr(struct base_buf *buf, struct base_slice address);
void cql_wire_add_inet(struct base_buf *buf, struct base_slice address, int32_t port);
/* Appends a type as an [option]. A type that `version` lacks is encoded as a custom class. */
BASE_MUST int cql_wire_put_type(struct base_buf *buf, uint8_t version,
                                const struct model_type *type);

/* The decoders below return false if the input is truncated or malformed. *out is then zero, and
 * all further reads from `r` fail. A decoded slice points into the input even if it is empty, so
 * its `data` is NULL only for a null value. */
BASE_MUST bool cql_wire_get_short(struct base_reader *r, uint16_t *out);
BASE_MUST bool cql_wire_get_int(struct base_reader *r, int32_t *out);
BASE_MUST bool cql_wire_get_long(struct base_reader *r, int64_t *out);
/* Decodes a [string] or [short bytes]. It does not check that the bytes are UTF-8. */
BASE_MUST bool cql_wire_get_string(struct base_reader *r, struct base_slice *out);
BASE_MUST bool cql_wire_get_long_string(struct base_reader *r, struct base_slice *out);
BASE_MUST bool cql_wire_get_bytes(struct base_reader *r, struct base_slice *out, bool *is_null);
BASE_MUST bool cql_wire_get_value(struct base_reader *r, uint8_t version, struct cql_value *out);
/* Decodes a [string list]. The array is allocated in `arena`. */
BASE_MUST bool cql_wire_get_string_list(struct base_reader *r, struct base_arena *arena,
                                        struct base_slice **items, size_t *count);
BASE_MUST bool cql_wire_get_inet(struct base_reader *r, struct base_slice *address, int32_t *port);
/* Decodes an [option] into a type, allocating in `arena`. Fails with INVALID or NOMEM. */
BASE_MUST int cql_wire_get_type(struct base_reader *r, struct base_arena *arena,
                                const struct model_type **out, struct base_err *err);

struct cql_wire_pair { /* entry of a [string map] */
    struct base_slice key, value;
};
struct cql_wire_entry { /* entry of a [string multimap] */
    struct base_slice key;
    const struct base_slice *values;
    size_t value_count;
};
BASE_MUST int cql_wire_put_string_map(struct base_buf *buf, const struct cql_wire_pair *pairs,
                                      size_t count);
BASE_MUST bool cql_wire_get_string_map(struct base_reader *r, struct base_arena *arena,
                                       struct cql_wire_pair **pairs, size_t *count);
BASE_MUST int cql_wire_put_multimap(struct base_buf *buf, const struct cql_wire_entry *entries,
                                    size_t count);
BASE_MUST bool cql_wire_get_multimap(struct base_reader *r, struct base_arena *arena,
                                     struct cql_wire_entry **entries, size_t *count);
/* Returns the value for `key`, compared case-sensitively. Its `data` is NULL if the key is
 * absent. */
struct base_slice cql_wire_map_get(const struct cql_wire_pair *pairs, size_t count,
                                   const char *key);

/* Optional fields before a message body. */

/* A response may begin with [tracing id][warnings][custom payload], and a request with [custom
 * payload]. The envelope's flags indicate which are present. */
struct cql_prefix {
    bool has_tracing_id;
    struct base_uuid tracing_id;
    const struct base_slice *warnings; /* allocated in the arena when decoded */
    size_t warning_count;
    struct cql_wire_pair *payload; /* a null value has data == NULL */
    size_t payload_count;
};
/* Returns the envelope flags that announce the fields of `prefix`. */
uint8_t cql_prefix_flags(const struct cql_prefix *prefix);
BASE_MUST int cql_put_prefix(struct base_buf *buf, const struct cql_prefix *prefix);
/* Decodes the prefix and removes it from message->body. Fails with INVALID. */
BASE_MUST int cql_get_prefix(struct cql_message *message, struct base_arena *arena,
                             struct cql_prefix *out, struct base_err *err);

/* Requests. */

/* These requests have no struct: the body of STARTUP is a [string map], that of OPTIONS is empty,
 * that of AUTH_RESPONSE is [bytes], and that of REGISTER is a [string list]. */

#define CQL_SERIAL_DEFAULT 0x0008 /* SERIAL */

/* Options of QUERY and EXECUTE. BATCH uses them without the values and the paging fields. */
struct cql_query_options {
    uint16_t consistency;
    bool skip_metadata;
    const struct cql_value *values;
    const struct base_slice *names; /* names of the values; NULL if positional */
    size_t value_count;
    bool has_page_size;
    int32_t page_size;
    struct base_slice paging_state; /* data is NULL if absent */
    bool has_serial_consistency;
    uint16_t serial_consistency; /* CQL_SERIAL_DEFAULT unless given */
    bool has_timestamp;
    int64_t timestamp_us;
    struct base_slice keyspace; /* v5; data is NULL if absent */
    bool has_now;
    int32_t now_s; /* v5 */
};
struct cql_query {
    struct base_slice text;
    struct cql_query_options options;
};
struct cql_prepare_request {
    struct base_slice text;
    struct base_slice keyspace; /* v5; data is NULL if absent */
};
struct cql_execute {
    struct base_slice id;
    struct base_slice result_metadata_id; /* v5 */
    struct cql_query_options options;
};
struct cql_batch_statement {
    struct base_slice text; /* data is NULL for a prepared statement, which has an `id` */
    struct base_slice id;
    const struct cql_value *values;
    size_t value_count;
};
struct cql_batch_request {
    enum cql_batch_kind kind;
    const struct cql_batch_statement *statements;
    size_t statement_count;
    struct cql_query_options options; /* without values, page size, paging state */
};
/* The request encoders append a message body. They fail with NOMEM or LIMIT and may then leave
 * partial output in the buffer. */
BASE_MUST int cql_put_query(struct base_buf *buf, uint8_t version, const struct cql_query *query);
BASE_MUST int cql_put_prepare(struct base_buf *buf, uint8_t version,
                              const struct cql_prepare_request *prepare);
BASE_MUST int cql_put_execute(struct base_buf *buf, uint8_t version,
                              const struct cql_execute *execute);
BASE_MUST int cql_put_batch(struct base_buf *buf, uint8_t version,
                            const struct cql_batch_request *batch);
/* The request decoders parse a message body. They fail with INVALID or NOMEM. */
BASE_MUST int cql_get_query(struct base_arena *arena, uint8_t version, struct base_slice body,
                            struct cql_query *out, struct base_err *err);
BASE_MUST int cql_get_prepare(uint8_t version, struct base_slice body,
                              struct cql_prepare_request *out, struct base_err *err);
BASE_MUST int cql_get_execute(struct base_arena *arena, uint8_t version, struct base_slice body,
                              struct cql_execute *out, struct base_err *err);
BASE_MUST int cql_get_batch(struct base_arena *arena, uint8_t version, struct base_slice body,
                            struct cql_batch_request *out, struct base_err *err);

/* Errors. */

enum cql_error_number {
    CQL_ERROR_SERVER = 0x0000,
    CQL_ERROR_PROTOCOL = 0x000A,
    CQL_ERROR_CREDENTIALS = 0x0100,
    CQL_ERROR_UNAVAILABLE = 0x1000,
    CQL_ERROR_OVERLOADED = 0x1001,
    CQL_ERROR_BOOTSTRAPPING = 0x1002,
    CQL_ERROR_TRUNCATE = 0x1003,
    CQL_ERROR_WRITE_TIMEOUT = 0x1100,
    CQL_ERROR_READ_TIMEOUT = 0x1200,
    CQL_ERROR_READ_FAILURE = 0x1300,
    CQL_ERROR_FUNCTION_FAILURE = 0x1400,
    CQL_ERROR_WRITE_FAILURE = 0x1500,
    CQL_ERROR_CDC_WRITE_FAILURE = 0x1600,
    CQL_ERROR_CAS_WRITE_UNKNOWN = 0x1700,
    CQL_ERROR_SYNTAX = 0x2000,
    CQL_ERROR_UNAUTHORIZED = 0x2100,
    CQL_ERROR_INVALID = 0x2200,
    CQL_ERROR_CONFIG = 0x2300,
    CQL_ERROR_ALREADY_EXISTS = 0x2400,
    CQL_ERROR_UNPREPARED = 0x2500,
};
struct cql_failure {           /* v5: a failed replica and its reason code (0 if unknown) */
    struct base_slice address; /* 4 or 16 bytes */
    uint16_t reason;
};
struct cql_error {
    int32_t code; /* enum cql_error_number */
    struct base_slice message;
    /* The error code determines which of consistency, required, received, alive, failures,
     * write_type and data_present are used. */
    struct cql_outcome outcome;
    /* The v5 failure map, with outcome.failures entries. Only the decoder sets it; the encoder uses
     * outcome.failed. */
    const struct cql_failure *failure_map;
    size_t failure_map_count;
    uint16_t contentions; /* v5 WRITE_TIMEOUT with write type CAS */
    /* For ALREADY_EXISTS and FUNCTION_FAILURE. `name` is empty if the keyspace already exists. */
    struct base_slice keyspace, name;
    const struct base_slice *arg_types; /* FUNCTION_FAILURE */
    size_t arg_type_count;
    struct base_slice id; /* UNPREPARED */
};
/* Maps a BASE_E_* code and the outcome of the replica requests, which may be NULL, to the
 * protocol's error code. This is the only such mapping. */
enum cql_error_number cql_error_code(int rc, const struct cql_outcome *outcome);
/* Builds the error to send for `rc`. `outcome` may be NULL. *out borrows the text of `err`. */
void cql_error_make(int rc, const struct base_err *err, const struct cql_outcome *outcome,
                    struct cql_error *out);
/* Maximum number of argument types reported in a FUNCTION_FAILURE. */
#define CQL_FAILED_TYPES_MAX 2
/* Adds the function's name and argument types to a FUNCTION_FAILURE, and leaves other errors
 * unchanged. *out borrows from `err` and uses `types` as storage for the argument types. */
void cql_error_set_function(const struct base_err *err,
                            struct base_slice types[CQL_FAILED_TYPES_MAX], struct cql_error *out);
const char *cql_write_type_name(int write_type); /* for example "SIMPLE" */
/* Appends the body of an ERROR. A code that `version` lacks is downgraded as in Cassandra; for
 * example, READ_FAILURE becomes READ_TIMEOUT in v3. */
BASE_MUST int cql_put_error(struct base_buf *buf, uint8_t version, const struct cql_error *error);
/* Decodes the body of an ERROR. Fails with INVALID. */
BASE_MUST int cql_get_error(struct base_arena *arena, uint8_t version, struct base_slice body,
                            struct cql_error *out, struct base_err *err);

/* Results. */

struct cql_rows_options {
    bool skip_metadata;                /* NO_METADATA: the client already has the metadata */
    struct base_slice new_metadata_id; /* v5 METADATA_CHANGED; data is NULL if unchanged */
};
/* Appends the body of a RESULT of kind VOID, ROWS, SET_KEYSPACE or SCHEMA_CHANGE. `options` may be
 * NULL. */
BASE_MUST int cql_put_result(struct base_buf *buf, uint8_t version, const struct cql_result *result,
                             const struct cql_rows_options *options);
struct cql_prepared_info {
    struct base_slice id, result_metadata_id; /* result_metadata_id is v5 only */
    const struct cql_column_spec *binds;
    size_t bind_count;
    const uint16_t *pk_indexes; /* v4+ */
    size_t pk_count;
    const struct cql_column_spec *columns; /* result columns; NO_METADATA if there are none */
    size_t column_count;
};
/* Appends the body of a RESULT of kind PREPARED. */
BASE_MUST int cql_put_prepared(struct base_buf *buf, uint8_t version,
                               const struct cql_prepared_info *info);
/* Computes the v5 result metadata id of a list of columns. It has 16 bytes and is the same on every
 * node. */
BASE_MUST int cql_metadata_id(const struct cql_column_spec *columns, size_t count,
                              uint8_t out[BASE_DIGEST_LEN]);

/* A decoded RESULT. */
struct cql_result_info {
    enum cql_result_kind kind;
    /* ROWS */
    bool no_metadata;
    const struct cql_column_spec *columns; /* NULL when no_metadata */
    size_t column_count;
    bool has_more;
    struct base_slice paging_state;
    struct base_slice new_metadata_id; /* data is NULL if unchanged */
    uint32_t row_count;
    /* row_count * column_count values as [bytes], verified to be complete */
    struct base_slice rows;
    /* PREPARED */
    struct cql_prepared_info prepared;
    /* SCHEMA_CHANGE. SET_KEYSPACE uses only `keyspace`. */
    struct base_slice change, target, keyspace, name;
};
/* Decodes the body of a RESULT of any kind. Fails with INVALID or NOMEM. */
BASE_MUST int cql_get_result(struct base_arena *arena, uint8_t version, struct base_slice body,
                             struct cql_result_info *out, struct base_err *err);
/* Decodes the next row into `cells`, which has `column_count` entries. `rows` is a reader over
 * cql_result_info.rows. Returns false after the last row. */
bool cql_next_row(struct base_reader *rows, struct cql_value *cells, size_t column_count);

/* Events. */

enum cql_event_kind {
    CQL_EVENT_TOPOLOGY_CHANGE,
    CQL_EVENT_STATUS_CHANGE,
    CQL_EVENT_SCHEMA_CHANGE,
    CQL_EVENT_KINDS
};
const char *cql_event_name(enum cql_event_kind kind);
int cql_event_by_name(struct base_slice name); /* returns the kind, or -1 if unknown */
struct cql_event {
    enum cql_event_kind kind;
    struct base_slice change;  /* NEW_NODE, REMOVED_NODE; UP, DOWN; CREATED, UPDATED, DROPPED */
    struct base_slice address; /* 4 or 16 bytes */
    int32_t port;
    struct base_slice target, keyspace, name; /* SCHEMA_CHANGE: KEYSPACE, TABLE, TYPE … */
};
BASE_MUST int cql_put_event(struct base_buf *buf, const struct cql_event *event);
BASE_MUST int cql_get_event(struct base_slice body, struct cql_event *out, struct base_err *err);

#endif
