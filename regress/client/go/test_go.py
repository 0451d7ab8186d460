"""The Go client: its own tests, its lint, and the examples of its guide."""
import itertools
import shutil
import subprocess

import pytest
import readme_leader
import sources
import transcript
import variant
from client.scenes.scene_stage import Stage, holds_for, stage_of_release
from commands import succeed
from databases import one
from go_programs import go, under_race_detector
from places import AND_SQL_EDITION
from pooler import Pooler
from program import LONGEST, wait_until

GUIDE = variant.TOP / "docs/guide/go.md"
MODULE = variant.TOP / "client/go"
NUMBERS = itertools.count()
# Some tests end a transaction with a statement, and some have it evicted.
WARNS = pytest.mark.expects_in_log("there is no transaction in progress|fence terminated process")


def test_gofmt_and_vet():
    go("vet", "fencedb", "./regress/client/go/...", "./bench/go_append", "./bench/trips/go",
       "./bench/recovery/go")
    assert succeed("gofmt", "-l", *sources.files(".go")) == ""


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


@WARNS
@pytest.mark.parametrize("engine, driver", [
    ("sqlite", "sqlite"), ("postgresql", "pgx"), ("postgresql", "pq"), ("sql", "pgx")])
def test_api(run_tests, driver):
    assert run_tests(under_race_detector("api", "test", "-c"), driver).count("--- PASS") >= 10


@pytest.mark.parametrize("engine", ["postgresql"])
def test_no_claim_after_a_release_in_a_transaction(run_tests):
    program = under_race_detector("api", "test", "-c")
    assert "--- PASS: TestNoClaim" in run_tests(program, "pgx", "-test.run=TestNoClaim")


@pytest.mark.parametrize("engine", ["postgresql", "sql"])
@pytest.mark.parametrize("installed", ["0.3.0", "0.4.0", "0.5.0"])
def test_a_program_for_a_release_on_its_server(run_tests, installed):
    program = under_race_detector("api", "test", "-c")
    test = f"TestWrittenFor{installed.replace('.', '')}"
    assert f"--- PASS: {test}" in run_tests(program, "pgx", f"-test.run={test}")


@pytest.mark.long  # it compiles that Go's standard library
@pytest.mark.parametrize("engine", ["postgresql"])
def test_a_newer_go_has_the_cause_in_the_context(run_tests, tmp_path):
    compiler = variant.built("go-newest/bin/go")
    if not compiler.exists():
        pytest.skip("needs a newer Go; scripts/deps ci installs one")
    go("test", "-c", "-vet=off", "-o", tmp_path / "api", "./regress/client/go/api",
       GO=str(compiler), CGO_ENABLED="0")

    assert "--- PASS: TestARefusal" in run_tests(tmp_path / "api", "pq", "-test.run=ARefusal")


@pytest.mark.parametrize("engine", ["postgresql"])
def test_an_upgrade_spares_a_run_and_serves_the_next(place_server, start):
    with stage_of_release("0.2.0", place_server, "go", start) as stage:
        actor = stage.actor(lease=60000)
        assert actor.ask("job j - 1000 0") == "setup"
        run = actor.send("job k 1 - 0 own[ insert:o ] pause own[ insert:o ]").paused()
        stage.database.rows("ALTER EXTENSION fence UPDATE")

        assert [actor.ask("job j - 1000 0"), run.go(), actor.ask("job k 1 - 0")] == [
            "ran", "ran", "skipped"]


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
        wait_until(lambda: "tries again" in actor.said())
        holds_for(0.5, lambda: not order.reply())
        pooler.start()

        assert (order.answer(), actor.said().count("tries again")) == ("ran", 1)


@pytest.fixture(name="build_leader")
def build_outside(tmp_path):
    """In a module of its own, with a copy of the client. Debian's drivers are no modules, so the
    program is built in two steps: without them as a module, and with them in GOPATH mode.
    Debian has no pgx 5, so pgx 4 takes its place."""
    def build(*replacements):
        go("version")
        source = readme_leader.save("leader.go", tmp_path, GUIDE)
        text = source.read_text().replace("/pgx/v5/", "/pgx/v4/")
        assert text.partition("func main() {\n")[2].partition("\n}\n")[0].count("\n") < 20
        shutil.copytree(MODULE, tmp_path / "fence/client/go")
        source.write_text(text.replace('_ "github.com/jackc/pgx/v4/stdlib"', ""))
        command, = (line for line in GUIDE.read_text().splitlines() if line.startswith("go mod"))
        subprocess.run(["sh", "-ec", f"go mod init app; {command.replace('/path/to', '.')};"
                        " GOPROXY=off go vet ."], cwd=tmp_path, check=True)
        for old, new in replacements:
            text = text.replace(old, new)
        source.write_text(text)
        go("build", "-o", tmp_path / "leader", source)
        return tmp_path / "leader"

    return build


@AND_SQL_EDITION
def test_the_leader_of_the_guide(build_leader, engine, place, database, start, request):
    if engine != "sqlite":
        server, leader = request.getfixturevalue("place_server"), build_leader()
        variables = {**server.variables(), "PGUSER": "app" if engine == "sql" else "postgres"}
        readme_leader.play(server, lambda: start(leader, environment=variables),
                           user="installer" if engine == "sql" else "postgres")
        return
    leader = build_leader(
        ('_ "github.com/jackc/pgx/v4/stdlib"', '"github.com/mattn/go-sqlite3"'),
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
def test_the_job_and_the_fleet_of_the_guide(build_leader, place, database, place_server, start):
    leader, job, fleet = (body for language, body in transcript.BLOCK.findall(GUIDE.read_text())
                          if language == "go")
    lead = leader[leader.index("\tcheck(session.Lead("):leader.index("}\n\nfunc check")]
    program = build_leader(
        (lead, f'due := time.Unix(86400, 0)\n{job}check(err)\nlog.Print("ran ", ran)\n{fleet}'),
        ('sql.Open("pgx", "")', f'sql.Open("pgx", "{Stage("go", place, database, None).url()}")'))
    for statement in ("CREATE TABLE report(due timestamptz)",
                      "SELECT fence_protect('report', 'cron', '[]', 'report')",
                      "CREATE TABLE job(state text, shard integer NOT NULL)",
                      "INSERT INTO job SELECT 'new', generate_series(0, 63)",
                      """SELECT fence_protect('job', 'workers', '["shard"]')"""):
        database.rows(statement)
    member = start(program, environment=place_server.variables())
    wait_until(lambda: one(database, "SELECT bool_and(state = 'done') FROM job"))
    member.process.terminate()

    assert member.process.wait(LONGEST) == 0 and "ran true" in member.said()
    assert one(database, "SELECT count(*) FROM report") == 1
    assert one(database, "SELECT count(*) FROM fence_leases WHERE key >= 'member'") == 0
