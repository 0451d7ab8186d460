"""The client library from outside: before a compiler, behind a pooler, through a failover."""
import re
import subprocess

import pytest
import variant
from pgserver import Server
from pooler import PORT, Pooler
from sql_edition import APP, SqlServer


def errors_of(source, *flags):
    """The numbers of the lines that do not compile."""
    done = subprocess.run(["g++", "-std=c++23", "-fsyntax-only", f"-I{variant.TOP}/client/include", *flags, "-xc++", "-"],
                          input=source, text=True, capture_output=True, check=False)
    print(done.stderr)
    lines = {int(line) for line in re.findall(r"^<stdin>:(\d+):\d+: error", done.stderr, re.M)}
    assert bool(lines) == bool(done.returncode)
    return lines


@pytest.mark.long(but="0")
@pytest.mark.parametrize("shortcut", range(6))
def test_code_that_skips_the_commit_does_not_compile(shortcut):
    source = (variant.TOP / "regress/client/programs/forbidden.cc").read_text()
    expected = {number + 1 for number, line in enumerate(source.splitlines(), 1) if line.endswith(f"== {shortcut}")}
    assert errors_of(source, f"-DSHORTCUT={shortcut}") == expected


def test_what_its_page_shows_compiles():
    shown = re.findall(r"```cpp\n(?!//)(.*?)```", (variant.TOP / "docs/guide/cpp.md").read_text(), re.S)
    assert shown and not errors_of(
        "#include <fence/client.h>\nvoid charge(int64_t), post(std::string);\n"
        "std::chrono::system_clock::time_point scheduled;\nfence::Cancellation stop;\nstd::string url;\n"
        f"void shown(int64_t epoch) {{ {''.join(shown)} }}")


@pytest.mark.long
def test_behind_a_pooler():  # pains 50, 51
    tests = ["Logs.*", "Batches.*", "Groups.*", "RecordLocks.Holders*", "RecordLocks.Recalled*", "Executors.Revoked*"]
    with Server(conf={"shared_preload_libraries": "pg_stat_statements"}) as server, Pooler(server, 4) as pooler:
        said = subprocess.run(
            [variant.built("regress/client"), "--gtest_filter=" + ":".join(f"{test}/postgresql" for test in tests)],
            env={**server.environment(), "PGHOST": str(pooler.folder), "PGPORT": PORT},
            text=True, capture_output=True, timeout=300, check=False)
        assert said.returncode == 0 and said.stdout.count(" OK ]") > 15, said.stdout
        assert server.sql("SELECT count(*) FROM pg_stat_statements WHERE query ~ '^LISTEN'", "postgres") == "0"


@pytest.mark.expects_in_log("fence terminated process")
def test_on_the_sql_edition_behind_a_pooler():
    tests = ["Logs.Entries*", "Logs.Values", "Logs.RefusedAppend*", "Logs.RefusedTransaction*", "Logs.OneRefusal*",
             "Logs.EachStep*", "Logs.RefusedFinish*", "Owners.Writes*", "Owners.RefusedWrite*", "Network.Evicted*",
             "Jobs.TickIsDone*", "Jobs.Overtaken*", "Batches.AllOrNothing*", "Batches.BatchJoins*", "Groups.Stale*"]
    with SqlServer(conf={"shared_preload_libraries": "pg_stat_statements"}) as server, Pooler(server, 4) as pooler:
        said = subprocess.run(
            [variant.built("regress/client"), "--gtest_filter=" + ":".join(f"{test}/postgresql" for test in tests)],
            env={**server.environment(), "PGHOST": str(pooler.folder), "PGPORT": PORT, "PGUSER": APP,
                 "FENCE_SQL_EDITION": str(server.script)},
            cwd=variant.TOP, text=True, capture_output=True, timeout=300, check=False)
        assert said.returncode == 0 and said.stdout.count(" OK ]") == len(tests), said.stdout
