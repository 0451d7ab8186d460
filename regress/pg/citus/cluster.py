"""A Scene on the coordinator of a new database that three servers share."""
from pgserver import DATABASE, PORT
from release import create_extension
from scene import Scene

SHARD = "get_shard_id_for_distribution_column('fence_internal.record', %s::text)"


class Cluster(Scene):
    def __init__(self, servers, version=None):
        coordinator, *self.workers = servers
        for server in servers:
            server.sql(f"DROP DATABASE {DATABASE} WITH (FORCE)", "postgres")
            server.sql(f"CREATE DATABASE {DATABASE}", "postgres")
            server.sql("CREATE EXTENSION citus")
            create = create_extension(server, version)  # Every node needs the release's script.
        coordinator.sql(f"SELECT citus_set_coordinator_host('{coordinator.folder}', {PORT})")
        for worker in self.workers:
            coordinator.sql(f"SELECT citus_add_node('{worker.folder}', {PORT})")
        coordinator.sql(create)
        super().__init__(coordinator)

    def nodes(self, key=None):
        """(the worker that Citus says has the key, the other one)"""
        name = self.ask(f"SELECT nodename FROM pg_dist_shard_placement WHERE shardid = {SHARD}", key or self.key)
        return sorted(self.workers, key=lambda worker: str(worker.folder) != name)

    def connect_to(self, server, **options):
        self.connections.append(server.connect(**options))
        return self.connections[-1]

    def at_key(self):
        return self.connect_to(self.nodes()[0])

    def grant(self, namespace):
        """To the role lessee, on every node."""
        self.observer.execute("DROP ROLE IF EXISTS lessee")
        self.observer.execute("CREATE ROLE lessee LOGIN")
        assert self.ask("SELECT bool_and(success) FROM run_command_on_all_nodes(%s)",
                        f"SELECT fence.fence_grant_writer('lessee', '{namespace}')")

    def move(self, mode="block_writes", by=None, target=None):
        source, other = self.nodes()
        target = target or other
        self.ask(f"SELECT citus_move_shard_placement({SHARD}, '{source.folder}', {PORT}, '{target.folder}', {PORT}, '{mode}')",
                 self.key, by=by)
