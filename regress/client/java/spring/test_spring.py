"""Real Spring Boot applications. One JVM for each Boot runs all that is marked @Case or @Fails in
shop/, and each is reported as a test."""
import contextlib
import json
import re
from pathlib import Path

import pytest
from client import comparison
from client.java.mutant import mutated
from commands import succeed
from java_programs import CLIENT, QUICK_START, class_path, java_command
from pghost import free_port
from pgserver import TOP, Server
from sql_edition import INSTALLER, SqlServer

pytestmark = pytest.mark.expects_in_log("fence terminated process")

SHOP = Path(__file__).parent / "shop"
CASES = [name for file in sorted(SHOP.glob("*Cases.java"))
         for name in re.findall(r"@(?:Case\s+void|Fails.*\s+static class) (\w+)", file.read_text())]
# What Boot's starters for JDBC and Flyway bring.
BARE = re.compile(r"""(spring-(aop|beans|context|core|expression|jcl|jdbc|tx)
    | spring-boot(-autoconfigure|-flyway|-jdbc|-persistence|-sql|-transaction)?
    | HikariCP | postgresql | commons-logging | slf4j-api | micrometer-(commons|observation)
    | jspecify | (flyway|jackson|jakarta.annotation)-.*)-\d""", re.VERBOSE)


# rule: (class, what stands there, what is put in its place, the case that must then fail)
RULES = {
    "own transaction": ("FencedMethod", "if (isJob())", "if (false)", "AListenersWriteFails"),
    "caller's transaction": ("OwnTransaction", "!run.ofCaller.contains(one)", "true", "OnlyANew"),
    "rolled back": ("Job", "carrier == null", "false", "RollbackOnly"),
    "read-only": ("Job", "if (!withMark) { mark(); }", "if (!withMark) { return; }", "LostAtOnce"),
    "role": ("HookedTransaction", "role.addAround(trip, addMark)", "addMark.run()", "SetARole"),
    "unflushed": ("FencedMethod", "CallersTransaction.enlist();", "", "UnflushedChanges"),
    "stale": ("StaleEntities", "Fence.refusedWork(e);", "", "JobThatCatchesStale"),
    "refreshed": ("Job", "refusedWork = null;", "", "JobThatCatchesStale"),
    "progress": ("HookedTransaction", "control.kind() != Kind.FETCH", "false", "lockAtMostFor"),
    "time zone": ("TickExpression", "LocalDate.now(ZoneId.of(zone))", "LocalDate.now()", "todayIs"),
    "held by the caller": ("Skips", "busy.isHeldByCaller() ||", "", "CallerHoldsTheKey"),
    "conflict": ("LoadedEntity", "else if (!isRounded)", "else if (false)", "BothHaveChanged"),
    "version": ("LoadedEntity", "if (isVersion(i))", "if (false)", "KeepsItsOwnCheck"),
    "rounding": ("LoadedEntity", "copies.rounding.isStoredAs(columnsOf(i), before, now)", "false",
                 "SavedNewEntities"),
    "exact column": ("Rounding", "result.getPrecision(i) == 0", "false", "NotTakenForRounding"),
    "own soft delete": ("LoadedEntity", "AsLoaded.isWritten(entry)", "true", "OwnSoftDelete"),
    "pending work": ("Copies", "setReadOnly(connection.isReadOnly())", "isReadOnly()",
                     "WithoutAutocommitTheRead"),
    "cache": ("Copies", "session.setCacheMode(CacheMode.IGNORE);", "", "SecondLevelCache"),
    "filters": ("Copies", "enable(caller.getEnabledFilter(name))", "{}", "KeepsItsFilter"),
    "derived values": ("CallersSession", "derived.forEach(Runnable::run);", "",
                       "AnUnchangedParent"),
    "other parents": ("DerivedValues", "LoadedEntity::hasChanged", "one -> true",
                      "OnlyAfterItsOwnRows"),
    "branches meet": ("CallsOnThis", "frame.beans.and(", "frame.beans.or(", "ItsOwnProxy"),
}


def command(main, boot, options, keep=lambda jar: True):
    """Both Boots run the same classes, which are compiled against the older."""
    *_, path, _ = java_command(main, SHOP, libraries="boot3")
    folders = [one for one in path.split(":") if Path(one).is_dir()]
    jars = [jar for jar in class_path(boot).split(":") if keep(Path(jar).name)]
    return ["java", *QUICK_START, *options, "-cp", ":".join(folders + jars), main]


