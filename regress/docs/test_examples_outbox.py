"""examples/recipes/outbox: late commits, and members that freeze, die or hang."""
import re
import shutil
import signal

import pytest
import variant
from commands import succeed
from docs.recipes import behind_router
from node_modules import link_modules
from pgserver import Server
from program import LONGEST, wait_until
from sql_edition import SqlServer

pytestmark = [pytest.mark.long, pytest.mark.expects_in_log("fence terminated process")]

RECIPE = variant.TOP / "examples/recipes/outbox"
ADD = "INSERT INTO outbox(account, cents) VALUES (%s, %s)"
# Loaded before the relay, this replaces the acknowledgement of its first event by an action.
AT_FIRST_EVENT = """const write = process.stdout.write;
process.stdout.write = (line, done) => {
  process.stdout.write = write;
  process.stdout.write(line, () => { %s });
};"""
FREEZE, HANG = "process.kill(process.pid, 'SIGSTOP'); done();", ""


@pytest.fixture(scope="module", name="compiled")
def compile_as_the_readme_does(tmp_path_factory):
    folder = tmp_path_factory.mktemp("outbox")
    link_modules(folder)
    for name in "relay.ts", "tsconfig.json":
        shutil.copy(RECIPE / name, folder)
    succeed(variant.built("node/node_modules/.bin/tsc"), "--project", folder)
    return folder / "build/relay.js"


@pytest.fixture(name="member")
def members(compiled, recipe_server, start, tmp_path):
    """Starts the relay, with other times than its own if they are given."""
    def member(times=None, action=None, **variables):
        program, hook = compiled, tmp_path / "hook.cjs"
        if times:
            text, count = re.subn(r"lease: '\w+', maxStall: '\w+'", times, compiled.read_text())
            assert count == 1
            (program := compiled.with_name(re.sub(r"\W", "", times) + ".js")).write_text(text)
        if action is not None:
            hook.write_text(AT_FIRST_EVENT % action)
        return start("node", *["--require", hook] * (action is not None), program,
                     environment={**recipe_server.variables(), "PGUSER": "relay", **variables})
    return member


def produce(server, *events):
    with server.connect(user="producer") as db:
        db.cursor().executemany(ADD, events)


def wait_for_balances(server, **expected):
    with server.connect() as db:
        wait_until(lambda: not db.execute("TABLE outbox").fetchone())
        assert dict(db.execute("SELECT account, cents FROM balance")) == expected


def published(member):
    return [int(cents) for cents in re.findall(r"^event \d+: \w+ (\d+)$", member.said(), re.M)]


def stop(member):
    member.process.send_signal(signal.SIGTERM)
    assert member.process.wait(LONGEST) == 0


def test_an_event_with_a_lower_id_that_commits_late_delays_none(recipe_server, member):
    with recipe_server.connect(user="producer", autocommit=False) as late:
        late.execute(ADD, ["ada", 2])
        produce(recipe_server, ("ada", 1))
        relay = member(action=FREEZE)
        relay.wait_until_stopped()
    relay.thaw()  # Its delete now sees the late event too.
    wait_for_balances(recipe_server, ada=3)
    stop(relay)
    assert list(dict.fromkeys(published(relay))) == [1, 2]


def test_a_frozen_member_cannot_apply_an_event_again(recipe_server, member):
    server = recipe_server
    produce(server, ("ada", 1))
    # It still trusts its lease when it resumes, so the database has to refuse it.
    frozen = member("lease: '10m', maxStall: '10m'", FREEZE)
    frozen.wait_until_stopped()
    produce(server, ("ada", 2))
    server.sql("SELECT fence.fence_depose(namespace, key) FROM fence.fence_leases")
    successor = member()
    wait_for_balances(server, ada=3)
    stop(successor)

    frozen.thaw()
    stop(frozen)  # which waits for the batch that it was frozen in
    assert 'lost key "1" of "relay": ZF003' in frozen.said()
    assert server.sql("SELECT cents FROM balance") == "3"
    assert (published(frozen), published(successor)[:2]) == ([1], [1, 2])


@pytest.mark.parametrize("recipe_server", [SqlServer, Server],
                         indirect=True)
def test_the_shards_of_a_killed_member_move(recipe_server, member):
    accounts = {f"a{number}": 1 for number in range(200)}
    produce(recipe_server, *accounts.items())
    killed = member("lease: '2s', maxStall: '1m'", FREEZE)
    killed.wait_until_stopped()
    successor = member()
    killed.kill()
    wait_for_balances(recipe_server, **accounts)
    assert len(set(re.findall(r"^event (\d+):", killed.said() + successor.said(), re.M))) == 200


def test_a_shard_whose_broker_hangs_is_taken_again(recipe_server, member):
    produce(recipe_server, ("ada", 1))
    relay = member("lease: '2s', maxStall: '2s'", HANG)
    wait_for_balances(recipe_server, ada=1)
    assert published(relay)[:2] == [1, 1]


def test_behind_a_router_an_event_is_published_and_applied_once(recipe_server, member):
    produce(recipe_server, ("ada", 100))
    with behind_router(recipe_server) as router:
        relay = member("lease: '1m', maxStall: '10m'", PGPORT=router.port)
        wait_for_balances(recipe_server, ada=100)
        produce(recipe_server, ("ada", 1))
        wait_for_balances(recipe_server, ada=101)
        stop(relay)
    assert published(relay) == [100, 1]


def test_an_event_that_a_standby_repeats_is_applied_once(recipe_server, compiled, start):
    (program := compiled.with_name("on_standby.js")).write_text(
        compiled.read_text().replace("FOR SHARE`", "`"))
    produce(recipe_server, ("ada", 100))
    with behind_router(recipe_server) as router:
        relay = start("node", program, environment={
            **recipe_server.variables(), "PGUSER": "relay", "PGPORT": router.port})
        wait_until(lambda: len(published(relay)) >= 3)
        stop(relay)
    wait_for_balances(recipe_server, ada=100)
