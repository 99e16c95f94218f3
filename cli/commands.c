/* The command table: the help and the function of each of the program's own commands and
 * subcommands. The nodetool commands come from the table in features/admin/commands.c. */
#include <string.h>

#include "cli/command_table.h"
#include "features/admin/admin.h"

/* Help texts that several commands share. */
#define NODE_HELP "A NODE can be written as node2, 2 or 127.0.0.2."
#define LOCATION_HELP                                                                              \
    "a Ringlet cluster (http://HOST:PORT,…), a cluster that speaks the native "                  \
    "protocol (cassandra://[USER@]HOST[:PORT],…) or the data directory of an "                   \
    "embedded store (app.db-ringlet)."
#define SSTABLE_HELP "PATH is a data directory or one .sst file."
#define STRESS_HELP "`ringlet help stress` lists the options that all workloads accept."
#define THROTTLE_FLAG                                                                              \
    {                                                                                              \
        "--throttle N", "Transfer at most N MiB per second (default 0: no limit)"                  \
    }
#define DIR_FLAG                                                                                   \
    {                                                                                              \
        "--dir DIR", "Use this cluster directory (default ./ringlet-cluster)"                      \
    }
#define FEED_DATA_FLAG                                                                             \
    {                                                                                              \
        "--data DIR", "Use this data directory instead of the node at --host and --port"           \
    }
/* clang-format off */
#define SYSTEM_FLAG {"--system", "As root, allow the link for all users, in /etc/ringlet"}
#define AT_FLAG {"--at TIME", "Choose the state at TIME, such as 14:02 or 2026-03-01T13:02:30Z"}
#define COMMIT_FLAG {"--commit N", "Choose the state after commit N"}
#define LIMIT_FLAG {"--limit N", "List at most N commits (default 20)"}
#define RECIPIENT_FLAGS {"--recipient FILE", "Encrypt to this public key of `backup keygen`"}, \
    {"--signing-key FILE", "Sign with this key (default: NAME.sign beside NAME.pub)"}
#define SIGNER_FLAG {"--recipient FILE", "Require the signatures that belong to this public key"}
#define IDENTITY_FLAG {"--identity FILE", "Decrypt with this secret key, and require signatures"}
#define YES_FLAG {"--yes", "Do not ask for confirmation"}
/* clang-format on */
#define JSON_FLAG                                                                                  \
    {                                                                                              \
        "--json", "Print the result as JSON"                                                       \
    }

static const struct node_command_flag directory_flags[] = {
    DIR_FLAG,
    JSON_FLAG,
    {NULL, NULL},
};
static const struct node_command_flag create_flags[] = {
    {"-n, --nodes N", "Create N nodes (default 3)"},
    {"--dc NAME:N,…", "Create N nodes in each data centre, each node in its own rack"},
    {"--rf N", "Use this replication factor in the printed example (default 3)"},
    {"--set NAME=VALUE", "Set an option of `ringlet node` on all nodes; repeatable"},
    {"--any-port", "Use free ports, so that several clusters can coexist"},
    DIR_FLAG,
    JSON_FLAG,
    {NULL, NULL},
};
static const struct node_command_flag node_flags[] = {
    {"--config FILE", "Read options from this YAML file, which overrides DIR/ringlet.yaml"},
    {"--data DIR", "Use this data directory (default ./ringlet-data)"},
    {"--listen HOST:PORT", "Serve HTTP on this address (default 127.0.0.1:7000)"},
    {"--cql HOST:PORT", "Serve CQL clients on this address (default port 9042)"},
    {"--seeds HOST:PORT,…", "Join the cluster of these members (default: none)"},
    {"--dc NAME", "Place the node in this data centre (default datacenter1)"},
    {"--rack NAME", "Place the node in this rack (default rack1)"},
    {"--log-format text|json", "Write the log in this format (default text)"},
    {"--NAME=VALUE", "Set any option by its cassandra.yaml name; `ringlet config` lists them"},
    {NULL, NULL},
};

/* `ringlet help` lists the commands of a group in this order. A subcommand follows its parent and
 * has the parent's function, which receives the subcommand's name as its first argument. */
