"""`make pg-start`, with and without a TCP port."""
import socket

import psycopg
import pytest
import variant
from commands import run, succeed
from pghost import LOOPBACK, free_port
from pgserver import find_pg_config


@pytest.fixture(name="make")
def make_in_another_build(tmp_path):
    """The command `make`, kept away from a server that the developer has started."""
    (tmp_path / "pg").mkdir()
    for file in variant.built("pg").glob("fence*"):
        (tmp_path / "pg" / file.name).symlink_to(file)
    command = ["make", "-s", "--old-file=pg-built", f"BUILD={tmp_path}"]
    yield command
    succeed(*command, "pg-stop")


def after_pg_env(make, command):
    return succeed("sh", "-c", f'eval "$("$@" pg-env)" && {command}', "sh", *make).strip()


def test_a_port_is_on_loopback_and_needs_the_password(make):
    port = free_port()
    assert f"{LOOPBACK}:{port}" in succeed(*make, "pg-start", f"PORT={port}")

    query = "SELECT inet_server_port(), current_setting('listen_addresses'), fence.fence_version()"
    assert after_pg_env(make, f'psql -XAtc "{query}"').startswith(f"{port}|{LOOPBACK}|")
    url = after_pg_env(make, 'echo "$JDBC_URL"')
    psycopg.connect(url.removeprefix("jdbc:")).close()
    for password, error in ("", "no password supplied"), ("wrong", "authentication failed"):
        with pytest.raises(psycopg.OperationalError, match=error):
            psycopg.connect(host=LOOPBACK, port=port, user="postgres", password=password)

    for again in [], [f"PORT={port}"]:
        assert f"{LOOPBACK}:{port}" in succeed(*make, "pg-start", *again)
    status, said = run(*make, "pg-start", f"PORT={port - 1}")
    assert status != 0 and "run `make pg-stop` first" in said


def test_a_port_in_the_environment_opens_nothing(make):
    succeed("env", f"PORT={free_port()}", *make, "pg-start")

    assert after_pg_env(make, "psql -XAtc 'SHOW listen_addresses'") == ""
    assert "the server is running" in after_pg_env(make, '"$@" pg-start')
    status, said = run(*make, "pg-start", "PORT=5432")
    assert status != 0 and "not on port 5432" in said


def test_a_busy_port_is_an_error(make):
    with socket.create_server((LOOPBACK, 0)) as other:
        port = other.getsockname()[1]
        status, said = run(*make, "pg-start", f"PORT={port}")

    assert status != 0 and f"could not listen on {LOOPBACK}:{port}: Address already in use" in said
    assert "no server is running" in run(*make, "pg-env")[1]


@pytest.mark.parametrize("port", ["0", "1023", "65536", "-1", "55 44"])
def test_a_bad_port_is_an_error(make, port):
    status, said = run(*make, "pg-start", f"PORT={port}")

    assert status != 0 and f"must be a number from 1024 to 65535, not '{port}'" in said


@pytest.mark.needs_server("pg18")
def test_a_running_server_keeps_the_pg_config_that_started_it(make):
    version = succeed(find_pg_config(), "--version").split()[1]
    succeed(*make, "pg-start")

    other = [*make, "PG_CONFIG=/bin/true"]
    assert after_pg_env(other, "psql -XAtc 'SHOW server_version'").split()[0] == version
    status, said = run(*other, "pg-start")
    assert status != 0 and f"was started with PG_CONFIG={find_pg_config()}" in said
    succeed(*other, "pg-stop")
    assert "no server is running" in run(*make, "pg-env")[1]
