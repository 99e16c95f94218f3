"""A cluster with mutual TLS, permissions, an audit log and guardrails, and the SQLite connections that reach it."""
import contextlib
import http.client
import json
import re
import secrets
import sqlite3
import ssl
import subprocess
import threading

from fixture import CQL_PORT, PORT, TIMEOUT, Cluster, Node, RequestError, connect, rows
from faults import HOSTS
from workloads import require

PASSWORDS = {role: secrets.token_hex(12) for role in ("cassandra", "app", "analyst", "outsider", "nobody", "till1", "till2")}
VALIDITY_SECONDS = 2
AUDIT_LOG_MIB = 2
# Every cache and log is small, so that it is full within the first minutes.
OPTIONS = {
    "authenticator": "PasswordAuthenticator",
    "authorizer": "CassandraAuthorizer",
    "permissions_validity": f"{VALIDITY_SECONDS}s",
    "roles_validity": f"{VALIDITY_SECONDS}s",
    "audit_logging_options.enabled": "true",
    "audit_logging_options.max_log_size": f"{AUDIT_LOG_MIB}MiB",
    "allow_filtering_enabled": "false",
    "collection_size_fail_threshold": "64KiB",
    "column_value_size_fail_threshold": "4MiB",  # above the objects of a replicated database
    "columns_per_table_fail_threshold": "50",
    "data_disk_usage_percentage_fail_threshold": "99",
    "page_size_fail_threshold": "100000",
    "partition_keys_in_select_fail_threshold": "100",
    "partition_size_warn_threshold": "1MiB",
    "tables_fail_threshold": "30",
    "write_consistency_levels_disallowed": "ANY",
    "server_encryption_options.internode_encryption": "all",
    "server_encryption_options.require_client_auth": "true",
    "client_encryption_options.enabled": "true",
    "auto_snapshot_ttl": "20s",
    "cdc_total_space": "64MiB",
    "commitlog_segment_size": "1MiB",
    "commitlog_total_space": "8MiB",
    "commitlog_sync_period": "100ms",
    "concurrent_reads": "4",
    "file_cache_size": "1MiB",
    "memory_limit": "128MiB",
    "memtable_heap_space": "4MiB",
    "metadata_log_entries": "32",
    "prepared_statements_cache_size": "1MiB",
    "repair_interval": "2m",
    "scrubber_interval": "1m",
}


class SecureNode(Node):
    def make_connection(self, timeout):
        return http.client.HTTPSConnection(self.host, PORT, timeout=timeout, context=self.cluster.tls)

    def run(self, *arguments):
        return super().run(*(f"--{name}={path}" for name, path in self.cluster.files.items()), *arguments)


class SecureCluster(Cluster):
    """The nodes and the administrator share one certificate, which is valid for every address of the subnet."""

    def __init__(self, subnet=None):
        super().__init__(subnet)
        self.files = {name: f"{self.directory}/{file}"
                      for name, file in (("cacert", "ca.pem"), ("cert", "node.pem"), ("key", "node.key"))}
        self.issue("ca", "ca\ncert_signing_key", "--generate-self-signed")
        addresses = "".join(f"ip_address = {self.subnet}.{host}\n" for host in HOSTS)
        self.issue("node", addresses + "tls_www_server\ntls_www_client\nsigning_key",
                   "--generate-certificate", "--load-ca-certificate", "ca.pem", "--load-ca-privkey", "ca.key")
        self.tls = ssl.create_default_context(cafile=self.files["cacert"])
        self.tls.load_cert_chain(self.files["cert"], self.files["key"])
        for role, password in PASSWORDS.items():
            with open(f"{self.directory}/{role}.password", "w") as file:
                file.write(password)

    def issue(self, name, template, *signing):
        with open(self.directory + "/template", "w") as file:
            file.write(f"cn = {name}\nexpiration_days = 365\n{template}\n")
        for arguments in (["--generate-privkey", "--ecc", "--outfile", name + ".key"],
                          [*signing, "--load-privkey", name + ".key", "--template", "template", "--outfile", name + ".pem"]):
            subprocess.run(["certtool", *arguments], cwd=self.directory, check=True, capture_output=True)

    def add(self, *options):
        files = (f"--{side}_encryption_options.{option}={self.files[name]}" for side in ("server", "client")
                 for option, name in (("ca", "cacert"), ("certificate", "cert"), ("key", "key")))
        return super().add(*(f"--{name}={value}" for name, value in OPTIONS.items()), *files, *options, kind=SecureNode)

    def url(self):
        return "https://" + ",".join(f"{node.host}:{PORT}" for node in self.nodes)

    def locate(self, role, path):
        """Returns a URL and its options: cassandra:// for a role, or https:// with the cluster secret for None."""
        if role:
            hosts = ",".join(f"{node.host}:{CQL_PORT}" for node in self.nodes)
            return [f"cassandra://{role}@{hosts}{path}?tls=1&timeout={TIMEOUT * 1000 // 2}",
                    "cacert=" + self.files["cacert"], f"secret_file={self.directory}/{role}.password"]
        return [self.url() + path, *map("=".join, self.files.items()), "secret_file=" + self.secret_file]

    def open_database_as(self, role):
        """Returns a connection to the replicated database of the keyspace `soak`."""
        url, *options = self.locate(role, "/soak")
        connect(":memory:").close()  # registers the VFS
        return sqlite3.connect(f"file:{url}{'&' if '?' in url else '?'}vfs=ringlet&{'&'.join(options)}", uri=True,
                               isolation_level=None)

    def connect_as(self, role):
        """Returns a SQLite connection for partitioned tables."""
        arguments = self.locate(role, "")
        db = connect(":memory:")
        rows(db, f"SELECT ringlet_connect({', '.join('?' * len(arguments))})", *arguments)
        return db


def is_denial(error):
    """Returns whether a node has read the role's permissions and found that one is missing."""
    return bool(re.search(r"has no \w+ permission", str(error)))


class SqlClient:
    """Runs statements from SQLite as `role`. Each thread has a connection of its own, which lasts as long as it does."""

    def __init__(self, cluster, role, may_be_denied=False):
        self.cluster, self.role, self.may_be_denied = cluster, role, may_be_denied
        self.local = threading.local()

    @contextlib.contextmanager
    def session(self, *tables, level="QUORUM"):
        """Yields the connection with `tables` attached, and turns its errors into RequestError."""
        db = getattr(self.local, "db", None)
        try:
            if not db:
                db = self.local.db = self.cluster.connect_as(self.role)
            rows(db, "SELECT ringlet_consistency(?)", level)
            for table in tables:
                db.execute(f"CREATE VIRTUAL TABLE IF NOT EXISTS temp.{table} USING ringlet(soak.{table})")
            yield db
        except sqlite3.Error as cause:
            if db:
                db.rollback()
            error = RequestError(getattr(cause, "sqlite_errorname", None), str(cause))
            require(self.may_be_denied or not is_denial(error), f"{self.role} was denied: {error}")
            raise error from None

    def cql(self, query, *values, level="QUORUM"):
        values = [json.dumps(value) if isinstance(value, list) else value for value in values]
        with self.session(level=level) as db:
            result = rows(db, f"SELECT ringlet_cql(?{', ?' * len(values)})", query, *values)[0][0]
        return json.loads(result) if result.startswith("[") else []