static const struct {
    struct node_command_help help;
    cli_command_fn *run;
} own_commands[] = {
    {{.name = "cluster",
      .arguments = "SUBCOMMAND [OPTIONS] [NODE …]",
      .group = NODE_GROUP_START,
      .summary = "Create and manage a development cluster on this machine",
      .description =
          "Runs a cluster of processes on 127.0.0.1, 127.0.0.2 and so on, with all its files "
          "in one directory. The nodes use the port given by `ringlet --port` (default 7000). "
          "Every subcommand can safely be repeated, even after it was interrupted. " NODE_HELP "\n"
          "The subcommand recover is an exception: it applies to any cluster, and takes only "
          "--yes.",
      .flags = NODE_COMMAND_FLAGS(DIR_FLAG, JSON_FLAG),
      .examples = "ringlet cluster create\n"
                  "ringlet cluster stop node2\n"
                  "ringlet cluster destroy"},
     cli_dispatch_cluster},
    {{.name = "cluster create",
      .arguments = "[OPTIONS]",
      .summary = "Create and start a cluster",
      .description =
          "Creates the cluster directory, starts the nodes, waits until they all see each "
          "other, and prints how to connect. The nodes keep running after the command has "
          "exited.",
      .flags = create_flags,
      .examples = "ringlet cluster create\n"
                  "ringlet cluster create --dc dc1:2,dc2:1 --set commitlog_sync=batch"},
     cli_dispatch_cluster},
    {{.name = "cluster run",
      .arguments = "[OPTIONS]",
      .summary = "Run a temporary cluster in the foreground",
      .description =
          "Creates a cluster and destroys it on Ctrl-C, on SIGTERM, or when a pipe on standard "
          "input closes. It is meant for tests: no node is left behind, however the test ends. "
          "The cluster is in a temporary directory, unless --dir names a new one. With --json, "
          "the command prints the cluster's ports on one line when all nodes are ready.",
      .flags = create_flags,
      .examples = "ringlet cluster run -n 1\n"
                  "ringlet --json cluster run --any-port"},
     cli_dispatch_cluster},
    {{.name = "cluster start",
      .arguments = "[OPTIONS] [NODE …]",
      .summary = "Start nodes that are down",
      .description = "Starts the named nodes, or all nodes that are down, and waits until they are "
                     "up. " NODE_HELP,
      .flags = directory_flags,
      .examples = "ringlet cluster start\n"
                  "ringlet cluster start node2"},
     cli_dispatch_cluster},
    {{.name = "cluster stop",
      .arguments = "[OPTIONS] [NODE …]",
      .summary = "Drain and stop nodes",
      .description = "Sends SIGTERM to the named nodes, or to all nodes, and waits until they have "
                     "exited. A node that has not exited after 30 seconds is killed. The data is "
                     "kept. " NODE_HELP,
      .flags = directory_flags,
      .examples = "ringlet cluster stop\n"
                  "ringlet cluster stop node2 node3"},
     cli_dispatch_cluster},
    {{.name = "cluster status",
      .arguments = "[OPTIONS]",
      .summary = "Show each node's process and its state in the cluster",
      .description =
          "Prints one line per node. The State column shows the state of the process, and the "
          "Status column shows the cluster's view of the node, as in `ringlet status`.",
      .flags = directory_flags,
      .examples = "ringlet cluster status --dir /tmp/demo"},
     cli_dispatch_cluster},
    {{.name = "cluster add",
      .arguments = "[OPTIONS]",
      .summary = "Add a node",
      .description =
          "Creates and starts one more node, which bootstraps: it joins the ring and takes "
          "over its share of the rows.",
      .flags = NODE_COMMAND_FLAGS(
          {"--dc NAME", "Data centre of the new node (default: that of the first node)"}, DIR_FLAG,
          JSON_FLAG),
      .examples = "ringlet cluster add\n"
                  "ringlet cluster add --dc dc2"},
     cli_dispatch_cluster},
    {{.name = "cluster remove",
      .arguments = "[OPTIONS] NODE …",
      .summary = "Remove nodes and delete their files",
      .description =
          "Removes nodes from the ring and deletes their files. A running node hands its rows "
          "over (decommission). A stopped node is removed by another node (removenode). " NODE_HELP,
      .flags = NODE_COMMAND_FLAGS(
          DIR_FLAG, JSON_FLAG,
          {"--force", "Proceed even if a keyspace would lose a replica or data"}),
      .examples = "ringlet cluster remove node4"},
     cli_dispatch_cluster},
    {{.name = "cluster kill",
      .arguments = "[OPTIONS] NODE …",
      .summary = "Kill nodes to simulate a crash",
      .description =
          "Sends SIGKILL to the named nodes. Their data is kept, and `ringlet cluster start` "
          "restarts them. " NODE_HELP,
      .flags = directory_flags,
      .examples = "ringlet cluster kill node3"},
     cli_dispatch_cluster},
    {{.name = "cluster pause",
      .arguments = "[OPTIONS] NODE …",
      .summary = "Suspend nodes to simulate a hang",
      .description =
          "Sends SIGSTOP to the named nodes. They keep their connections open but do not "
          "respond until they are resumed. " NODE_HELP,
      .flags = directory_flags,
      .examples = "ringlet cluster pause node2"},
     cli_dispatch_cluster},
    {{.name = "cluster resume",
      .arguments = "[OPTIONS] NODE …",
      .summary = "Resume paused nodes",
      .description = "Sends SIGCONT to the named nodes. " NODE_HELP,
      .flags = directory_flags,
      .examples = "ringlet cluster resume node2"},
     cli_dispatch_cluster},
    {{.name = "cluster destroy",
      .arguments = "[OPTIONS]",
      .summary = "Kill all nodes and delete the cluster",
      .description = "Kills all nodes and deletes their data. Only the files that create made are "
                     "removed, so the directory remains if it contains others.",
      .flags = directory_flags,
      .examples = "ringlet cluster destroy"},
     cli_dispatch_cluster},
    {{.name = "cluster recover",
      .arguments = "[--yes]",
      .summary = "Recover any cluster that has lost most of its voters",
      .description =
          "Lets the surviving members continue after most voters of the metadata log are "
          "permanently lost. The command contacts the live node at `ringlet --host`, reports "
          "what would be lost, and asks for confirmation. Every member that does not respond "
          "is permanently removed, so first start every node that can still be started.",
      .flags = NODE_COMMAND_FLAGS({"--yes", "Recover without asking for confirmation"}),
      .examples = "ringlet --host 10.0.0.1 cluster recover"},
     cli_dispatch_cluster},
    {{.name = "help",
      .arguments = "[COMMAND [SUBCOMMAND]]",
      .group = NODE_GROUP_START,
      .summary = "Show the list of commands, or the help of one command",
      .description =
          "Without arguments, lists all commands by task. With a command, shows its usage, "
          "options and examples, as `ringlet COMMAND --help` does.",
      .flags = NODE_COMMAND_FLAGS(
          {"--man", "Print the options and commands as roff source for the man page"}),
      .examples = "ringlet help repair\n"
                  "ringlet help cluster create"},
     cli_help},
    {{.name = "version",
      .arguments = "",
      .group = NODE_GROUP_START,
      .summary = "Show the program's version",
      .description =
          "Prints the version of this program. With --host, it prints that of a running node.",
      .examples = "ringlet version"},
     cli_version},
    {{.name = "shell",
      .arguments = "[OPTIONS] [URL | HOST [PORT]]",
      .group = NODE_GROUP_QUERY,
      .summary = "Run a CQL shell that works like cqlsh",
      .description =
          "Connects to Ringlet or Apache Cassandra over the native protocol. The default "
          "address is $CQLSH_HOST and $CQLSH_PORT, or else 127.0.0.1 and 9042. The exit status "
          "is 2 if a statement from -e, -f or standard input failed.\n"
          "Type HELP to list the shell's own commands, such as DESCRIBE, CONSISTENCY and COPY. "
          "Tab completes a word, Ctrl-C cancels a statement, and Ctrl-R searches the history. "
          "The history is saved in ~/.local/state/ringlet/shell_history (mode 0600), without "
          "statements that contain passwords.",
      .flags = NODE_COMMAND_FLAGS(
          {"-e, --execute CQL", "Run these statements and exit"},
          {"-f, --file FILE", "Run the statements in FILE and exit"},
          {"-k, --keyspace KEYSPACE", "Start in this keyspace"},
          {"-u, --username USER", "Log in as USER, and prompt for the password if none is given"},
          {"-p, --password PASSWORD", "Log in with this password; other local users may see it"},
          {"--password-file FILE", "Read the password from the first line of FILE"},
          {"--ssl", "Use TLS and trust the system's certificate authorities"},
          {"--cacert FILE", "Use TLS and trust the certificate authorities in FILE (PEM)"},
          {"--cert FILE", "Use TLS and present this client certificate (PEM)"},
          {"--key FILE", "Read the client certificate's private key from FILE (PEM)"},
          {"--request-timeout SECONDS", "Wait this long for a response (default 10)"},
          {"--connect-timeout SECONDS", "Wait this long for a connection (default 5)"},
          {"--protocol-version N", "Use protocol version 3, 4 or 5 (default: the node's newest)"},
          {"--cqlversion VERSION", "Request this version of CQL, such as 3.4.7"},
          {"--encoding NAME", "Accepted as in cqlsh; only utf-8 is supported"},
          {"-C, --color", "Use colours (the default on a terminal)"},
          {"--no-color", "Do not use colours"},
          {"-t, --tty", "Behave as on a terminal even if the input is not one"},
          {"--disable-history", "Do not save statements in the history file"},
          {"-v, --version", "Show the program's version; must be the first argument"}),
      .examples = "ringlet shell\n"
                  "ringlet shell 127.0.0.2 -u alice -k lab\n"
                  "ringlet shell -e \"SELECT * FROM lab.readings LIMIT 5\""},
     cli_shell},
    {{.name = "sql",
      .arguments = "[OPTIONS] [LOCATION]",
      .group = NODE_GROUP_QUERY,
      .summary = "Run SQL on the tables of a cluster or an embedded store",
      .description =
          "Runs SQLite statements, including joins and aggregates, on tables named "
          "KEYSPACE.TABLE. It reads them from -e, -f or standard input, and stops at the first "
          "error. `ringlet --json sql` prints one line of JSON per statement. Of the dot commands "
          "of sqlite3, it has only .tables, which lists both kinds of table. If standard error is "
          "a terminal, a long statement shows how many rows of partitioned tables it has read and "
          "written so far.\n"
          "LOCATION is " LOCATION_HELP
          " It can also be a database file (app.db), whose own tables and views are then available "
          "too. A URL that ends in /KEYSPACE opens the replicated database of that keyspace. "
          "The default is the node at --host and --port. An unqualified name never refers to "
          "another keyspace.\n"
          "With --safe, statements can read and change all tables of LOCATION, but cannot "
          "reach files or other addresses. They cannot use node=, ringlet_open, ringlet_close, "
          "ringlet_connect, ringlet_source, ringlet_nodetool, load_extension, FTS, R-Tree or "
          "most pragmas. SQLite may allocate 256 MiB; time is not limited. See \"Untrusted "
          "SQL\" in docs/security.md.",
      .flags =
          NODE_COMMAND_FLAGS({"-e, --execute SQL", "Run these statements"},
                             {"-f, --file FILE", "Run the statements in FILE"},
                             {"-k, --keyspace KEYSPACE",
                              "Look up unqualified table names in KEYSPACE (default public)"},
                             {"--csv", "Print each result as CSV with a header line"},
                             {"--consistency LEVEL",
                              "Read and write at this consistency level (default LOCAL_QUORUM)"},
                             {"--rows N", "Show at most N rows of each result (default: all rows)"},
                             {"--safe", "Confine the statements, because they are untrusted"},
                             {"--console", "Refuse temporary tables, as the dashboard does"}),
      .examples = "ringlet sql -e \"SELECT avg(celsius) FROM lab.readings WHERE "
                  "allow_filtering = 1\"\n"
                  "ringlet sql --csv app.db -e \"SELECT * FROM notes WHERE id = 1\"\n"
                  "ringlet --json sql -k lab -f report.sql app.db-ringlet"},
     cli_sql},
    {{.name = "copy",
      .arguments = "[OPTIONS] FROM TO [KEYSPACE[.TABLE] …]",
      .group = NODE_GROUP_QUERY,
      .summary = "Copy keyspaces and tables between clusters or data directories",
      .description =
          "Copies the named keyspaces and tables from FROM to TO, and creates any missing "
          "keyspaces, types, tables and indexes. Values and collection elements keep their "
          "write times and TTLs. Only differences are written, so the same command resumes an "
          "interrupted copy.\n"
          "The copy is a merge: of two values the newer one prevails, and TO keeps its other rows, "
          "columns and elements of sets and maps. Lists and counters that differ cannot be merged "
          "in general; they are reported and left unchanged.\n"
          "A new keyspace keeps a replication that a user has chosen. Otherwise, as for the "
          "keyspace public of an embedded store, it gets up to three replicas in the data "
          "centre of the node that the command contacts.\n"
          "Each of FROM and TO is " LOCATION_HELP
          " A directory may be in use. A cluster may need credentials: the cluster secret for "
          "http://, or a password for cassandra://, which can also be given in "
          "$RINGLET_PASSWORD.\n"
          "Afterwards the command compares both sides, including write times and TTLs, and "
          "exits with status 1 if they differ. It warns about anything that CQL could not "
          "transfer, and about differences in column order.\n"
          "Deletions are copied only with --delete, which reports what TO will lose and then makes "
          "it equal to FROM. Writes made at TO since the start are kept.",
      .flags = NODE_COMMAND_FLAGS(
          {"--follow", "Repeat until there is nothing left to copy"},
          {"--delete", "Discard the data of TO that is newer or that FROM lacks; implies --follow"},
          {"--dry-run", "Only report how both sides differ"},
          {"--yes", "Accept that a table of TO lacks masks, constraints or the transactional mode"},
          {"-j, --jobs N", "Copy N parts concurrently, from 1 to 64 (default 4)"},
          {"--consistency LEVEL",
           "Read and write at this consistency level (default LOCAL_QUORUM)"},
          {"--keep-timestamps", "Accept write times that are ahead of the clock of TO"},
          {"--rate N", "Read at most N rows of FROM per second (default: no limit)"},
          {"--retry-for SECONDS", "Repeat a failed read of FROM for this long (default 180)"},
          {"--schema-only", "Create the keyspaces, types and tables, but copy no rows"},
          {"--no-check", "Skip the comparison after a plain copy"},
          {"--skip NAME", "Leave out this KEYSPACE or KEYSPACE.TABLE; may be repeated"},
          {"--accept-ttl-loss", "Let data never expire where FROM does not report its TTL"},
          {"--skip-unknown-ttls", "The old name of --accept-ttl-loss"},
          {"--roles", "Also copy roles, with their password hashes and grants"},
          {"--partitioned-only", "Skip the ordinary tables of a keyspace instead of refusing it"},
          {"--from-secret FILE", "Read the password or cluster secret for FROM from FILE"},
          {"--to-secret FILE", "Read the password or cluster secret for TO from FILE"}),
      .examples = "ringlet copy cassandra://10.0.0.1 http://127.0.0.1:7000 lab\n"
                  "ringlet copy --delete --jobs 8 app.db-ringlet http://127.0.0.1:7000 "
                  "lab.readings"},
     cli_copy},
    {{.name = "run",
      .arguments = "COMMAND…",
      .group = NODE_GROUP_QUERY,
      .summary = "Run a program so that its SQLite can open links",
      .description =
          "Executes COMMAND with its arguments. In that program and its children, SQLite opens a "
          "link as the replicated database that it names, and other files as before.\n"
          "The process ID, the signals and the exit status are those of COMMAND. The status is 127 "
          "if it is not found, 126 if it cannot be executed, and 125 if Ringlet's library is "
          "unusable.",
      .examples = "ringlet run gunicorn shop.wsgi\nringlet run sqlite3 app.db .tables"},
     cli_run},
    {{.name = "push",
      .arguments = "[OPTIONS] SOURCE URL TABLE…",
      .group = NODE_GROUP_QUERY,
      .summary = "Send the changes of an embedded store to a cluster",
      .description =
          "Sends the changes of each TABLE, including deletions, with their write times and "
          "remaining TTLs. The first pass sends the existing rows, and creates a missing table if "
          "the role may. From then on the store records the table's changes until the cluster has "
          "acknowledged them. A pass that is interrupted continues where it stopped.\n"
          "SOURCE is an SQLite database or a data directory, and may be in use. TABLE is a name in "
          "SQL, or KEYSPACE.TABLE. URL is cassandra://[USER@]HOST[:PORT],…[/KEYSPACE], the CQL "
          "port "
          "of Ringlet or of Apache Cassandra. Only these hosts are contacted. The password is read "
          "from --password-file or $RINGLET_PASSWORD, and --ssl, --cacert or --cert selects TLS.\n"
          "A row that the cluster refuses is set aside. An error in one table does not stop the "
          "others. Without --every, the command exits with status 1 if a table has failed or a row "
          "was set aside.",
      .flags = NODE_COMMAND_FLAGS(
          {"--every DURATION", "Repeat at this interval, such as 30s, until SIGINT or SIGTERM"},
          {"--keep DURATION", "Remove acknowledged rows of this age from SOURCE, such as 7d"},
          {"--consistency LEVEL", "Write at this consistency level (default LOCAL_QUORUM)"},
          {"--backlog-limit SIZE", "Refuse writes while this much is unsent (initially 1GiB)"},
          {"--retry-rejected", "Send the rows that were set aside again"},
          {"--discard-rejected", "Give up sending the rows that were set aside"},
          {"--resend", "Send all existing rows again, as after a restore of the cluster"},
          {"--adopt", "Continue after the table has been rebuilt here or in the cluster"},
          {"--yes", "Confirm what an earlier pass has refused, if its error asks for that"},
          {"--password-file FILE", "Read the password from FILE"},
          {"--status", "Show the backlogs and the rows that are set aside; takes only SOURCE"},
          {"--forget", "Stop recording each TABLE and discard its unsent changes; takes no URL"}),
      .examples =
          "ringlet push app.db cassandra://till-4@hub readings sales --every 30s --keep 7d\n"
          "ringlet push app.db --status\n"
          "ringlet push app.db --forget readings"},
     cli_push},
    {{.name = "backup",
      .arguments = "SUBCOMMAND [OPTIONS] …",
      .group = NODE_GROUP_QUERY,
      .summary = "Create, list, verify and prune backups",
      .description = "Manages the backups in DEST, which is a directory or s3://BUCKET/PREFIX. "
                     "Backups share the files that they have in common, and several sources may "
                     "use the same DEST. `ringlet restore` restores a backup.\n"
                     "The exit status is 0 after success, 1 after a failure and 2 for a usage "
                     "error. Progress is shown if standard error is a terminal.",
      .flags = NODE_COMMAND_FLAGS(JSON_FLAG),
      .examples = "ringlet backup create http://127.0.0.1:7000 /var/backups/ringlet\n"
                  "ringlet backup prune /var/backups/ringlet --keep 7"},
     cli_backup},
    {{.name = "backup create",
      .arguments = "[OPTIONS] SOURCE DEST",
      .summary = "Back up a cluster or a data directory while it is in use",
      .description =
          "Copies the state of SOURCE at one instant, and sends only the files that "
          "DEST lacks. After an interruption, repeat the command to continue.\n"
          "SOURCE is a cluster (http://HOST:PORT,… or https://…) or a database file "
          "with its embedded store (app.db or app.db-ringlet), or another data directory. A "
          "cluster requires --secret-file or the --username of a "
          "role with the permission BACKUP, unless all its nodes run on "
          "this machine as this user. Nodes that are down are left out with a warning, "
          "provided that the others have every write that was acknowledged at QUORUM. "
          "If that holds for only some keyspaces, those are saved, and the exit status is 1.\n"
          "It then checks the replicated databases in the backup, for which it needs space below "
          "$TMPDIR or /var/tmp. If one is incomplete, the backup is kept but the exit status is 1. "
          "An encrypted backup gets this check from `backup verify --identity`.",
      .flags = NODE_COMMAND_FLAGS(
          {"--full", "Send all files again, which replaces damaged copies in DEST"},
          {"--skip-check", "Do not read the replicated databases back from DEST"}, RECIPIENT_FLAGS,
          THROTTLE_FLAG, JSON_FLAG),
      .examples = "ringlet backup create app.db /var/backups/app\n"
                  "ringlet backup create --throttle 50 http://10.0.0.1:7000 s3://backups/lab"},
     cli_backup},
    {{.name = "backup follow",
      .arguments = "[OPTIONS] URL DEST",
      .summary = "Back up a cluster continuously",
      .description =
          "Ships the commit logs of all nodes, and stores a point for `ringlet restore --at` every "
          "few seconds. "
          "It also makes the base backups that the points continue, and removes its old backups. "
          "It runs until it is stopped, retries after failures, and continues where an earlier run "
          "ended. "
          "The credentials are those of `backup create`. --throttle applies only to the base "
          "backups.",
      .flags = NODE_COMMAND_FLAGS(
          RECIPIENT_FLAGS, {"--interval AGE", "Store a point this often (default 5s)"},
          {"--base-interval AGE", "Begin a base backup this often (default 15m)"},
          {"--keep-points AGE", "Keep every point this long (default 1d)"},
          {"--keep-hourly AGE", "Keep a backup of each hour this long (default 3d)"},
          {"--keep-daily AGE", "Keep a backup of each day this long (default 30d)"}, THROTTLE_FLAG),
      .examples = "ringlet backup follow http://10.0.0.1:7000 s3://b/lab --recipient backup.pub"},
     cli_backup},
    {{.name = "backup keygen",
      .arguments = "NAME",
      .summary = "Generate the keys for encrypted backups",
      .description = "Writes the public key NAME.pub, the job's signing key NAME.sign, and the "
                     "secret key NAME.key, "
                     "which only a restore needs. It never replaces a file.",
      .examples = "ringlet backup keygen backup"},
     cli_backup},
    {{.name = "backup list",
      .arguments = "DEST",
      .summary = "List the backups",
      .description =
          "Prints the ID, time, number of nodes, size and source of each backup, oldest "
          "first, and the points that continue it. The exit status is 1 if a manifest is unusable.",
      .flags = NODE_COMMAND_FLAGS(SIGNER_FLAG, IDENTITY_FLAG, JSON_FLAG),
      .examples = "ringlet backup list /var/backups/app"},
     cli_backup},
    {{.name = "backup verify",
      .arguments = "[OPTIONS] DEST [ID]",
      .summary = "Check that backups are complete and intact",
      .description =
          "Reads every file of one backup or of all, and compares its size and checksum with the "
          "manifest. It names each file that is missing or damaged and each incomplete database, "
          "and says whether other replicas make up for the damage. The exit status is then 1, as "
          "it is if the newest backup or point lacks a keyspace. "
          "Encrypted backups need one of the two keys, and their "
          "databases are checked only with --identity.",
      .flags = NODE_COMMAND_FLAGS(SIGNER_FLAG, IDENTITY_FLAG, THROTTLE_FLAG, JSON_FLAG),
      .examples = "ringlet backup verify /var/backups/app"},
     cli_backup},
    {{.name = "backup prune",
      .arguments = "[OPTIONS] DEST [ID …]",
      .summary = "Remove old backups and unused files",
      .description =
          "Removes the backups that are named by ID or selected by --keep and --older-than, and "
          "then the files that no backup uses, including those of interrupted runs. With both "
          "options, a backup is removed only if both select it. They never select the newest "
          "backup of a source. The command fails if DEST is in use by create or another prune.",
      .flags = NODE_COMMAND_FLAGS(
          {"--keep N", "Select all but the N newest backups of each source"},
          {"--older-than AGE",
           "Select the backups that are older than AGE, such as 12h, 30d or 4w"},
          {"--force", "Allow the IDs to include the last backup of a source"},
          {"--dry-run", "Show what would be removed, and change nothing"}, SIGNER_FLAG, JSON_FLAG),
      .examples = "ringlet backup prune /var/backups/app --keep 3 --older-than 30d"},
     cli_backup},
    {{.name = "restore",
      .arguments = "[OPTIONS] DEST TARGET [KEYSPACE[.TABLE] …]",
      .group = NODE_GROUP_QUERY,
      .summary = "Restore a backup to a cluster, a directory or a file",
      .description =
          "Restores the named keyspaces and tables of a backup in DEST, or all of them and the "
          "roles. The name system_auth selects the roles. Names are case-sensitive.\n"
          "TARGET is a running cluster of any size (http://HOST:PORT,… or https://…), a data "
          "directory, which need not exist, or a new database file such as app.db, which can also "
          "take one keyspace of a cluster. Missing keyspaces are created, with their replication "
          "reduced to what TARGET can hold. The files are verified before TARGET is changed. After "
          "an interruption, repeat the command to finish the restore.\n"
          "If TARGET would lose columns, indexes, views, masks, constraints or other protection, "
          "or "
          "if its roles and grants would change, the command lists that and asks for "
          "confirmation.\n"
          "The exit status is 0 after success, 1 after a failure and 2 for a usage error.",
      .flags = NODE_COMMAND_FLAGS(
          AT_FLAG,
          {"--backup ID",
           "Restore this backup or point (default: the newest); with --at, use its source"},
          IDENTITY_FLAG,
          {"--as NAME", "Restore the only named table as [KEYSPACE.]TABLE, or the only named "
                        "keyspace as KEYSPACE"},
          {"--overwrite", "Replace the tables and roles of TARGET once all rows are loaded"},
          {"--yes", "Accept the listed losses without asking for confirmation"},
          {"--keep-timestamps", "Keep write times that are ahead of the clock of TARGET"},
          {"--work-dir DIR", "Keep the fetched files below DIR (default $TMPDIR or /var/tmp)"},
          THROTTLE_FLAG, JSON_FLAG),
      .examples = "ringlet restore /var/backups/app restored.db-ringlet\n"
                  "ringlet restore s3://backups/lab http://10.0.0.1:7000 lab.readings --as "
                  "readings_old"},
     cli_restore},
    {{.name = "db",
      .arguments = "SUBCOMMAND [OPTIONS] FILE …",
      .group = NODE_GROUP_START,
      .summary = "Put an SQLite database on a cluster, and use its history",
      .description =
          "A link is a small file that stands for the replicated database of a keyspace. "
          "See docs/applications.md and docs/history.md.",
      .examples = "ringlet db link app.db http://10.0.0.1:7000/shop"},
     cli_db},
    {{.name = "db move",
      .arguments = "[OPTIONS] FILE URL",
      .summary = "Move a database file and its store into a keyspace",
      .description = "Copies and verifies all tables, makes FILE a link, and keeps the old file as "
                     "FILE.before-move. Stop the application first. Repeat it after a failure.",
      .flags = NODE_COMMAND_FLAGS(
          {"--undo", "Give up an unfinished move, and put the file and its store back"},
          {"--yes", "Accept that partitioned tables lose the properties that are reported"},
          {"--keep-timestamps", "Accept write times that are in the future"}, SYSTEM_FLAG,
          JSON_FLAG),
      .examples = "ringlet db move app.db cassandra://shop@10.0.0.1/shop"},
     cli_db},
    {{.name = "db link",
      .arguments = "[OPTIONS] FILE [URL]",
      .summary = "Write a link to a new or existing database",
      .description =
          "Writes FILE as a link to the keyspace at URL, and adds that to your allow-list. Without "
          "URL, it allows the destination of an existing link, as on another machine.\n"
          "The link holds no credentials. The allow-list records the paths that you give with "
          "--secret-file (the role's password, or the cluster's secret), --cacert, --cert and "
          "--key.",
      .flags =
          NODE_COMMAND_FLAGS({"--admin", "Give all links to this URL the administrative functions"},
                             SYSTEM_FLAG, JSON_FLAG),
      .examples = "ringlet db link app.db cassandra://shop@10.0.0.1/shop\n"
                  "ringlet db link app.db --secret-file /etc/shop/password"},
     cli_db},
    {{.name = "db unlink",
      .arguments = "FILE",
      .summary = "Remove a link, and allow a local database in its place",
      .description = "Ringlet refuses a local database at the path of a link, even after the link "
                     "has been removed. This command ends that. It deletes neither a local "
                     "database nor anything in the cluster.",
      .flags = NODE_COMMAND_FLAGS(JSON_FLAG),
      .examples = "ringlet db unlink app.db"},
     cli_db},
    {{.name = "db history",
      .arguments = "[OPTIONS] FILE|URL",
      .summary = "List commits with their time, client and size",
      .description = "Lists the retained commits from the latest or the chosen one backwards.",
      .flags = NODE_COMMAND_FLAGS(AT_FLAG, COMMIT_FLAG, LIMIT_FLAG, JSON_FLAG),
      .examples = "ringlet db history app.db --at 14:05"},
     cli_db},
    {{.name = "db export",
      .arguments = "[OPTIONS] FILE|URL OUTPUT",
      .summary = "Write the latest or a past commit as a local database",
      .description = "OUTPUT must not exist. Partitioned tables go to OUTPUT-ringlet. They have no "
                     "history, so a past commit lacks them.",
      .flags = NODE_COMMAND_FLAGS(AT_FLAG, COMMIT_FLAG, JSON_FLAG),
      .examples = "ringlet db export app.db copy.db"},
     cli_db},
    {{.name = "db restore",
      .arguments = "--at TIME|--commit N [OPTIONS] FILE|URL",
      .summary = "Make a past commit the present, under running clients",
      .description =
          "Adds one commit that undoes all later ones. Partitioned tables do not change. "
          "Afterwards, restart the programs that cache rows.",
      .flags = NODE_COMMAND_FLAGS(AT_FLAG, COMMIT_FLAG, LIMIT_FLAG, YES_FLAG, JSON_FLAG),
      .examples = "ringlet db restore app.db --at 14:02"},
     cli_db},
    {{.name = "db salvage",
      .arguments = "[OPTIONS] FILE|URL [OUTPUT]",
      .summary = "Check a database, and recover it if pages are lost",
      .description =
          "Reads the whole database. If the cluster has lost a part, it finds the newest commit "
          "that remains in full and lists what is lost. It then makes that commit the present and "
          "deletes the history, or only writes it to the new SQLite file OUTPUT.",
      .flags = NODE_COMMAND_FLAGS(COMMIT_FLAG, YES_FLAG, JSON_FLAG),
      .examples = "ringlet db salvage app.db"},
     cli_db},
    {{.name = "db status",
      .arguments = "[OPTIONS] FILE|URL",
      .summary = "Show the size, the history and the writers",
      .description = "The first writer holds the lock, and the others wait for it in order.",
      .flags = NODE_COMMAND_FLAGS(JSON_FLAG),
      .examples = "ringlet db status app.db"},
     cli_db},
    {{.name = "db purge",
      .arguments = "[OPTIONS] FILE|URL",
      .summary = "Delete the history permanently",
      .description = "Keeps only the present state. Long reads that are in progress can fail.",
      .flags = NODE_COMMAND_FLAGS(YES_FLAG, JSON_FLAG),
      .examples = "ringlet db purge app.db"},
     cli_db},
    {{.name = "db unlock",
      .arguments = "[OPTIONS] FILE|URL",
      .summary = "End a stuck writer's turn",
      .description = "That writer's transaction fails, and the next writer gets the lock.",
      .flags = NODE_COMMAND_FLAGS(YES_FLAG, JSON_FLAG),
      .examples = "ringlet db unlock app.db"},
     cli_db},
    {{.name = "cdc",
      .arguments = "tail|trim [OPTIONS] KEYSPACE.TABLE …",
      .group = NODE_GROUP_QUERY,
      .summary = "Follow or trim the change feed of a table",
      .description = "A table with the option cdc = true has a feed of its writes, deletions and "
                     "schema changes. The feed retains them until it is trimmed. See docs/cdc.md.\n"
                     "With --username, the role needs SELECT on the table, and also ALTER to trim.",
      .examples = "ringlet cdc tail shop.orders"},
     cli_cdc},
    {{.name = "cdc tail",
      .arguments = "[OPTIONS] KEYSPACE.TABLE",
      .summary = "Print the changes of a table, and wait for more",
      .description =
          "Prints one line for each event until it is interrupted or its output is closed. It "
          "waits while too many nodes are unreachable. The exit status is 1 if the table is "
          "dropped, or if the changes after the cursor are no longer retained.\n"
          "With --json, every event has the cursor that resumes after it. Otherwise the last "
          "cursor is printed on standard error at the end.",
      .flags = NODE_COMMAND_FLAGS(
          {"--from CURSOR",
           "Start after this cursor, or \"now\" (default: at the oldest retained change)"},
          {"--no-follow", "Exit after the changes that exist now"}, FEED_DATA_FLAG,
          {"--json", "Print one JSON object per line"}),
      .examples = "ringlet cdc tail shop.orders --from now --json\n"
                  "ringlet cdc tail notes --data app.db-ringlet --no-follow"},
     cli_cdc},
    {{.name = "cdc trim",
      .arguments = "[OPTIONS] KEYSPACE.TABLE CURSOR",
      .summary = "Release the changes of a table up to a cursor",
      .description = "Releases the changes up to CURSOR on all nodes, for all consumers. Reading "
                     "from an earlier cursor then fails. If some nodes are unreachable, the "
                     "command names them and can be repeated.",
      .flags = NODE_COMMAND_FLAGS(FEED_DATA_FLAG, JSON_FLAG),
      .examples = "ringlet cdc trim shop.orders \"$(cat cursor.txt)\""},
     cli_cdc},
    {{.name = "stress",
      .arguments = "write|read|mixed|user [OPTIONS]",
      .group = NODE_GROUP_QUERY,
      .summary = "Generate load and measure throughput and latency",
      .description =
          "Runs a load test on the default table of cassandra-stress. It takes only a cluster's "
          "URL and the arguments below, some of which differ from that tool's. It "
          "uses the native protocol, so it also works with Apache Cassandra and ScyllaDB. From "
          "protocol version 4, each request is routed to a replica of its partition. For TLS, "
          "use --ssl or --cacert FILE.\n"
          "Several settings can follow one group, as in \"-rate threads=100 fixed=5000/s\". "
          "Numbers accept the suffixes k, m and b, and times the suffixes s, m and h.\n"
          "A connection that is lost or unresponsive for 12 seconds is reopened, and its "
          "requests in flight count as errors. If no node is reachable, the run ends after 30 "
          "seconds. The exit status is 1 if an operation failed or a row was missing or wrong.",
      .flags = NODE_COMMAND_FLAGS(
          {"n=N", "Run N operations (default 1m, unless duration= is given)"},
          {"duration=TIME", "Run for this long, such as 30s or 5m"},
          {"cl=LEVEL", "Use this consistency level (default LOCAL_ONE)"},
          {"serial-cl=LEVEL", "Use SERIAL or LOCAL_SERIAL for LWTs (default SERIAL)"},
          {"warmup=N", "Warm-up operations (default 1/4 of the run, at most 50k)"},
          {"no-warmup", "Skip the warm-up"},
          {"truncate=never|once|always", "Truncate the table before the run (default never)"},
          {"check=true|false", "Verify the values read (default true; false for user)"},
          {"-rate threads=N", "Keep N requests in flight (default 50)"},
          {"-rate connections=N", "Open N connections (default 8)"},
          {"-rate loops=N", "Use N client threads (default 1)"},
          {"-rate fixed=N/s",
           "Send N operations per second, and measure latency from when each was due "
           "(default: no limit)"},
          {"-rate throttle=N/s", "Like fixed=, but measure latency from when each was sent"},
          {"-node ADDRESS,…", "Discover the cluster from these nodes (default: --host)"},
          {"-node whitelist", "Use only the listed nodes"},
          {"-node datacenter=NAME", "Use this data centre (default: that of the first node)"},
          {"-port native=PORT", "Connect to this port (default 9042)"},
          {"-mode user=NAME", "Log in as this user"},
          {"-mode password=PASSWORD", "Log in with this password; other local users may see it"},
          {"-mode password-file=FILE", "Read the password from the first line of FILE"},
          {"-mode protocolVersion=N", "Use protocol version 3, 4 or 5 (default: the newest)"},
          {"-mode compression=lz4|none", "Compress requests and responses (default none)"},
          {"-schema keyspace=NAME", "Use this keyspace (default keyspace1)"},
          {"-schema replication-factor=N",
           "Create it with SimpleStrategy and N replicas (default 1)"},
          {"-schema replication=MAP", "Create it with this replication map, without the braces"},
          {"-col n=N", "Create N value columns (default 5)"},
          {"-col size=BYTES", "Write text and blob values of this size (default 34)"},
          {"-col key-size=BYTES", "Write partition keys of this size, at least 8 (default 10)"},
          {"-pop seq=FROM..TO", "Use these keys in order (default for write and user: 1..n)"},
          {"-pop dist=NAME(FROM..TO)",
           "Draw keys from a uniform, gaussian or seq distribution (default for read and "
           "mixed: gaussian(1..n))"},
          {"-pop seed=N", "Seed the random number generator (default 0)"},
          {"-log hdrfile=FILE", "Write the latency distribution in HdrHistogram's format"},
          {"-log interval=TIME", "Report progress at this interval (default 1s)"},
          {"-log quiet", "Do not report progress"},
          {"-errors ignore",
           "Exit with status 0 despite errors, and continue while no node is reachable"},
          {"-pid PID,…", "Report the CPU time per operation of these local servers"}, JSON_FLAG),
      .examples = "ringlet stress write n=1m -rate threads=50\n"
                  "ringlet stress read duration=30s cl=QUORUM -node 10.0.0.1,10.0.0.2"},
     cli_stress},
    {{.name = "stress write",
      .arguments = "[OPTIONS]",
      .summary = "Insert rows into the default table",
      .description =
          "Creates the table keyspace1.standard1 if it is missing, and inserts rows into it. "
          "By default, a row has a 10-byte blob key and five 34-byte blobs. " STRESS_HELP,
      .examples = "ringlet stress write n=100k -schema replication-factor=3"},
     cli_stress},
    {{.name = "stress read",
      .arguments = "[OPTIONS]",
      .summary = "Read and verify the rows that write inserted",
      .description =
          "Reads rows from keyspace1.standard1 and compares them with the values that `ringlet "
          "stress write` wrote. Use the same key range and -col settings as for that "
          "run. " STRESS_HELP,
      .examples = "ringlet stress read n=100k -pop 'dist=uniform(1..100k)'"},
     cli_stress},
    {{.name = "stress mixed",
      .arguments = "[OPTIONS]",
      .summary = "Run a mix of writes and reads on the default table",
      .description =
          "Chooses a write or a read of keyspace1.standard1 at random for each operation. Run "
          "`ringlet stress write` first, so that the rows to be read exist. " STRESS_HELP,
      .flags =
          NODE_COMMAND_FLAGS({"ratio(write=N,read=N)",
                              "Weight the operations (default 1 each; 0 if left out of the list)"}),
      .examples = "ringlet stress mixed 'ratio(write=1,read=3)' duration=1m -rate fixed=5000/s"},
     cli_stress},
    {{.name = "stress user",
      .arguments = "table=KEYSPACE.TABLE [OPTIONS]",
      .summary = "Run your own statements on your own table",
      .description =
          "Runs CQL statements whose bind markers are filled with generated values for their "
          "columns. Two operations are predefined: \"insert\" writes one row, and \"read\" "
          "reads one partition. " STRESS_HELP,
      .flags = NODE_COMMAND_FLAGS(
          {"table=KEYSPACE.TABLE", "Use this table (required)"},
          {"schema=FILE", "Run the CQL statements in FILE first, to create the table"},
          {"rows=N", "Generate N rows per partition (default 1)"},
          {"query:NAME=CQL", "Define an operation called NAME; repeatable"},
          {"ops(NAME=N,…)", "Weight the operations (default 1 for insert and for each query)"}),
      .examples = "ringlet stress user schema=lab.cql table=lab.readings rows=100 "
                  "'ops(insert=4,read=1)'\n"
                  "ringlet stress user table=lab.users 'query:name=SELECT name FROM lab.users "
                  "WHERE id = ?'"},
     cli_stress},
    {{.name = "node",
      .arguments = "[OPTIONS]",
      .group = NODE_GROUP_NODE,
      .summary = "Run a node in the foreground",
      .description =
          "Runs a node until SIGTERM or Ctrl-C, which drain it: it flushes its memtables and "
          "exits. If a peer has just started, the node first gives its CQL clients up to 5 seconds "
          "to reconnect to that peer. A second signal ends this wait.\n"
          "The HTTP port serves other nodes, SQL connections, the dashboard, /healthz, "
          "/readyz, /metrics and /api/v1/. The log goes to standard error, one line per "
          "event.\n"
          "Without seeds, or with its own address as the first seed, the node may form a new "
          "cluster. A non-loopback --listen address requires cluster_secret_file or mutual "
          "TLS, and a non-loopback --cql address requires authenticator=PasswordAuthenticator.",
      .flags = node_flags,
      .examples = "ringlet node --data /var/lib/ringlet --commitlog_sync=batch\n"
                  "ringlet node --data node2 --listen 127.0.0.2:7000 --cql 127.0.0.2:9042 "
                  "--seeds 127.0.0.1:7000"},
     cli_node},
    {{.name = "config",
      .arguments = "[NAME] [OPTIONS]",
      .group = NODE_GROUP_NODE,
      .summary = "Show a node's options, their values and the source of each value",
      .description =
          "Shows the configuration that `ringlet node` would have with the same arguments, "
          "with a description of each option. With NAME, it shows only that option. For a "
          "running node, use SELECT * FROM system_views.settings.",
      .flags = node_flags,
      .examples = "ringlet config --data /var/lib/ringlet\n"
                  "ringlet config commitlog_sync"},
     cli_config},
    {{.name = "check",
      .arguments = "[OPTIONS] FILE …",
      .group = NODE_GROUP_OFFLINE,
      .summary = "List what Ringlet refuses or ignores in CQL files",
      .description =
          "Runs the files in order on an empty temporary store, without a server. For each "
          "statement, it prints the line number and the first error, or the warnings about options "
          "without effect. The exit status is 1 if there is an error. The file - is the standard "
          "input.\n"
          "A keyspace that the files use without creating it is assumed to exist. Without USE or "
          "--keyspace, unqualified names refer to the only keyspace so far, or else to public. "
          "Each "
          "assumption is listed as a note.\n"
          "Shell commands and statements about roles are listed as skipped. The names of "
          "datacenters are not checked.\n"
          "Given the URL of a cluster instead of files, it lists what `ringlet copy` would leave "
          "out.",
      .flags = NODE_COMMAND_FLAGS(
          {"-k, --keyspace NAME", "Create and use this keyspace before the first file"},
          {"--from-secret FILE", "Read the password or cluster secret for the URL from FILE"},
          {"--json", "Print one JSON object per line"}),
      .examples = "ringlet check schema.cql\n"
                  "ringlet check --keyspace shop 001.cql 002.cql"},
     cli_check},
    {{.name = "inspect",
      .arguments = "[--json] PATH …",
      .group = NODE_GROUP_OFFLINE,
      .summary = "Decode any file of a data directory, or list its files",
      .description =
          "Prints the contents of a commit log segment, manifest, SSTable, index, catalog or "
          "other file of a data directory. The type is detected from the contents, not from "
          "the name. For a directory, the command prints one line per file. Keys and values "
          "appear as CQL literals if the directory's catalog is readable, and otherwise as "
          "bytes.\n"
          "Files are only read, so they may belong to a running node. Corruption is reported "
          "on a line that begins with DAMAGED. The data after it is also shown, and the exit "
          "status is 1.",
      .flags = NODE_COMMAND_FLAGS({"--json", "Print one JSON object per line"}),
      .examples = "ringlet inspect ringlet-data"},
     cli_inspect},
    {{.name = "sstable",
      .arguments = "dump|metadata|verify PATH",
      .group = NODE_GROUP_OFFLINE,
      .summary = "Dump, describe or verify SSTables",
      .description = "Reads SSTables without opening a node. " SSTABLE_HELP
                     " SSTables are immutable, so the directory may belong to a running node.",
      .examples = "ringlet sstable verify ringlet-data"},
     cli_sstable},
    {{.name = "sstable dump",
      .arguments = "PATH",
      .summary = "Print the contents of SSTables as JSON",
      .description = "Prints every partition, row and tombstone as JSON, one object per line, like "
                     "Cassandra's sstabledump. " SSTABLE_HELP,
      .examples = "ringlet sstable dump ringlet-data"},
     cli_sstable},
    {{.name = "sstable metadata",
      .arguments = "PATH",
      .summary = "Print the statistics of SSTables",
      .description =
          "Prints the bounds, counts, timestamps, host and repair state of each SSTable, like "
          "Cassandra's sstablemetadata. " SSTABLE_HELP,
      .examples = "ringlet --json sstable metadata ringlet-data"},
     cli_sstable},
    {{.name = "sstable verify",
      .arguments = "PATH",
      .summary = "Check SSTables for corruption",
      .description =
          "Reads every byte of each SSTable and checks the checksums, the order of the rows "
          "and the statistics, like Cassandra's sstableverify. " SSTABLE_HELP,
      .examples = "ringlet sstable verify ringlet-data"},
     cli_sstable},
};

