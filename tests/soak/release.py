"""The release test: three nodes with everything on, whose resources must level off and whose backups must restore."""
import contextlib
import json

from fixture import wait_until
from access_workloads import Audit, Grants, Guardrails
from application_workloads import Devices, Members, Wallets
from faults import list_sstables, run_tool
from feature_workloads import Arrow, Masks, Searches, Stock
from heap import HeapProbe
from ledger import Ledger, dump_database
from levels import Levels
from release_workloads import Backups, Feed, Pairs, Series
from secure import PASSWORDS, SecureCluster, SqlClient
from soak import LOCAL_FAULTS, Client, Soak
from workloads import WORKLOADS, require

ROLES = (f"ALTER ROLE cassandra WITH PASSWORD = '{PASSWORDS['cassandra']}'",
         *(f"CREATE ROLE IF NOT EXISTS {role} WITH LOGIN = true AND PASSWORD = '{PASSWORDS[role]}'"
           for role in ("app", "analyst", "outsider")),
         "CREATE ROLE IF NOT EXISTS readers", "GRANT SELECT ON KEYSPACE soak TO readers",
         "CREATE ROLE IF NOT EXISTS writers", "GRANT MODIFY, CREATE, ALTER, DROP ON KEYSPACE soak TO writers",
         "GRANT readers TO writers", "GRANT writers TO app")


class ReleaseSoak(Soak):
    THINK = 0.15
    CALM_S = 12, 12
    CLUSTER = SecureCluster
    DATA_CENTRES, REPLICATION = ("dc1",) * 3, {"dc1": 3}
    # The tables of these workloads are checked in the backups too.
    WORKLOADS = (*WORKLOADS, Series, Pairs, Grants, Stock, Masks, Searches, Members, Wallets, Devices, Ledger)

    def __init__(self, args):
        super().__init__(args, LOCAL_FAULTS + ("power_one", "power_two", "power_all") * args.power_cuts)
        self.steady = None if args.power_cuts else self.nodes[0]  # Its leaks accumulate.
        self.heap = self.steady and HeapProbe(self.steady)
        self.models, self.backups = [], None

    def create_schema(self):
        super().create_schema()
        self.execute(*ROLES)

    def create_workloads(self):
        client = SqlClient(self.cluster, "app")
        self.models = [workload(client) for workload in self.WORKLOADS]
        self.models.append(Arrow(self.models[self.WORKLOADS.index(Searches)]))
        self.backups = Backups(client, self.models)
        pairs = self.models[self.WORKLOADS.index(Pairs)]
        return [*self.models, Feed(pairs), Guardrails(client), Audit(client), self.backups,
                Levels(client, self.steady, self.heap, self.backups.directory, self.log)]

    def inject_faults(self):
        super().inject_faults()
        wait_until("a backup", lambda: self.backups.latest or self.stopping.is_set())

    def check(self):
        """Runs each check even if another has failed, because a long run should report all that it can."""
        self.log("the load has ended")
        for workload in self.workloads:
            workload.settle()
        for check in (self.wait_for_deferred_writes, *(workload.check for workload in self.workloads),
                      self.check_columnar_blocks, self.check_final_backup, self.check_backup_under_load):
            with self.recording_failure():
                check()

    def check_columnar_blocks(self):
        node = self.cluster.nodes[0]
        run_tool(node, "flush")
        wait_until("a columnar block", lambda: any(
            '"columnar"' in node.run("inspect", "--json", path).stdout for path in list_sstables(node)))

    @contextlib.contextmanager
    def restore(self, backup, models):
        """Restores a backup to a new cluster, checks it against the models as the role `app`, and yields the cluster."""
        target = SecureCluster()
        try:
            node = target.start(3, "--dc", "dc1")[0]
            # The command may be repeated after a timeout, which a busy machine can cause.
            result = wait_until(f"the restore of {backup}", lambda: node.tool(
                "restore", self.backups.directory, target.url(), "--backup", backup, "--overwrite", "--yes"))
            self.log(f"restored {backup}: {len(result['tables'])} tables, {result['roles']} roles,"
                     f" {result['recovered_mutations']} pending writes")
            client = SqlClient(target, "app")
            for model in models:
                model.copy(client=client).check()
            yield target
        except Exception:
            target.print_logs()
            target.close(keep=True)
            raise
        target.close()

    def read(self, cluster, query):
        client = Client(cluster, self.args.seed)
        return {json.dumps(row, sort_keys=True) for row in wait_until(query, lambda: [client.cql(query, level="ALL")])[0]}

    def list_tables(self, cluster):
        names = (json.loads(row).popitem()[1] for kind in ("table", "view") for row in self.read(
            cluster, f"SELECT {kind}_name FROM system_schema.{kind}s WHERE keyspace_name = 'soak'"))
        return sorted("soak." + name for name in names)

    def check_final_backup(self):
        with self.restore(wait_until("the final backup", self.backups.create), self.models) as target:
            tables = self.list_tables(self.cluster)
            require(self.list_tables(target) == tables, f"the restored tables are {self.list_tables(target)}, not {tables}")
            counts = {}
            # A restore rewrites the tables of pages, so the replicated database is compared in SQL.
            queries = {table: f"SELECT * FROM {table}" for table in tables if ".ringlet_db_" not in table} | {
                "roles": "SELECT role, can_login, is_superuser, member_of, salted_hash FROM system_auth.roles",
                "permissions": "LIST ALL PERMISSIONS"}
            for table, query in queries.items():
                # Rows may expire between the reads.
                before, restored, after = (self.read(cluster, query) for cluster in (self.cluster, target, self.cluster))
                require(after <= restored <= before, f"the restored {table} lacks {sorted(after - restored)[:5]}"
                                                     f" and has {sorted(restored - before)[:5]} in excess")
                counts[table] = len(restored)

            source, restored = (wait_until("a dump", lambda: dump_database(cluster)) for cluster in (self.cluster, target))
            require(source == restored, f"the restored ordinary tables differ in {str(source ^ restored)[:1000]}")
            counts["ordinary tables"] = sum(statement.startswith("INSERT") for statement in restored)
            self.log(f"the final backup equals the source and the models; rows: {counts}")

    def check_backup_under_load(self):
        with self.restore(*self.backups.latest):
            self.log("the last backup that was taken under load satisfies the models")
