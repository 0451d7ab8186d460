"""pg_cron's background workers run all statements of a job in one implicit transaction."""
from pgserver import Server
from scene import Scene, wait_until

CONF = {"shared_preload_libraries": "pg_cron", "cron.database_name": "fence",
        "cron.use_background_workers": "on"}


def test_a_job_that_appends_and_goes_on_does_not_block_a_successor():
    with Server(conf=CONF) as server:
        scene = Scene(server)
        scene.claim(1)
        job = f"{scene.append_sql(1, 1)}; SELECT pg_sleep(600)"
        server.sql(f"CREATE EXTENSION pg_cron; SELECT cron.schedule('@reboot', $${job}$$)")
        server.restart()  # any other schedule would take up to a minute
        successor = scene.connect(options="-c lock_timeout=2s")
        wait_until(lambda: server.sql("SELECT 1 FROM pg_stat_activity"
                                      " WHERE wait_event = 'PgSleep'"))
        assert scene.claim(2, by=successor) is None
        scene.close()
