"""The manual's programs and the static command, in a root that has no compiler."""
import filecmp
import platform
import re
import shutil
import signal
import sqlite3
from contextlib import closing

import pytest
import readme_leader
from packages.installers import AS_ROOT, HERE, MODULES, VERSION, Npm, Pip, run
from pghost import free_port
from program import LONGEST, wait_until
from sql_edition import APP, INSTALLER, SqlServer

pytestmark = [pytest.mark.long("packages"), AS_ROOT]

COMMAND = f"fence-{VERSION}-linux-{platform.machine()}"


@pytest.fixture(scope="module")
def bare_root(outside):
    run(HERE / "bare-root", "make", outside / "root", cwd=outside)
    return outside / "root"


@pytest.fixture(scope="module")
def managed():
    with SqlServer() as running:
        yield running


@pytest.fixture
def inside(bare_root, folder, packages, managed, monkeypatch):
    monkeypatch.chdir(folder)
    shared = ":".join(map(str, [folder, packages, managed.folder, MODULES]))
    prefix = [HERE / "bare-root", "run", bare_root, shared]
    assert run(*prefix, "sh", "-c", "ls /usr/bin | grep -Ecx 'g?cc|[cg][+][+]|clang|make'",
               cwd=folder, fails=True) == "0\n"
    return prefix


@pytest.fixture(params=[Pip, Npm])
def bare_tool(request, inside, folder, packages):
    tool = request.param(folder, inside)
    run(*tool.install, packages / tool.package, cwd=folder)
    return tool


def test_in_a_bare_root_the_leader_runs_on_the_sql_edition(bare_tool, managed, start):
    with managed.database() as name:
        variables = {**managed.variables(), "PGUSER": APP, "PGDATABASE": name}
        readme_leader.play(managed, lambda: start(*bare_tool.leader, environment=variables),
                           user=INSTALLER, dbname=name)


def test_in_a_bare_root_the_leader_runs_on_sqlite(bare_tool, folder, start):
    source = bare_tool.leader[-1]
    for old, new in bare_tool.on_sqlite.items():
        assert old in source.read_text()
        source.write_text(source.read_text().replace(old, new))
    [library] = [*folder.glob("venv/**/fence.so"), *folder.glob("**/linux-x64/fence.so")][:1]
    with closing(sqlite3.connect("app.db", timeout=LONGEST, isolation_level=None)) as db:
        db.enable_load_extension(True)
        db.load_extension(str(library))
        db.executescript("PRAGMA journal_mode = WAL; SELECT fence_install();"
                         "CREATE TABLE tick(epoch INTEGER)")
        db.execute("SELECT fence_protect('tick', 'services', '[]', 'scheduler')")

        def epochs():
            return "".join(str(epoch) for epoch, in db.execute("SELECT epoch FROM tick"))

        first = start(*bare_tool.leader)
        wait_until(epochs)
        db.execute("BEGIN IMMEDIATE")  # so that it is not frozen with the write lock
        first.freeze()
        db.execute("ROLLBACK")
        second = start(*bare_tool.leader)
        wait_until(lambda: "2" in epochs())
        first.thaw()
        first.wait_until_it_says("scheduler")
        second.process.send_signal(signal.SIGTERM)
        wait_until(lambda: "3" in epochs())
        assert re.fullmatch("1+2+3+", epochs())


def test_the_static_command_comes_with_the_licenses_of_its_libraries(packages):
    text = (packages / f"{COMMAND}.licenses").read_text()
    for name in "Regents", "Jansson", "OpenSSL", "GNU LESSER GENERAL", "GCC RUNTIME LIBRARY":
        assert name in text


