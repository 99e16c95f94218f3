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
from release_workloads import Backups, Feed, Pairs, Points, Series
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
        self.models, self.backups, self.points = [], None, None

    def create_schema(self):
        super().create_schema()
        self.execute(*ROLES)

    def create_workloads(self):
        client = SqlClient(self.cluster, "app")
        self.models = [workload(client) for workload in self.WORKLOADS]
        self.models.append(Arrow(self.models[self.WORKLOADS.index(Searches)]))
        self.backups = Backups(client, self.models)
        self.points = Points(client, self.models, self.log)
        self.cleanup.callback(self.points.follower.kill)
        pairs = self.models[self.WORKLOADS.index(Pairs)]
        return [*self.models, Feed(pairs), Guardrails(client), Audit(client), self.backups, self.points,
                Levels(client, self.steady, self.heap, self.backups.directory, self.log)]

    def inject_faults(self):
        super().inject_faults()
        wait_until("a backup and a point", lambda: self.backups.latest and self.points.modelled or self.stopping.is_set())

    def check(self):
        """Runs each check even if another has failed, because a long run should report all that it can."""
        self.log("the load has ended")
        for workload in self.workloads:
            workload.settle()
        for check in (self.wait_for_deferred_writes, *(workload.check for workload in self.workloads),
                      self.check_columnar_blocks, self.check_newest_point, self.check_earlier_point,
                      self.check_final_backup, self.check_backup_under_load):
            with self.recording_failure():
                check()

    def check_columnar_blocks(self):
        node = self.cluster.nodes[0]
        run_tool(node, "flush")
        wait_until("a columnar block", lambda: any(
            '"columnar"' in node.run("inspect", "--json", path).stdout for path in list_sstables(node)))

    @contextlib.contextmanager
    def restore(self, what, models, dest, *options):
        """Restores a backup to a new cluster, checks it against the models as the role `app`, and yields the cluster."""
        target = SecureCluster()
        try:
            node = target.start(3, "--dc", "dc1")[0]
            # The command may be repeated after a timeout, which a busy machine can cause.
            result = wait_until(f"the restore of {what}", lambda: node.tool(
                "restore", dest, target.url(), *options, "--overwrite", "--yes"))
            self.log(f"restored {what}, {result['id']}: {len(result['tables'])} tables, {result['roles']} roles,"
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

    def compare_in_full(self, what, *arguments):
        with self.restore(what, self.models, *arguments) as target:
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
            self.log(f"{what} equals the source and the models; rows: {counts}")

    def compare_with_models(self, what, models, *arguments):
        with self.restore(what, models, *arguments):
            self.log(f"{what} satisfies the models")

    def check_newest_point(self):
        self.compare_in_full("the newest point", self.points.follower.dest, *self.points.follower.identity)

    def check_earlier_point(self):
        (at, models), follower = self.points.modelled[0], self.points.follower
        self.compare_with_models("a point under load", models, follower.dest, *follower.identity, "--at", at)

    def check_final_backup(self):
        backup = wait_until("the final backup", self.backups.create)
        self.compare_in_full("the final backup", self.backups.directory, "--backup", backup)

    def check_backup_under_load(self):
        backup, models = self.backups.latest
        self.compare_with_models("the last backup under load", models, self.backups.directory, "--backup", backup)
