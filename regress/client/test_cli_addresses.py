"""Where the command finds its database, and the forms of an address that it reads."""
import json
import re
import shlex
from urllib.parse import quote, quote_plus

import pytest
from client.command import FENCE, answer, fence, fence_run
from commands import succeed
from pghost import free_port
from pgserver import LOOPBACK, Server
from places import NOT_ON_SQLITE
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from variant import TOP

PASSWORD = "hush &=+%/@?'é"
LOGIN, JDBC_LOGIN = f"app:{quote(PASSWORD, safe='')}", f"user=app&password={quote_plus(PASSWORD)}"


@pytest.fixture(name="tls", scope="module")
def server_with_a_self_signed_certificate():
    with Server(tcp_port=free_port()) as server:
        key, owner = server.data / "server.key", server.data.stat()
        succeed("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj",
                f"/CN={LOOPBACK}", "-keyout", key, "-out", server.data / "server.crt")
        succeed("chown", str(owner.st_uid), key, server.data / "server.crt")
        server.sql(f"CREATE ROLE app SUPERUSER LOGIN PASSWORD $${PASSWORD}$$")
        server.sql("ALTER SYSTEM SET ssl = on")
        server.restart()
        yield server


@pytest.fixture(autouse=True)
def clean_environment(monkeypatch):
    for name in "FENCE_URL", "PGHOST", "PGHOSTADDR", "PGSERVICE":
        monkeypatch.delenv(name, raising=False)


def test_each_form_connects_and_reaches_the_child_as_libpqs_url(tls):
    at, root = f"{LOOPBACK}:{tls.port}", str(tls.data / "server.crt")
    jdbc = f"jdbc:postgresql://{at}/fence?{JDBC_LOGIN}"
    usual = {"host": LOOPBACK, "port": tls.port, "dbname": "fence", "user": "app",
             "password": PASSWORD}
    for address, more in {
        make_conninfo(**usual): {},
        f"postgresql+psycopg://{LOGIN}@{at}/fence": {},
        f"postgresql+asyncpg://{LOGIN}@{at}/fence?ssl=require&prepared_statement_cache_size=0":
            {"sslmode": "require"},
        f"postgresql+psycopg2://{LOGIN}@/fence?host={at}&host={at}":
            {"host": f"{LOOPBACK},{LOOPBACK}", "port": f"{tls.port},{tls.port}"},
        f"postgres://{LOGIN}@{at}/fence?schema=shop&sslmode=no-verify&socket_timeout=5":
            {"sslmode": "require"},
        f"postgresql://{LOGIN}@{at}/fence?ssl=true&application_name=a+b":
            {"sslmode": "require", "application_name": "a+b"},
        f"{jdbc}&currentSchema=shop&ssl=false&ApplicationName=a+b&options=-c%20jit=off":
            {"application_name": "a b", "options": "-c jit=off"},
        f"{jdbc}&ssl=true&sslrootcert={root}": {"sslmode": "verify-full", "sslrootcert": root},
        f"{jdbc}&sslmode=require&ssl=true&targetServerType=primary":
            {"sslmode": "require", "target_session_attrs": "read-write"},
    }.items():
        passed = fence_run(f"run n k -d {shlex.quote(address)} -- printenv FENCE_RUN_URL")
        assert conninfo_to_dict(passed.strip()) == usual | more, address


def test_a_check_of_the_certificate_is_never_dropped(tls):
    jdbc = f"jdbc:postgresql://{LOOPBACK}:{tls.port}/fence?{JDBC_LOGIN}"
    for checking in "ssl", "ssl=true", "ssl=TRUE", "sslmode=verify-ca&ssl=false":
        assert "certificate" in fence(f"status -d {jdbc}&{checking}", status=4)
    for foreign in "sslaccept=strict", "sslfactory=com.example.Pinned":
        assert "sslmode=verify-full" in fence(f"status -d {jdbc}&{foreign}", status=2)


def test_no_error_shows_a_password(tls):
    at, keywords = f"{LOOPBACK}:{tls.port}", f"host={LOOPBACK} port={tls.port}"
    for address in (f"{keywords} password=a hush", f"{keywords} password='hush",
                    f"{keywords} user= password=hush", f"{keywords};Password=hush",
                    f"jdbc:postgresql://{at}/fence;password=hush", f"mysql://app:hush@{at}/fence",
                    f"jdbc:postgresql://{at}/fence?password=a&hush=b",
                    f"postgresql+psycopg://app:hush/a@{at}/fence",
                    f"postgresql://app:a@hush@{at}/fence", "postgresql://app:hush/fence"):
        assert "hush" not in fence(f"status -d {shlex.quote(address)}", status=2)
    for misplaced in "", "status --url":
        assert "hush" not in fence(f"{misplaced}postgresql://app:hush@{at}/fence", status=2)