static bool is_own_command(const char *name)
{
    for (size_t i = 0; i < BASE_COUNT(own_commands); i++)
        if (strcmp(own_commands[i].help.name, name) == 0)
            return true;
    return false;
}

static struct cli_command make_nodetool_command(const struct node_command_help *help)
{
    return (struct cli_command){help->name, help->arguments, help, cli_nodetool};
}

size_t cli_list_commands(struct cli_command out[CLI_COMMANDS_MAX])
{
    const struct node_command_help *help;
    size_t n = 0;
    for (; n < BASE_COUNT(own_commands); n++) {
        help = &own_commands[n].help;
        out[n] = (struct cli_command){help->name, help->arguments, help, own_commands[n].run};
    }
    for (size_t i = 0; (help = admin_command(i)) != NULL; i++) {
        BASE_ASSERT(n < CLI_COMMANDS_MAX);
        if (!is_own_command(help->name)) /* own commands, such as "version", take precedence */
            out[n++] = make_nodetool_command(help);
    }
    return n;
}

const char *cli_subcommand_name(const struct cli_command *command, const char *parent)
{
    size_t len = strlen(parent);
    return strncmp(command->name, parent, len) == 0 && command->name[len] == ' '
               ? command->name + len + 1
               : NULL;
}

const struct node_command_flag *cli_find_flag(const struct cli_command *command, const char *word,
                                              bool *takes_value)
{
    const struct base_slice name = base_slice(word, strcspn(word, "="));

    /* The syntax of a flag is a list of names and an optional value, as in "-f, --file FILE". */
    for (const struct node_command_flag *flag = command->help->flags; flag && flag->syntax;
         flag++) {
        bool matches = false;
        const char *at = flag->syntax;
        while (*at == '-') {
            const size_t len = strcspn(at, ", ");
            matches |= base_slice_equal(name, base_slice(at, len));
            at += len + strspn(at + len, ", ");
        }

        if (matches) {
            *takes_value = *at != 0;
            return flag;
        }
    }
    return NULL;
}

bool cli_find_command(const char *parent, const char *name, struct cli_command *out)
{
    struct cli_command all[CLI_COMMANDS_MAX];
    for (size_t i = 0, n = cli_list_commands(all); i < n; i++) {
        const char *word = parent ? cli_subcommand_name(&all[i], parent) : all[i].name;
        if (word && !strchr(word, ' ') && strcmp(word, name) == 0) {
            *out = all[i];
            return true;
        }
    }
    return false;
}

bool cli_find_nodetool_command(const char *name, struct cli_command *out)
{
    const struct node_command_help *help;
    for (size_t i = 0; (help = admin_command(i)) != NULL; i++) {
        if (strcmp(help->name, name) == 0) {
            *out = make_nodetool_command(help);
            return true;
        }
    }
    return false;
}
