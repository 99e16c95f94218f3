"""The workloads of the release test that check permissions, guardrails and the audit log."""
import contextlib
import errno
import glob
import json
import os
import time

from fixture import RequestError, wait_until
from secure import AUDIT_LOG_MIB, PASSWORDS, VALIDITY_SECONDS, SqlClient, is_denial
from workloads import Violation, Workload, require

SECRET = "the vault's contents"


class Grants(Workload):
    """Grants and revokes the access of `analyst` to a table. `outsider` never has a grant, and never reads a row."""
    schema = ("CREATE TABLE IF NOT EXISTS soak.vault (k int PRIMARY KEY, secret text)",)
    think = 0.4
    CHANGES = ("GRANT SELECT ON soak.vault TO analyst", "REVOKE SELECT ON soak.vault FROM analyst",
               "GRANT readers TO analyst", "REVOKE readers FROM analyst")
    PROBES = ("SELECT * FROM soak.vault", "SELECT * FROM soak.vault WHERE k = 1", "SELECT count(*) FROM soak.series",
              "SELECT * FROM soak.rows WHERE tag = 1", "SELECT * FROM soak.rows_by_tag", "SELECT * FROM system_auth.roles",
              "UPDATE soak.vault SET secret = 'lost' WHERE k = 1 IF secret = 'guess'",
              "BEGIN TRANSACTION SELECT n FROM soak.ledger WHERE k = 0; COMMIT TRANSACTION")
    STEPS_AFTER_VALIDITY = 6  # before the next change

    def __init__(self, client):
        super().__init__(client)
        self.admin = SqlClient(client.cluster, "cassandra")
        self.changes = 0  # that have been acknowledged; an odd number means that `analyst` has access
        self.effective_at = None  # when the last change must have reached all nodes, or None if the next is due
        self.steps_left = 0
        self.analyst, self.outsider = (SqlClient(client.cluster, role, may_be_denied=True) for role in ("analyst", "outsider"))
        self.retry("INSERT INTO soak.vault (k, secret) VALUES (1, ?)", SECRET)

    @staticmethod
    def is_allowed(client, query):
        try:
            client.cql(query)
        except RequestError as error:
            require(SECRET not in str(error), f"an error of {client.role} has a value: {error}")
            if is_denial(error):
                return False
            raise
        return True

    def change(self):
        statement = self.CHANGES[self.changes % len(self.CHANGES)]
        try:
            self.admin.cql(statement)
        except RequestError as error:
            if "a member of" not in str(error):  # which means that an earlier attempt has taken effect
                raise
        self.changes += 1
        self.effective_at, self.steps_left = time.monotonic() + VALIDITY_SECONDS + 0.1, self.STEPS_AFTER_VALIDITY

    def check_analyst(self, client):
        is_effective = time.monotonic() > self.effective_at
        is_allowed = self.is_allowed(client, "SELECT secret FROM soak.vault WHERE k = 1")
        require(not is_effective or is_allowed == self.changes % 2,
                f"analyst is {'allowed' if is_allowed else 'denied'} after {self.CHANGES[(self.changes - 1) % len(self.CHANGES)]}")
        return is_effective

    def check_outsider(self, client, query):
        require(not self.is_allowed(client, query), f"outsider was allowed to run {query}")

    def step(self, thread, rng):
        self.check_outsider(self.outsider, rng.choice(self.PROBES))
        if not self.effective_at:
            self.change()
        self.steps_left -= self.check_analyst(self.analyst)
        if self.steps_left == 0:
            self.effective_at = None

    def settle(self):
        if not self.effective_at:
            wait_until("the last change of permissions", lambda: [self.change()])

    def check(self):
        analyst, outsider = (SqlClient(self.client.cluster, role, may_be_denied=True) for role in ("analyst", "outsider"))
        for query in self.PROBES:
            wait_until(query, lambda: [self.check_outsider(outsider, query)])
        if self.effective_at:
            wait_until("the last change to take effect", lambda: self.check_analyst(analyst))
        require(self.retry("SELECT secret FROM soak.vault") == [{"secret": SECRET}], "the vault has changed")

    def begin_backup(self):
        return self.copy(effective_at=None)  # the backup may have either state


class Guardrails(Workload):
    """Statements that exceed a guardrail always fail."""
    think = 2
    STATEMENTS = (f"SELECT * FROM soak.vault WHERE k IN {tuple(range(101))}",
                  f"CREATE TABLE soak.wide (k int PRIMARY KEY, {', '.join(f'c{i} int' for i in range(50))})",
                  "SELECT * FROM soak.vault WHERE secret = 'x' ALLOW FILTERING")

    def step(self, thread, rng):
        statement = rng.choice(self.STATEMENTS)
        try:
            self.cql(statement)
        except RequestError as error:
            if "Guardrail" in str(error):
                return
            raise
        raise Violation(f"no guardrail refused {statement[:100]}")

    def check(self):
        pass


class Audit(Workload):
    """The audit logs are JSON lines within their size limit, and no log has a password."""
    think = 15
    is_periodic = True
    TYPES = {"SELECT", "UPDATE", "TRANSACTION", "GRANT", "REVOKE", "ALTER_ROLE", "LOGIN_SUCCESS", "LOGIN_ERROR",
             "UNAUTHORIZED_ATTEMPT", "NODETOOL"}  # the run must leave records of at least these

    def __init__(self, client):
        super().__init__(client)
        self.admin = SqlClient(client.cluster, "cassandra")
        self.offsets = {}  # by path, up to which a file has been checked
        self.types = set()

    def require_no_password(self, path, text):
        for secret in *PASSWORDS.values(), self.client.cluster.secret, "$2a$":
            require(secret not in text, f"{path} has the password, hash or secret {secret}")

    def read(self, path, is_newest):
        """Checks the new lines of a file, and returns its size. Only the newest file may end within a line."""
        with open(path, "rb") as file:
            file.seek(min(self.offsets.get(path, 0), os.fstat(file.fileno()).st_size))  # a power cut may shorten it
            *lines, rest = file.read().split(b"\n")
            size = file.tell()
        require(is_newest or not rest, f"{path} ends within a line")
        self.offsets[path] = size - len(rest)
        self.require_no_password(path, b"".join(lines).decode())
        self.types |= {json.loads(line)["type"] for line in lines}
        return size

    def read_all(self):
        for node in self.client.cluster.nodes:
            paths, total = sorted(glob.glob(node.data + "/audit/*")), 0
            for path in reversed(paths):  # so that a file which is deleted to make room does not count
                try:
                    total += self.read(path, path == paths[-1])
                except OSError as error:
                    if error.errno not in (errno.ENOENT, errno.EIO):  # the latter during a power cut
                        raise
            require(total <= AUDIT_LOG_MIB << 20, f"the audit log of {node.name} has {total} bytes")

    def step(self, thread, rng):
        self.read_all()
        self.admin.cql(f"ALTER ROLE readers WITH PASSWORD = '{PASSWORDS['app']}'")
        with contextlib.suppress(RequestError):
            self.admin.cql(f"ALTER ROLE readers WITH PASWORD = '{PASSWORDS['app']}'")
        with contextlib.suppress(RequestError), SqlClient(self.client.cluster, "nobody").session():
            raise Violation("a role that does not exist has logged in")

    def check(self):
        self.read_all()
        require(self.TYPES <= self.types, f"the audit logs have no records of {self.TYPES - self.types}")
        for node in self.client.cluster.nodes:
            self.require_no_password(node.log_path, node.log())