@contextlib.contextmanager
def database(edition):
    """Yields the JVM's options. The application installs the SQL edition itself."""
    with contextlib.ExitStack() as stack:
        if edition == "sql":
            server = stack.enter_context(SqlServer(tcp_port=free_port()))
            name = stack.enter_context(server.database(install=False))
        else:
            server, name = stack.enter_context(Server(tcp_port=free_port())), "fence"
            server.sql(f"""CREATE ROLE {INSTALLER} LOGIN;
                           SELECT fence.fence_grant_writer('{INSTALLER}');
                           ALTER DATABASE fence SET fence.evict_after = 100;
                           GRANT CREATE ON SCHEMA public TO {INSTALLER}""")
        server.sql(f"""ALTER ROLE {INSTALLER} PASSWORD 'secret';
                       CREATE ROLE admin SUPERUSER LOGIN PASSWORD 'secret'""")
        url = f"jdbc:postgresql://127.0.0.1:{server.port}/{name}"
        yield [f"-Dedition={edition}", f"-Dadmin={url}?user=admin&password=secret",
               f"-Dspring.datasource.url={url}",
               f"-Dspring.datasource.username={INSTALLER}", "-Dspring.datasource.password=secret"]


@pytest.fixture(scope="module", ids="-".join, params=[
    pytest.param(("boot3", "extension"), marks=pytest.mark.long), ("boot4", "sql")])
def outcomes(request, tmp_path_factory):
    """A folder with a file for each case."""
    (boot, edition), folder = request.param, tmp_path_factory.mktemp("spring")
    with database(edition) as options:
        options += [f"-Dspring.threads.virtual.enabled={boot == 'boot4'}",
                    f"-Ddurations={TOP}/regress/conformance/vectors/durations.json"]
        options += [f"-D{table}.{row}={cell}" for table in ("busy", "nested")
                    for row, cell in comparison.calls(table, "Java").items()]
        succeed("env", "FENCE_URL=unused", *command("shop.Cases", boot, options), folder)
    assert sorted(file.name for file in folder.iterdir()) == sorted(CASES)
    return folder


@pytest.mark.parametrize("case", CASES)
def test_case(outcomes, case):
    outcome = (outcomes / case).read_text()
    if outcome != "passed":
        pytest.fail(outcome, pytrace=False)


@pytest.mark.long("mutants")
@pytest.mark.parametrize("rule", RULES)
def test_a_removed_rule_is_noticed(rule, tmp_path):
    *change, part = RULES[rule]
    [case] = [one for one in CASES if part.lower() in one.lower()]
    with database("sql") as options:
        *java, path, main = command("shop.Cases", "boot4", [*options, f"-Donly={case}"])
        succeed(*java, f"{mutated(*change, tmp_path)}:{path}", main, tmp_path)
    assert (tmp_path / case).read_text() != "passed"


@pytest.mark.long(but="boot3")
@pytest.mark.parametrize("boot", ["boot3", "boot4"])
def test_one_annotation_is_enough_without_aspectj_jpa_or_shedlock(boot):
    with database("sql") as options:
        output = succeed(*command("shop.Bare", boot, options, BARE.match))
    assert "refused with ZF003, and stored [before]" in output


@pytest.mark.long
def test_memory_stays_flat_beside_a_library_that_wraps_the_driver():
    def keep(jar):
        return BARE.match(jar) or jar.startswith("datasource-proxy")
    with database("sql") as options:
        options += ["-XX:MarkSweepDeadRatio=0",  # A full collection then leaves no dead objects.
                    "-Dspring.flyway.url=${spring.datasource.url}"]  # The library hides the URL.
        output = succeed(*command("shop.Memory", "boot4", options, keep))
    print(output)
    for name in "unowned", "owned":
        early, late = (map(int, line.split())
                       for line in re.findall(rf"measured {name} \d+ (.*)", output))
        heap, classes, queries = (after - before for before, after in zip(early, late))
        assert queries >= 4 * 8000  # Both wrappers have seen both statements of each request.
        assert heap < 16 * 9000 and classes < 90  # No object is smaller than 16 bytes.


def test_the_metadata_has_every_property_with_its_default():
    main = CLIENT / "spring-boot/src/main"
    source = (main / "java/fencedb/spring/FenceProperties.java").read_text()
    bound = {"fence." + re.sub("([A-Z])", r"-\1", name).lower(): default
             for default, name in re.findall(r'(?:\("(\w*)"\) )?(?:String|Integer) (\w+)', source)}
    file = main / "resources/META-INF/spring-configuration-metadata.json"
    described = json.loads(file.read_text())["properties"]
    assert {one["name"]: str(one.get("defaultValue", "")) for one in described} == bound
