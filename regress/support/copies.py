"""Copies of a database with Fence's state, by each way that there is."""
import subprocess

from pg_calls import append_sql, claim_sql
from scene import Background, owner, wait_until

TABLES = ("record", "entry", "trim_mark", "value", "namespace", "access")
WEAK_GUARDS = ("SELECT count(*) FROM pg_trigger WHERE tgenabled <> 'A'"
               " AND tgname LIKE 'guard\\_%'")


def outcome(connection, sql):
    """What the statement answers, or the code of its refusal."""
    return Background(lambda: connection.execute(sql).fetchone()[0]).get()


class Log:
    """The log of one key, by one session."""

    def __init__(self, connection, key):
        self.connection = connection
        self.key = key

    def claim(self, epoch):
        return outcome(self.connection, claim_sql(self.key, epoch))

    def append(self, epoch, idx):
        return outcome(self.connection, append_sql(self.key, epoch, idx))

    def check(self, epoch):
        return outcome(self.connection,
                       f"SELECT fence.fence_check('n', '{self.key}', {epoch}, '{owner(epoch)}')")


def run(server, program, *arguments, **options):
    """Its exit status and what it printed."""
    done = subprocess.run([server.bindir / program, *map(str, arguments)], text=True, check=False,
                          env=server.environment(), stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, **options)
    return done.returncode, done.stdout


def dump(server, source, *options):
    file = server.folder / "lineage.dump"
    assert run(server, "pg_dump", *options, "-f", file, source) == (0, "")
    return file


def load(server, file, target):
    """psql stops at the first error, and prints nothing where there is none."""
    assert run(server, "psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-o", "/dev/null", "-f", file,
               target) == (0, "")


def by_psql(server, source, target):
    load(server, dump(server, source), target)


def by_inserts(server, source, target):
    load(server, dump(server, source, "--inserts"), target)


def by_pg_restore(*options, prepared=False):
    def copy(server, source, target):
        if prepared:
            server.sql("CREATE EXTENSION fence", database=target)
        file = dump(server, source, "-Fc")
        assert run(server, "pg_restore", "--exit-on-error", *options, "-d", target, file) == (0, "")
    return copy


def by_template(server, source, target):
    server.sql(f"DROP DATABASE {target}")
    server.sql(f"CREATE DATABASE {target} TEMPLATE {source}")


COPIES = {
    "psql": by_psql,
    "psql of inserts": by_inserts,
    "pg_restore": by_pg_restore(),
    "pg_restore -j 4": by_pg_restore("-j", "4"),
    "pg_restore in one transaction": by_pg_restore("--single-transaction"),
    "data only": by_pg_restore("--data-only", prepared=True),
    "data only, -j 4": by_pg_restore("--data-only", "-j", "4", prepared=True),
    "data only, triggers disabled": by_pg_restore("--data-only", "--disable-triggers", prepared=True),
    "template": by_template,
}


def rows(server, database):
    """All rows of all dumped tables but lineage, as text."""
    return {table: server.sql(f"SELECT t.*::text FROM fence_internal.{table} AS t ORDER BY 1",
                              database=database) for table in TABLES}


# ---- to another server ---------------------------------------------------------

REPLICATION = {"wal_level": "logical", "wal_retrieve_retry_interval": "10ms",
               "max_sync_workers_per_subscription": 3}


def copy_schema(old, new):
    file = old.folder / "schema.sql"
    old.run("pg_dump", "--schema-only", "--no-publications", "-f", file)
    new.run("psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-f", file)


def subscribe(old, new, publication="everything", options="copy_data"):
    new.sql(f"CREATE SUBSCRIPTION s CONNECTION '{old.dsn()}' PUBLICATION {publication}"
            f" WITH ({options})")


def catch_up(old, new):
    copied = "SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel"
    try:
        wait_until(lambda: new.sql(copied) == "t", 60)
    finally:
        print(new.log()[-2000:])
    end = old.sql("SELECT pg_current_wal_lsn()")
    wait_until(lambda: old.sql(f"SELECT replay_lsn >= '{end}' FROM pg_stat_replication") == "t")


def allow_for_an_earlier_minor(old, new):
    if b"pg_attver" not in (new.bindir / "postgres").read_bytes():
        # Recent minor releases add this option to every column, and earlier ones of any major
        # cannot restore it. conda-forge's release may be earlier than Debian's.
        old.sql("UPDATE pg_attribute SET attoptions = NULL"
                " WHERE attoptions::text ~ '^{pg_attver=[0-9]+}$'")


def by_pg_upgrade(old, new):
    allow_for_an_earlier_minor(old, new)
    new.sql("DROP DATABASE fence", database="postgres")
    old.stop()
    new.stop()
    if "checksum version:           0" not in new.run("pg_controldata", new.data):
        new.run("pg_checksums", "--disable", "--no-sync", new.data)  # on by default from 18
    new.run("pg_upgrade", "--no-sync", "-b", old.bindir, "-B", new.bindir, "-d", old.data,
            "-D", new.data, "-U", "postgres", "-s", new.folder)
    new.start()
