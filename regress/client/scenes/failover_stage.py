"""A stage whose primary has a standby. Port 5430 leads to whichever server is the primary."""
import contextlib
import itertools

from client.scenes.scene_stage import Stage
from databases import open_database
from replica import Replica
from sql_edition import APP, SqlServer

PORT = 5430


class FailoverStage(Stage):
    def __init__(self, server, client, start):
        self.server, self.primary, self.edition = server, server, isinstance(server, SqlServer)
        self.ports, self.replicas = itertools.count(5433), contextlib.ExitStack()
        self.lead_to(server)
        place = "postgresql", server.dsn(port=PORT, **({"user": APP} if self.edition else {}))
        super().__init__(client, place, open_database(place, administrator=True), start)
        self.add_standby()

    def close(self):
        self.database.close()
        self.replicas.close()

    def lead_to(self, primary):
        address = self.server.folder / f".s.PGSQL.{PORT}"
        address.unlink(missing_ok=True)
        address.symlink_to(f".s.PGSQL.{primary.port}")

    def add_standby(self):
        port = next(self.ports)
        self.standby = Replica(self.server, f"standby{port}", port,
                               of=None if self.primary is self.server else self.primary)
        self.replicas.callback(self.standby.stop)
        self.standby.start()

    def reconnect(self):
        self.database.close()
        self.database = open_database(self.place, administrator=True)

    def set_failover_wait(self, ms):
        if self.edition:
            self.one(f"SELECT fence_config('failover_wait', {ms})")
        else:
            self.database.rows(f"ALTER DATABASE {self.address['dbname']}"
                               f" SET fence.failover_wait = {ms}")

    def expire_leases(self):
        if self.edition:
            self.database.rows("UPDATE fence_internal.lease SET renewed_at = 'yesterday'")
        else:
            self.update_past_guard("lease", "deadline_ms = 0")

    def move_term_ahead(self):
        """As if the clock had been a year ahead at the last promotion."""
        began_us = "(extract(epoch FROM now() + interval '1 year') * 1e6)::bigint"
        if self.edition:
            self.one(f"SELECT setval('fence_internal.term_began', {began_us})")
        else:
            self.update_past_guard("term", f"began_us = {began_us}")

    def update_past_guard(self, table, change):
        self.database.rows(f"""DO $$ BEGIN
            ALTER TABLE fence_internal.{table} DISABLE TRIGGER guard_rows;
            UPDATE fence_internal.{table} SET {change};
            ALTER TABLE fence_internal.{table} ENABLE ALWAYS TRIGGER guard_rows; END $$""")

    def stop_standby(self):
        """A failover then loses all later commits."""
        self.standby.catch_up()
        self.standby.stop("fast")

    def stop_primary(self, mode="immediate"):
        """In the mode fast, the standby first receives every commit."""
        if self.standby.process:
            self.standby.catch_up()
        self.primary.stop(mode)

    def promote(self):
        self.primary = self.standby if self.standby.process else self.standby.start()
        self.lead_to(self.primary)
        self.primary.promote()
        self.reconnect()

    def fail_over(self, mode="immediate"):
        self.stop_primary(mode)
        self.promote()
