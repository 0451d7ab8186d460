"""The web server and the SQLite session of the Node guide, and the listener of its reference."""
import os
import re
import signal
import socket
from pathlib import Path

import pytest
import readme_leader
import variant
from commands import run
from databases import one
from node_modules import link_modules, node_path
from program import LONGEST, wait_until
from psycopg.conninfo import conninfo_to_dict

GUIDE = variant.TOP / "docs/guide/node.md"
REFERENCE = variant.TOP / "docs/reference/node.md"
pytestmark = pytest.mark.parametrize("engine", ["postgresql"])


@pytest.fixture(name="variables")
def variables_of_place(place, server):
    return {**server.variables(), "PGDATABASE": conninfo_to_dict(place[1])["dbname"]}


def test_the_web_server_hands_over_and_exits_after_sigterm(database, variables, start, tmp_path):
    program = readme_leader.save("leader.mjs", tmp_path, GUIDE)
    link_modules(tmp_path)
    first = start("node", program, environment={**variables, "PORT": str(tmp_path / "a")})
    first.wait_until_it_says("leading 1n")
    second = start("node", program, environment={**variables, "PORT": str(tmp_path / "b")})
    wait_until(lambda: one(database, "SELECT count(*) FROM fence_candidates") == 2)
    expiry = one(database,
                 "SELECT (now() + remaining_ms * interval '1 ms')::text FROM fence_leases")
    with socket.socket(socket.AF_UNIX) as browser:
        browser.settimeout(LONGEST)
        browser.connect(str(tmp_path / "a"))
        browser.sendall(b"GET / HTTP/1.0\r\n\r\n")
        assert browser.makefile().read().endswith("ok")

    first.process.send_signal(signal.SIGTERM)
    second.wait_until_it_says("leading 2n")

    assert one(database, f"SELECT now() < '{expiry}'"), "it waited for the lease to expire"
    assert (first.process.wait(LONGEST), first.said()) == (0, "leading 1n\n")


def test_kysely_survives_an_eviction_only_with_the_listener(variables):
    def evicted(listener):
        return run("timeout", "60", "node", "--no-warnings", Path(__file__).parent / "evicted.js",
                   listener, env={**os.environ, **variables, "NODE_PATH": node_path()})

    listener, = re.findall(r"`(pool\.on\(.*?)`", REFERENCE.read_text())

    assert evicted(listener) == (0, "Refused ZF001\n")
    assert "Unhandled 'error' event" in evicted("")[1]


def test_keys_work_without_postgresql_only_if_the_url_says_so(variables, tmp_path):
    def with_url(**url):
        return run("timeout", "60", "node", "--no-warnings", tmp_path / "main.mjs",
                   env={**os.environ, **variables, "TMPDIR": str(tmp_path), **url})

    readme_leader.save("keys.mjs", tmp_path, GUIDE)
    link_modules(tmp_path)
    (tmp_path / "main.mjs").write_text("""
        import { keys } from './keys.mjs';
        const job = () => keys.once('shop', 'report', 1, () =>
          keys.acquire('shop', 'report', { wait: 0 }).catch(({ name }) => name));
        await job().then(async (first) => console.log(first, await job()),
          ({ name }) => console.log(name));
        await keys.close();""")
    absent = {"PGHOST": str(tmp_path)}

    for _ in range(2):
        assert with_url(DATABASE_URL="file:dev.db", **absent) == (0, "Contended undefined\n")
    assert with_url(DATABASE_URL="", **absent) == (0, "ConnectionLost\n")
    assert with_url(DATABASE_URL="postgresql:///") == (0, "Contended undefined\n")
    assert with_url(DATABASE_URL="postgresql:///") == (0, "undefined undefined\n")
