"""The search for races between two calls, and the proof that it finds them."""
import contextlib
import itertools
import os

import pytest
import variant
from stress.races import backend
from stress.races.calls import CALLS, STATES
from stress.races.search import Race, Search

# "block" is the extension with each call between BEGIN and COMMIT, where it takes other locks. The
# SQL edition runs the same code there as in autocommit.
TARGETS = ["extension", "block", "sql"]
LONG = pytest.mark.long("races")


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    return backend.compile_library(tmp_path_factory.mktemp("races"))


@pytest.fixture
def start(library):
    def start_search(target, state, build=variant.built("")):
        server = opened.enter_context(backend.pausing_server(library, target == "sql", build))
        return opened.enter_context(contextlib.closing(Search(server, target, state)))

    with contextlib.ExitStack() as opened:
        yield start_search


@pytest.mark.parametrize("target", ["block", "sql"])
def test_one_pair(start, target):
    """Both editions had a race here. Only calls that really overlap have the harmless outcome."""
    search = start(target, "leased")
    search.run("release", "depose")
    assert search.counts["a release is refused"]


@pytest.mark.parametrize("target", ["block", "sql"])
def test_a_try_compares_again_under_the_keys_lock(start, target):
    """Only a pause inside the try lets a holder come and go after its first look."""
    start(target, "released").run("try_lock", "lock", only_schedule=1)


@pytest.mark.parametrize("target", ["block", "sql"])
def test_a_write_needs_a_true_release_although_its_caller_wins_the_key_meanwhile(start, target):
    start(target, "new").run("write_release", "campaign_again", only_schedule=1)


@LONG
@pytest.mark.parametrize("state", STATES)
@pytest.mark.parametrize("target", TARGETS)
def test_every_pair(start, target, state):
    """FENCE_RACE=lock,acquire selects the pairs that include one of those calls."""
    search = start(target, state)
    only = os.environ.get("FENCE_RACE", "").split()
    wanted = set(only[0].split(",") if only else CALLS)
    pairs = [pair for pair in itertools.product(CALLS, repeat=2) if wanted & set(pair)]
    races = []
    for pair in [only[:2]] if only[1:] else pairs:
        try:
            search.run(*pair, *map(int, only[2:]))
        except Race as race:
            races.append(str(race))
    print(dict(search.counts))
    if races:
        pytest.fail("\n\n".join(races), pytrace=False)
    assert search.counts["schedules"]


@LONG
@pytest.mark.expects_in_log("tuple concurrently updated", "STATEMENT:  SELECT ")
@pytest.mark.parametrize("target, layer, state, a, b", [
    ("extension", "awaits_renewer", "claimed", "renew_many", "acquire"),
    ("extension", "renewal_locks", "expired", "acquire", "renew_many"),
    ("extension", "job_rechecks", "expired", "once", "finish"),
    ("extension", "sweep_rechecks", "expired", "sweep", "renew"),
    ("extension", "try_snapshot", "released", "try_lock", "lock"),
    ("extension", "try_snapshot", "released", "try_acquire", "lock"),
    ("block", "commit_check", "claimed", "append", "claim"),
    ("sql", "awaits_renewer", "expired", "renew_many", "acquire"),
    ("sql", "renewal_locks", "expired", "acquire", "renew_many"),
    ("sql", "job_rechecks", "expired", "once", "finish"),
    ("sql", "sweep_rechecks", "expired", "sweep", "renew"),
    ("sql", "idle_rechecks", "released", "acquire", "campaign"),
    ("sql", "try_rechecks", "released", "try_lock", "lock"),
    ("sql", "acquire_rechecks", "released", "try_acquire", "lock"),
    ("sql", "commit_lock", "claimed", "append", "claim")])
def test_it_finds_a_race_without_a_layer(start, target, layer, state, a, b):
    build = variant.sql_build(layer) if target == "sql" else variant.without(layer, "pg")
    with pytest.raises(Race):
        start(target, state, build).run(a, b)


@LONG
@pytest.mark.parametrize("target, name, value, kind", [
    ("extension", "WRAPPED", ["table_close"], "lock"),
    ("extension", "WRAPPED", ["LockAcquire"], "table"),
    ("sql", "WRAP_BUILTINS", "", "lock")])
def test_it_fails_without_its_pause_points(start, monkeypatch, target, name, value, kind):
    monkeypatch.setattr(backend, name, value)
    with pytest.raises(AssertionError, match=f"no pause point .*{kind}"):
        start(target, "leased").run("depose", "release")
