"""The throw-away server itself: what the other tests rely on."""
import shutil
from pathlib import Path

import pytest
import variant
from commands import run, succeed
from pgserver import Server, find_pg_config
from pgtree import is_public


def test_extension_is_created(server):
    assert server.sql("SELECT count(*) FROM pg_extension WHERE extname = 'fence'") == "1"


@pytest.mark.needs_server("pg18")
def test_each_server_loads_the_build_that_it_was_given(server, tmp_path):
    """Not one that is installed, or that another test's server has: the mutants rely on it."""
    other = tmp_path / "pg"
    other.mkdir()
    for file in variant.built("pg").glob("fence*"):
        shutil.copy(file, other)
    with open(other / "fence.so", "ab") as library:
        library.write(b"another build")
    version = server.sql("SELECT fence.fence_version()")
    with open(other / f"fence--{version}.sql", "a", encoding="utf-8") as script:
        script.write("COMMENT ON SCHEMA fence IS 'another build';")

    with Server(build=tmp_path) as second:
        for one in server, second:
            with one.connect(autocommit=False) as db:
                db.execute("SELECT fence.fence_version()")
                [(maps,)] = db.execute("SELECT pg_read_file('/proc/self/maps')")
            [loaded] = {line.split()[-1] for line in maps.splitlines() if "/fence.so" in line}
            assert Path(loaded).read_bytes() == (one.build / "pg/fence.so").read_bytes()
            comment = one.sql("SELECT obj_description('fence'::regnamespace)")
            assert (comment == "another build") == (one is second)


@pytest.mark.needs_server("pg18")
def test_a_server_needs_no_access_to_its_installation(monkeypatch, tmp_path):
    """Root's server runs as another user, who cannot enter root's home folder."""
    tmp_path.chmod(0o700)
    (tmp_path / "inside").mkdir()
    assert not is_public(tmp_path / "inside") and is_public(Path("/usr/bin"))

    monkeypatch.setattr("pgtree.is_public", lambda _: False)
    with Server() as server, server.connect(autocommit=False) as db:
        db.execute("CREATE EXTENSION dblink; SELECT fence.fence_version()")
        [(maps,)] = db.execute("SELECT pg_read_file('/proc/self/maps')")
        outside = f" {server.real['pkglibdir']}/" in maps
        assert outside == (not server.identity)


def test_objects_are_not_reused_for_another_server(tmp_path):
    def compiled(*more):
        plan = succeed("make", "-n", f"BUILD={variant.built('')}", "CORE_OBJ=", "pg", *more)
        return sum(line.endswith(".cc") for line in plan.splitlines())

    other = tmp_path / "pg_config"
    other.write_text(f'#!/bin/sh\n{find_pg_config()} "$@" | sed "s|/server$|/server/.|"\n')
    other.chmod(0o755)
    assert compiled() == 0
    assert compiled(f"PG_CONFIG={other}") == len(list(variant.TOP.glob("pg_ext/**/*.cc")))


def test_an_untested_major_is_refused_unless_it_is_asked_for(tmp_path):
    (tmp_path / "postgres.h").write_text('#include_next "postgres.h"\n#undef PG_VERSION_NUM\n'
                                         "#define PG_VERSION_NUM 990000\n")
    headers = succeed(find_pg_config(), "--includedir-server").strip()
    command = ["g++", "-E", "-o", "/dev/null", "-I", tmp_path, "-I", headers,
               "-idirafter", "pg_ext/base", "-x", "c++", "pg_ext/base/server.h"]
    status, printed = run(*command)
    assert status != 0 and "-DFENCE_UNTESTED_MAJOR" in printed
    succeed(*command, "-DFENCE_UNTESTED_MAJOR")


def test_clients_reach_nothing_else(server):
    assert server.sql("SHOW listen_addresses") == ""
    assert server.folder.stat().st_mode & 0o077 == 0


def test_data_outlive_kill9():
    with Server(conf={"fsync": "on"}) as server:
        server.sql("CREATE TABLE kept AS SELECT 1 AS a")
        server.kill9()
        assert server.pid() is None
        server.start()
        assert server.sql("TABLE kept") == "1"


def test_settings_reach_new_sessions():
    with Server(extension=False) as server:
        server.conf(work_mem="7MB", fence__evict_after="50")
        assert server.sql("SHOW work_mem") == "7MB"
        assert server.sql("SHOW fence.evict_after") == "50"
        server.conf(work_mem=None)
        assert server.sql("SHOW work_mem") == "4MB"
        server.restart()
        assert "database system is shut down" in server.log()
