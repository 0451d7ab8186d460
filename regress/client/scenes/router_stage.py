"""A stage whose actors reach the database through pgpool-II, beside a standby that lags."""
import contextlib

from client.scenes.scene_stage import stage_on
from templates import new_database


@contextlib.contextmanager
def stage_behind(router, client, start):
    """`stage.database` is the primary. Fails if the standby has run a query by the end."""
    server = router.server
    with new_database(server) as name, stage_on(server, client, start, name) as stage:
        stage.address["port"] = router.port
        stage.database.rows("CREATE TABLE lag(seen int)")
        router.lag()
        stage.database.rows("INSERT INTO lag VALUES (1)")
        with server.connect(**stage.address) as db:
            # With a parameter, psycopg uses the extended protocol.
            for query, values in ("SELECT * FROM lag", None), ("SELECT %s FROM lag", [1]):
                assert db.execute(query, values).fetchall() == []
        assert len(router.reads_of_standby(name)) == 2
        yield stage
        assert not (reads := router.reads_of_standby(name)), reads
        for actor in stage.actors:
            actor.program.kill()
