"""The Go client: its own tests, its lint, and the examples of its guide."""
import functools
import itertools

import pytest
import readme_leader
import sources
import transcript
import variant
from client.scenes.scene_stage import Stage, holds_for
from commands import succeed
from databases import one
from go_programs import application, compile_with, go_program
from places import AND_SQL_EDITION
from pooler import Pooler
from program import LONGEST, wait_until

GUIDE = variant.TOP / "docs/guide/go.md"
NUMBERS = itertools.count()
# Some tests end a transaction with a statement, and some have it evicted.
WARNS = pytest.mark.expects_in_log("there is no transaction in progress|fence terminated process")


@pytest.mark.lint
def test_gofmt_and_vet():
    compile_with("race", "vet", "fencedb", "./...")
    for program in (variant.TOP / "bench").rglob("main.go"):
        compile_with("race", "vet", program)
    assert succeed("gofmt", "-l", *sources.files(".go")) == ""


def api_tests(build):
    return go_program("api", build, tests=True)


@pytest.fixture(name="run_tests")
def run_go_tests(place, database, request):
    def run(program, driver, *flags):
        stage = Stage("go", place, database, None)
        variables = [f"GO_DRIVER={driver}", f"DATABASE_URL={stage.url()}",
                     f"RING_HASH={variant.TOP}/regress/conformance/vectors/ring_hash.json"]
        if not stage.sqlite:
            server, name = request.getfixturevalue("place_server"), f"go_empty{next(NUMBERS)}"
            server.sql(f"CREATE DATABASE {name} OWNER {stage.address['user']}")
            request.addfinalizer(lambda: server.sql(f"DROP DATABASE {name} WITH (FORCE)"))
            variables.append(f"EMPTY_DATABASE_URL={stage.url(dbname=name)}")
        return succeed("env", *variables, program, "-test.v", "-test.timeout=120s",
                       "-test.parallel=8", *flags)

    return run


@pytest.mark.long(but="race")
@WARNS
@pytest.mark.parametrize("build, engine, driver", [
    ("race", "sqlite", "sqlite"), ("race", "postgresql", "pgx"),
    ("pgx4", "postgresql", "pq"), ("pgx4", "sql", "pgx"),
    *(pytest.param(*case, marks=pytest.mark.long) for case in [
        ("race", "sql", "pgx"), ("race", "sql", "pq"), ("pgx4", "sqlite", "sqlite")])])
def test_api(run_tests, build, driver):
    assert run_tests(api_tests(build), driver).count("--- PASS") >= 10


@pytest.mark.long
@pytest.mark.parametrize("engine", ["postgresql"])
def test_attempts_to_connect_that_hang(run_tests, monkeypatch):
    monkeypatch.setenv("LONG", "1")
    said = run_tests(api_tests("pgx4"), "pq", "-test.run=OneAttempt|AttemptsThatHang")
    assert said.count("--- PASS") == 2


@pytest.mark.parametrize("engine", ["postgresql"])
def test_no_claim_after_a_release_in_a_transaction(run_tests):
    program = api_tests("pgx4")
    assert "--- PASS: TestNoClaim" in run_tests(program, "pgx", "-test.run=TestNoClaim")


@pytest.mark.parametrize("engine", ["postgresql"])
def test_a_poolers_refusal_is_final_and_its_outage_is_logged_once(place, database, place_server,
                                                                  start):
    stage = Stage("go", place, database, start)
    with Pooler(place_server) as pooler:
        address = {"host": pooler.folder, "port": pooler.port}
        assert stage.actor(late=True, user="nobody", **address).ask("lead k") == "other"
        actor = stage.actor(late=True, **address)
        pooler.stop()
        order = actor.send("once k 1 60000")
        wait_until(lambda: "cannot use the database" in actor.said())
        holds_for(0.5, lambda: not order.reply())
        pooler.start()

        assert (order.answer(), actor.said().count("will try again")) == ("ran", 1)