def test_database_url_comes_last(tls, tmp_path, monkeypatch):
    def engine_of_child():
        line = f"run n k -d sqlite:a.db -- env -C / {FENCE} status --json"
        return json.loads(fence_run(line))["database"]["engine"]

    monkeypatch.chdir(tmp_path)
    fence("install -d jdbc:sqlite:a.db")
    assert "DATABASE_URL" in fence("status", status=2)
    monkeypatch.setenv("DATABASE_URL", "sqlite:a.db")
    assert "DATABASE_URL is not an address of PostgreSQL" in fence("status", status=2)
    monkeypatch.setenv("DATABASE_URL", f"{tls.url()}&schema=shop")
    assert answer("status")["database"]["engine"] == "postgresql"
    assert "no database specified" in fence("status --url ''", status=2)
    assert engine_of_child() == "sqlite"

    monkeypatch.setenv("DATABASE_URL", "not=valid")
    for variables in tls.variables(), {"FENCE_URL": tls.url()}:
        with monkeypatch.context() as patch:
            for name, value in variables.items():
                patch.setenv(name, value)
            assert engine_of_child() == "postgresql"


@NOT_ON_SQLITE
@pytest.mark.usefixtures("database")
def test_a_url_with_another_drivers_parameters(url):
    address, parameters = url.split("?")
    fence(f"status -d {address}?schema=public&{parameters}&connection_limit=5&pgbouncer=true")
    pooler = re.findall(r"`(\w+=\w+)`", (TOP / "docs/operations/poolers.md").read_text())
    assert "default_query_exec_mode=cache_describe" in pooler
    fence(f"status -d {url}&{'&'.join(pooler)}&pool_max_conns=4&supa=base-pooler.x&search_path=a")
    for name in "unheard_of", "sslaccept":
        said = fence(f"status -d {url}&{name}=other", status=2)
        assert f'libpq has no parameter "{name}"' in said


@pytest.mark.parametrize("line", [
    "run n k --tick --url=postgresql://app:hush@localhost/db -- true",
    "run n k --label -dpostgresql://app:hush@localhost/db -- true",
    "run n k --wait --url postgresql://app:hush@localhost/db -- true",
    "status --timeout '--url=host=localhost password=hush'"])
def test_an_empty_variable_does_not_make_the_address_a_value(line):
    said = fence(line, status=2)
    assert "requires a value" in said and "hush" not in said


@pytest.mark.parametrize("option", ["--url ", "--url=", "-d", "-d "])
def test_ps_does_not_show_the_address(tls, option):
    said = fence_run(f"run n k {option}{shlex.quote(tls.url())} --label -daily --"
                     " sh -c 'cd /proc; run=$PPID; grep -q lease-session $run/comm &&"
                     " read _ _ _ run _ < $run/stat; for p in $(cat $run/task/$run/children) $run;"
                     " do cat $p/comm $p/cmdline; done'")
    assert said.count("-daily") == 2 + said.count("lease-session\n") and tls.password not in said


@pytest.mark.parametrize("url, cause", [
    ("sqlite:app.db\r", "white space"), ("sqlite: app.db", "white space"),
    ("sqlite:app.db ?mode=rwc", "white space"), ("sqlite:///fence-data/app.db", "three slashes"),
    ("sqlite:///./fence-data/new.db", "three slashes")])
def test_a_url_that_would_name_a_second_file_is_refused(url, cause, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "fence-data").mkdir()
    fence("install -d sqlite:fence-data/app.db")
    monkeypatch.setenv("FENCE_URL", url)
    assert cause in fence("install", status=2)
    assert list(tmp_path.glob("*.db*")) == []


@pytest.mark.parametrize("url, name", [
    ("sqlite:my app.db", "my app.db"), ("sqlite:app.db%20", "app.db "),
    ("sqlite://{}/new.db", "new.db"), ("sqlite:///{}/.new.db", ".new.db"),
    ("sqlite:./new.db", "new.db")])
def test_the_nearest_urls_name_their_files(url, name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("FENCE_URL", url.format(tmp_path))
    fence("install")
    assert (tmp_path / name).exists()