@pytest.mark.parametrize("installer", [Pip, Npm])
def test_in_a_bare_root_the_command_installs(installer, inside, folder, packages, managed, start):
    tool = installer(folder, inside)
    [package] = packages.glob(tool.command_package)
    run(*tool.install, package, cwd=folder)
    [licenses] = folder.glob("**/fencedb?cli*/LICENSE")
    assert licenses.read_bytes() == (packages / f"{COMMAND}.licenses").read_bytes()
    fence = [*inside, "env", f"PATH={tool.programs}:/usr/bin", "fence"]
    with managed.database() as name:
        variables = {**managed.variables(), "PGUSER": INSTALLER, "PGDATABASE": name}
        managed.sql_as(INSTALLER, "CREATE TABLE ledger(account bigint);"
                       "SELECT fence.fence_protect('ledger', 'accounts', key => 'all');"
                       "ALTER TABLE ledger DISABLE TRIGGER USER", name)
        typed = [*inside, "npx", "--offline", "--no", "--", "fence"] if installer is Npm else fence
        assert "ledger" in run(*typed, "doctor", cwd=folder, fails=True, **variables)
        job = start(*fence, "run", "cron", "backup", "--", "sh", "-c",
                    "trap 'exit 42' USR1; echo started; while :; do sleep 1; done",
                    environment=variables)
        job.wait_until_it_says("started")
        assert filecmp.cmp(f"/proc/{job.process.pid}/exe", packages / COMMAND, shallow=False)
        job.process.send_signal(signal.SIGUSR1)
        assert job.process.wait(LONGEST) == 42


def test_the_static_command_needs_no_other_file_and_speaks_tls(folder, packages, monkeypatch):
    monkeypatch.delenv("SSL_CERT_FILE", raising=False)
    shutil.copy(packages / COMMAND, folder / "fence")
    for name in ("tmp", "etc"):
        (folder / name).mkdir()
    (folder / "etc/hosts").write_text("127.0.0.1 database\n")
    fence = [HERE / "bare-root", "run", folder, folder / "tmp", "/fence"]
    refused = "B  reads the log: 'created' 'shipped'"
    assert refused in run(*fence, "demo", cwd=folder / "tmp", TMPDIR="/tmp")
    with SqlServer(tcp_port=free_port()) as server, server.database(install=False) as name:
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=database",
            "-keyout", "server.key", "-out", "server.crt", cwd=server.data)
        shutil.chown(server.data / "server.key", server.data.owner())
        shutil.copy(server.data / "server.crt", folder)
        server.conf(ssl="on")
        server.set_password(INSTALLER)
        url = (f"postgresql://{INSTALLER}@database:{server.port}/{name}"
               "?sslmode=verify-full&sslrootcert=/server.crt&channel_binding=require")
        options = {"cwd": folder / "tmp", "PGPASSWORD": server.password}
        run(*fence, "install", "--edition", "sql", "--url", url, **options)
        assert refused in run(*fence, "demo", "--url", url, **options)

        url = url.replace("/server.crt", "system")
        assert "verify failed" in run(*fence, "demo", "--url", url, fails=True, **options)
        for bundle in "etc/ssl/certs/ca-certificates.crt", "etc/pki/tls/certs/ca-bundle.crt":
            (folder / bundle).parent.mkdir(parents=True)
            shutil.copy(folder / "server.crt", folder / bundle)
            assert refused in run(*fence, "demo", "--url", url, **options)
            (folder / bundle).unlink()


@pytest.mark.parametrize("engine", ["sql", "sqlite"])
@pytest.mark.parametrize("bare_tool", [Pip], indirect=True)
def test_in_a_bare_root_the_other_programs_run(bare_tool, engine, managed, folder, start):
    def program(name):
        source = readme_leader.save(name, folder)
        if engine == "sqlite":
            for old, new in Pip.on_sqlite.items():
                source.write_text(source.read_text().replace(old, new))
        return start(*bare_tool.run, source,
                     environment={**managed.variables(), "PGUSER": APP, "PGDATABASE": database})

    with managed.database() as database:
        if engine == "sql":
            for name in "pay", "nightly":
                managed.sql_as(INSTALLER, readme_leader.table_of(name), database)
            program("pay.py").wait_until_it_says("A was refused: stale_epoch")
        else:
            run(*bare_tool.run, "-c", "import fencedb, sqlite3; db = sqlite3.connect('app.db');"
                " fencedb.load(db); db.execute('SELECT fence_install()').fetchall();"
                " db.execute('CREATE TABLE report(due)')", cwd=folder)
        for outcome in ("ran", "skipped"):
            program("nightly.py").wait_until_it_says(outcome)
        program("member.py").wait_until_it_says("working on shard")
