"""Three processes read, think and write under one record lock, while they are killed and frozen, on
PostgreSQL with their server: no update is lost. Without the checks some are. (Scenario R72.)"""

import contextlib
import os
import signal
from collections import Counter

import pytest
import variant
from pghost import ServerError
from places import ON_POSTGRESQL, ON_SQLITE
from program import wait_until
from stress.lock_workloads import FILE_TABLES, SETTINGS, TABLES, FileHolder, Holder, violations
from workers import Crew, crash, freeze, kill

SECONDS = float(os.environ.get("STRESS_SECONDS", "20"))
SECTIONS = "SELECT count(*) FROM section"


def crew_on(place, folder, faults=None, grace_ms=100, **options):
    on_sqlite = place[0] == "sqlite"
    crew = Crew(place, folder, [FileHolder if on_sqlite else Holder] * 3, faults,
                **{"numbers_in": "rows", "thinking": 0.1, "lease_ms": 300, **options})
    crew.ask(*([*FILE_TABLES, f"SELECT fence_config('recall_grace', {grace_ms})"] if on_sqlite else [TABLES]))
    return crew


def kill_session(crew, _victim):
    """Upon which the server starts anew. It may be doing so already."""
    with contextlib.suppress(ServerError, ValueError, ProcessLookupError):
        pid = int(crew.place.server.sql("SELECT min(pid) FROM pg_stat_activity WHERE application_name ~ '^worker'"))
        os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not os.path.exists(f"/proc/{pid}"))  # the postmaster has noticed


@pytest.mark.long(but="rows")
@ON_POSTGRESQL
@pytest.mark.parametrize("numbers_in", ["row", "rows"])
def test_no_update_is_lost_whoever_freezes_or_dies(make_place, tmp_path, numbers_in):  # R69, R33, R42
    faults = {freeze: 0.3, kill: 1, kill_session: 2, crash: 3}
    with crew_on(make_place(conf=SETTINGS), tmp_path, faults, numbers_in=numbers_in) as crew:
        def has_met_all():
            """Work, takeovers, holders that had lost the lock, and every fault."""
            return (len(crew.notes("kept")) > 50 and len(crew.notes("granted")) > 10 and crew.codes()["ZF008"]
                    and len(crew.injected) == len(faults) and "reinitializing" in crew.place.server.log())

        crew.run(SECONDS / 2, has_met_all)
        assert violations(crew) == {}
        assert has_met_all()


@ON_SQLITE
def test_no_update_is_lost(place, tmp_path):
    with crew_on(place, tmp_path, {freeze: 0.5, kill: 0.7}) as crew:
        crew.run(SECONDS, lambda: crew.ask(SECTIONS)[0][0] > 30 and crew.injected["kill"] > 2)
        written = [value for value, in crew.ask("SELECT value FROM section ORDER BY rowid")]
        assert written == list(range(1, crew.ask("SELECT value FROM counter")[0][0] + 1))
        assert len(written) > 30
        assert (crew.notes("unexpected"), crew.damage()) == ([], [])


@pytest.mark.long("mutants")
def test_without_the_checks_an_update_is_lost(make_place, engine, tmp_path):
    """On PostgreSQL without the check at commit, nor the wait for those before, which hides most of it."""
    layers = variant.LOCK_CHECK if engine == "sqlite" else "commit_check,earlier_writers"
    with crew_on(make_place(layers, SETTINGS), tmp_path) as crew:
        crew.go()
        crew.stop_at(crew.members[0], "between read and write")
        before = crew.ask(SECTIONS)
        wait_until(lambda: crew.ask(SECTIONS) > before)
        crew.members[0].thaw()
        wait_until(lambda: crew.ask("SELECT count(*) > count(DISTINCT value) FROM section")[0][0])
        crew.stop()
        assert engine == "sqlite" or "updates" in violations(crew)


@ON_SQLITE
def test_a_hot_key_is_shared_fairly(place, tmp_path):
    with crew_on(place, tmp_path, grace_ms=60000, thinking=0) as crew:
        def turns():
            """Whose they were, from the moment at which all three were there."""
            found = [one for one, in crew.ask("SELECT holder FROM section ORDER BY rowid")]
            return found[max(found.index(one) for one in set(found)):] if len(set(found)) == 3 else []

        crew.run(0, lambda: len(turns()) >= 300)
        served = Counter(turns())
    assert served.total() >= 300 and min(served.values()) > 0.2 * served.total(), served
