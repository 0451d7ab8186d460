"""pg_cron's background workers run all statements of a job in one implicit transaction."""
import pytest
import release
from pgserver import Server
from scene import Scene, wait_until
from synchronous import CANCELLED_WAIT, Pair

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


@pytest.mark.expects_in_log(CANCELLED_WAIT)
# 0.1.0 has no policy quorum.
@pytest.mark.parametrize("version", release.marked(release.VERSIONS[1:]))
def test_a_cancelled_wait_for_the_standby_ends_only_the_job(version):
    """On the catalog of a release. matrix/test_backends.py has the current one, and every call."""
    with Pair(conf={**CONF, "synchronous_commit": "local"}) as pair:
        server = pair.primary
        # The launcher tries each second until the database exists, and then runs @reboot's jobs.
        wait_until(lambda: server.sql("SELECT 1 FROM pg_stat_activity WHERE datname = 'fence'"
                                      " AND backend_type ~ 'pg_cron' AND wait_event = 'Extension'"))
        server.sql(f"""DROP EXTENSION fence; CREATE EXTENSION fence VERSION '{version}';
                       CREATE EXTENSION pg_cron;
                       SELECT cron.schedule('@reboot', $$SELECT fence.fence_acquire('n', 'k')$$)""")
        pair.set_policy("quorum")
        pair.cut()
        pair.restart()
        pair.end_wait()
        outcome = "SELECT return_message FROM cron.job_run_details WHERE status = 'failed'"
        assert "no synchronous standby has confirmed" in wait_until(lambda: server.sql(outcome))
        assert "COMMAND completed" not in server.log()  # pg_cron would have recorded a success
        assert pair.ask("SELECT true")  # a crash ends every session