@pytest.mark.parametrize("engine", ["postgresql"])
def test_a_transaction_takes_two_round_trips_more_than_a_bare_one(place, database, start):
    def trips():
        """pgx pings a connection that was idle for a second, which depends on the machine."""
        return proxy("trips") - proxy("count -- ping")

    stage = Stage("go", place, database, start)
    port, proxy = stage.proxy()
    actor = stage.actor(lease=600000, port=port)
    assert actor.ask("acquire k 0") == "1"
    assert actor.ask("write k first") == "ok"  # pgx describes a new statement first.
    before = trips()

    assert (actor.ask("write k note"), trips() - before) == ("ok", 5)


@pytest.fixture(name="build_leader", scope="module")
def build_outside(tmp_path_factory):
    @functools.cache
    def build(*replacements):
        text = readme_leader.save("leader.go", tmp_path_factory.mktemp("guide"), GUIDE).read_text()
        assert text.partition("func main() {\n")[2].partition("\n}\n")[0].count("\n") < 20
        for old, new in replacements:
            assert old in text
            text = text.replace(old, new)
        return application(tmp_path_factory.mktemp("app"), text)

    return build


@pytest.mark.long(but="sql")
@AND_SQL_EDITION
def test_the_leader_of_the_guide(build_leader, engine, place, database, start, request):
    if engine != "sqlite":
        server, leader = request.getfixturevalue("place_server"), build_leader()
        variables = {**server.variables(), "PGUSER": "app" if engine == "sql" else "postgres"}
        readme_leader.play(server, lambda: start(leader, environment=variables),
                           user="installer" if engine == "sql" else "postgres")
        return
    leader = build_leader(
        ('_ "github.com/jackc/pgx/v5/stdlib"', '"github.com/mattn/go-sqlite3"'),
        ('db, err := sql.Open("pgx", "")',
         f'sql.Register("f", &sqlite3.SQLiteDriver{{Extensions: []string{{"{place[2]}"}}}})\n'
         f'db, err := sql.Open("f", "{place[1]}?_txlock=immediate")'))
    database.rows("CREATE TABLE tick(epoch bigint)")
    database.rows("SELECT fence_protect('tick', 'services', '[]', 'scheduler')")
    first = start(leader)
    wait_until(lambda: one(database, "SELECT max(epoch) FROM tick") == 1)
    start(leader)
    first.process.terminate()
    wait_until(lambda: one(database, "SELECT max(epoch) FROM tick") == 2, 5)


@pytest.mark.parametrize("engine", ["postgresql"])
def test_the_manuals_job_request_and_fleet(build_leader, place, database, place_server, start):
    text = GUIDE.read_text() + (variant.TOP / "docs/reference/go.md").read_text()
    blocks = [body for _, body in transcript.BLOCK.findall(text)]
    leader, job, pool, request, fleet = (next(one for one in blocks if words in one) for words in (
        "// leader.go", "session.Once(", "WithMaxConnections", "settle :=", "session.Join("))
    lead = leader[leader.index("\tcheck(session.Lead("):leader.index("}\n\nfunc check")]
    program = build_leader(
        (lead, f'{job}check(err)\nlog.Print("ran ", ran)\n'
               f'{{\n{pool}{request}check(settle(ctx, "7"))\nsession.Close()\n}}\n{fleet}'),
        ('sql.Open("pgx", "")', f'sql.Open("pgx", "{Stage("go", place, database, None).url()}")'))
    for statement in ("CREATE TABLE report(due timestamptz)",
                      "SELECT fence_protect('report', 'cron', '[]', 'report')",
                      "CREATE TABLE settled(id text NOT NULL)",
                      """SELECT fence_protect('settled', 'orders', '["id"]')""",
                      "CREATE TABLE job(state text, shard integer NOT NULL)",
                      "INSERT INTO job SELECT 'new', generate_series(0, 63)",
                      """SELECT fence_protect('job', 'workers', '["shard"]')"""):
        database.rows(statement)
    member = start(program, environment=place_server.variables())
    wait_until(lambda: one(database, "SELECT bool_and(state = 'done') FROM job"))
    member.process.terminate()

    assert member.process.wait(LONGEST) == 0 and "ran true" in member.said()
    assert one(database, "SELECT count(*) FROM report") == 1
    assert one(database, "SELECT id FROM settled") == "7"
    assert one(database, "SELECT count(*) FROM fence_leases WHERE key >= 'member'") == 0
