/* The HELP command. One table holds the help text of all shell commands. For CQL, HELP refers to
 * the documentation. */
#include "cli/shell/shell_private.h"
#include "cli/text/statement.h"

static const struct topic {
    const char *name, *text, *alias;
} topics[] = {
    {"CAPTURE",
     "Appends the results of queries to a file instead of printing them.\n\n"
     "  CAPTURE '<file>'  Start appending to the file\n"
     "  CAPTURE OFF       Print results again\n"
     "  CAPTURE           Show the current file\n",
     NULL},
    {"CLEAR",
     "Clears the screen.\n\n"
     "  CLEAR\n"
     "  CLS\n",
     "CLS"},
    {"CONSISTENCY",
     "Sets the consistency level of the following requests. The default is ONE.\n\n"
     "  CONSISTENCY <level>  Set the level\n"
     "  CONSISTENCY          Show the current level\n\n"
     "The levels are ANY, ONE, TWO, THREE, QUORUM, ALL, LOCAL_ONE, LOCAL_QUORUM and\n"
     "EACH_QUORUM. SELECT also accepts SERIAL and LOCAL_SERIAL.\n",
     NULL},
    {"COPY",
     "Exports a table to CSV, or imports CSV into a table.\n\n"
     "  COPY <table> [(<column>, ...)] TO '<file>'|STDOUT [WITH <options>];\n"
     "  COPY <table> [(<column>, ...)] FROM '<file>, ...'|STDIN [WITH <options>];\n\n"
     "Write <options> as <option> = <value> [AND ...]. A limit of -1 means no limit.\n\n"
     "Options for both directions:\n"
     "  HEADER               Whether the first line has column names (default false)\n"
     "  DELIMITER            Field separator (default ',')\n"
     "  QUOTE                Quote character (default '\"')\n"
     "  ESCAPE               Escape character (default '\\')\n"
     "  NULL                 Text that stands for null (default '')\n"
     "  DATETIMEFORMAT       Format of timestamps, as for strftime\n"
     "  DECIMALSEP           Decimal separator (default '.')\n"
     "  THOUSANDSSEP         Thousands separator (default none)\n"
     "  BOOLSTYLE            Words for true and false (default 'True,False')\n"
     "  MAXATTEMPTS          Attempts for a failing request (default 5)\n"
     "  REPORTFREQUENCY      Seconds between progress reports (default 0.25)\n"
     "  RATEFILE             File that receives the progress reports\n"
     "  ENCODING             Character encoding; only utf8 is supported\n\n"
     "Options for COPY TO:\n"
     "  PAGESIZE             Rows per page (default 1000)\n"
     "  PAGETIMEOUT          Seconds to wait for a page (default 10 per 1000 rows)\n"
     "  BEGINTOKEN           Start of the token range to export\n"
     "  ENDTOKEN             End of the token range to export\n"
     "  MAXOUTPUTSIZE        Rows per output file (default -1)\n"
     "  FLOATPRECISION       Digits of a float (default: all)\n"
     "  DOUBLEPRECISION      Digits of a double (default: all)\n\n"
     "Options for COPY FROM:\n"
     "  INGESTRATE           Maximum rows per second (default 100000)\n"
     "  MAXINFLIGHTMESSAGES  Maximum requests in flight (default 512)\n"
     "  MAXROWS              Maximum rows to import (default -1)\n"
     "  SKIPROWS             Initial rows to skip (default 0)\n"
     "  SKIPCOLS             Comma-separated columns to skip\n"
     "  TTL                  Time to live in seconds (default: the table's)\n"
     "  MAXPARSEERRORS       Parse errors to tolerate (default -1)\n"
     "  MAXINSERTERRORS      Insert errors to tolerate (default 1000)\n"
     "  ERRFILE              File for rejected rows (default import_<keyspace>_<table>.err)\n"
     "  MAXBACKOFFATTEMPTS   Retries when the node is overloaded (default 12)\n"
     "  REQUESTTIMEOUT       Seconds to wait for any row to be accepted (default 60)\n\n"
     "The cqlsh options that distribute the work over processes and batches, such as\n"
     "NUMPROCESSES and CHUNKSIZE, are rejected unless they have no effect.\n\n"
     "Example:\n"
     "  COPY lab.readings TO 'readings.csv' WITH HEADER = true;\n",
     NULL},
    {"DESCRIBE",
     "Lists schema objects, or prints the CQL that creates them. DESC is a synonym.\n\n"
     "  DESCRIBE KEYSPACES                 List the keyspaces\n"
     "  DESCRIBE TABLES                    List the tables\n"
     "  DESCRIBE TYPES                     List the user-defined types\n"
     "  DESCRIBE FUNCTIONS                 List the functions\n"
     "  DESCRIBE AGGREGATES                List the aggregates\n"
     "  DESCRIBE KEYSPACE [<keyspace>]     Print a keyspace and its contents\n"
     "  DESCRIBE TABLE <table>             Print a table\n"
     "  DESCRIBE INDEX <index>             Print an index\n"
     "  DESCRIBE TYPE <type>               Print a user-defined type\n"
     "  DESCRIBE MATERIALIZED VIEW <view>  Print a materialized view\n"
     "  DESCRIBE <name>                    Print the object with this name\n"
     "  DESCRIBE [FULL] SCHEMA             Print all keyspaces; FULL adds system ones\n"
     "  DESCRIBE CLUSTER                   Show the name, partitioner, snitch and ranges\n",
     "DESC"},
    {"EXIT",
     "Exits the shell. Ctrl-D does the same.\n\n"
     "  EXIT\n"
     "  QUIT\n",
     "QUIT"},
    {"EXPAND",
     "Prints each row vertically, with one column per line. The default is OFF.\n\n"
     "  EXPAND ON|OFF  Enable or disable vertical output\n"
     "  EXPAND         Show the current setting\n",
     NULL},
    {"HELP",
     "Describes the shell's commands.\n\n"
     "  HELP                List the commands\n"
     "  HELP <command> ...  Describe these commands\n",
     NULL},
    {"HISTORY",
     "Shows the last <n> statements. The default is 50.\n\n"
     "  HISTORY [<n>]\n",
     NULL},
    {"LOGIN",
     "Logs in as another user. The shell prompts for the password if it is omitted.\n\n"
     "  LOGIN <user> ['<password>']\n",
     NULL},
    {"PAGING",
     "Shows results one page at a time. The default is ON, with 100 rows per page.\n\n"
     "  PAGING ON|OFF  Enable or disable paging\n"
     "  PAGING <n>     Enable paging with <n> rows per page\n"
     "  PAGING         Show the current setting\n",
     NULL},
    {"SERIAL",
     "Sets the serial consistency level of the following lightweight transactions\n"
     "(writes with IF). The default is SERIAL.\n\n"
     "  SERIAL CONSISTENCY SERIAL|LOCAL_SERIAL  Set the level\n"
     "  SERIAL CONSISTENCY                      Show the current level\n",
     NULL},
    {"SHOW",
     "Shows information about the connection or the cluster.\n\n"
     "  SHOW VERSION                        Show the shell, node, CQL and protocol versions\n"
     "  SHOW HOST                           Show the node that the shell is connected to\n"
     "  SHOW SESSION <uuid>                 Show the trace with this session id\n"
     "  SHOW REPLICAS <token> [<keyspace>]  Show the replicas of a token\n",
     NULL},
    {"SOURCE",
     "Runs the statements in a file, and continues after errors.\n\n"
     "  SOURCE '<file>'\n",
     NULL},
    {"TRACING",
     "Prints a trace of what the nodes did for each statement. The default is OFF.\n\n"
     "  TRACING ON|OFF  Enable or disable tracing\n"
     "  TRACING         Show the current setting\n",
     NULL},
};

void cli_shell_help(struct cli_shell *shell, struct base_slice wanted)
{
    struct base_slice names[BASE_COUNT(topics)];
    struct cli_token token = cli_token_next(&wanted);
    if (token.kind == CLI_TOKEN_END) {
        for (size_t i = 0; i < BASE_COUNT(topics); i++)
            names[i] = base_slice_str(topics[i].name);
        puts("\nDocumented shell commands:\n===========================");
        cli_columnize(stdout, names, BASE_COUNT(topics));
        puts("\nType HELP <command> for details. For CQL statements, see docs/cql.md or\n"
             "https://cassandra.apache.org/doc/5.0/cassandra/reference/cql-commands/\n");
        return;
    }

    for (; token.kind != CLI_TOKEN_END; token = cli_token_next(&wanted)) {
        bool found = false;
        for (size_t i = 0; i < BASE_COUNT(topics); i++) {
            bool same = cli_token_is(&token, topics[i].name) ||
                        (topics[i].alias && cli_token_is(&token, topics[i].alias));
            if (same)
                printf("\n%s\n", topics[i].text);
            found = found || same;
        }
        if (!found)
            cli_shell_fail(shell, "*** No help on %.*s", BASE_SLICE_ARG(token.text));
    }
}
