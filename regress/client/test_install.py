"""What `make install` gives a user, and that programs for the last release work with it."""
import re

import pytest
import release
import released_build
import variant
from commands import BUILD, succeed
from places import ON_POSTGRESQL
from program import wait_until

WORKER_SQL = variant.TOP / "examples/cpp/worker.sql"


def test_install_and_uninstall():
    succeed("regress/support/check-install", BUILD)


def compiled(source, folder):
    library, program = variant.built("client"), folder / "program"
    succeed("g++", "-std=c++23", "-Wall", "-Wextra", "-Werror", "-Iclient/include", source,
            f"-L{library}", f"-Wl,-rpath,{library}", "-lfence_client", "-pthread", "-o", program)
    return program


@pytest.fixture(name="program", scope="module")
def program_of_the_last_release(tmp_path_factory):
    return compiled("regress/client/programs/every_class.cc", tmp_path_factory.mktemp("program"))


def test_a_program_of_the_last_release_runs_unchanged(program, url):
    succeed(program, url)


@pytest.mark.long
@ON_POSTGRESQL
@pytest.mark.parametrize("installed", [release.LAST])
def test_the_new_worker_runs_on_the_last_releases_database(url, start, database):
    for statement in re.sub("--.*", "", WORKER_SQL.read_text()).split(";")[:-1]:
        database.rows(statement)
    database.rows("INSERT INTO request SELECT 'a', n, n FROM generate_series(1, 25) AS n")
    worker = start(variant.built("examples/worker"), url, "new")
    wait_until(lambda: database.rows("SELECT count(*), max(balance) FROM ledger") == [(25, 325)])
    assert set(worker.said().split()[::2]) == {"pay"}


@pytest.mark.long
@pytest.mark.parametrize("name, argument, done", [
    ("worker", "first", "order-8: ship"), ("counter", "50", "50"), ("leader", "a", "a leads")])
def test_so_do_its_examples(name, argument, done, url, start, tmp_path):
    program = compiled(released_build.tree("true") / f"examples/cpp/{name}.cc", tmp_path)
    succeed(program, url, "setup")
    start(program, url, argument).wait_until_it_says(done)


@pytest.mark.long
def test_its_guide_still_compiles(tmp_path):
    guide = (released_build.tree("true") / "docs/guide/cpp.md").read_text()
    hello, *parts = re.findall(r"```cpp\n(.*?)```", guide, re.S)
    (tmp_path / "guide.cc").write_text(f"""{hello}
        void charge(int64_t), post(std::string), stop_timers_of(std::vector<fence::Shard>);
        void shown(int64_t epoch, std::string url, fence::Cancellation stop,
                   std::chrono::system_clock::time_point scheduled) {{ {"".join(parts)} }}""")
    succeed("g++", "-std=c++23", "-fsyntax-only", "-Iclient/include", tmp_path / "guide.cc")


def without_value_names(flags):
    return {re.sub(r" [A-Z]+$", " VALUE", flag) for flag in flags}


def test_every_subcommand_and_flag_of_the_last_release_is_still_there():
    released = release.recorded(release.CLIENT, release.LAST)
    today = release.command_flags(variant.built("client/fence"))
    assert len(released) > 10
    for name, flags in released.items():
        assert flags and without_value_names(flags) <= without_value_names(today[name]), name
