"""Reads errors.txt, and makes a server, or the proxy before it, report each of its cases."""
import contextlib
import shutil
from pathlib import Path
from typing import NamedTuple

from commands import succeed
from pghost import LOOPBACK, free_port
from sql_edition import APP, SqlServer

WENT_ON = "it went on"
# A sequence counts, because a row would be rolled back with the error.
RAISE = f"""
CREATE TABLE plan(state text, message text);
CREATE SEQUENCE calls;
CREATE FUNCTION raise_planned() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
  planned public.plan := (SELECT plan FROM public.plan);
BEGIN
  IF nextval('public.calls') = 1 AND planned.state IS NOT NULL THEN
    RAISE USING ERRCODE = planned.state, MESSAGE = planned.message,
      DETAIL = json_build_object('code', planned.state, 'namespace', 'scene', 'key', NEW.key);
  ELSIF TG_TABLE_NAME = 'work' THEN
    RAISE '{WENT_ON}';
  END IF;
  RETURN NEW;
END $$"""


class Case(NamedTuple):
    kind: str
    kind_in_cpp: str
    state: str
    shapes: list[str]
    message: str

    def __str__(self):
        return f"{self.kind} {self.state} {self.message}"


def read_cases():
    for line in Path(__file__).with_name("errors.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            kinds, state, shapes, message = (column.strip() for column in line.split("|"))
            kind, _, in_cpp = kinds.partition("/")
            yield Case(kind, in_cpp, state, shapes.split(), message)


CASES = list(read_cases())


def cases_of(*shapes):
    return [(case, shape) for case in CASES for shape in case.shapes if shape in shapes]


def raising(stage, server, table):
    """Returns a function that makes the next write to the table fail with a case, or with none.
    Every other write to `work` fails with WENT_ON, which ends a leader that has outlasted it."""
    name = stage.address["dbname"]
    with server.connect(dbname=name) as db:
        db.execute(f"{RAISE}; CREATE TRIGGER a BEFORE INSERT ON {table} FOR EACH ROW"
                   " EXECUTE FUNCTION raise_planned()")

    def plan(case):
        with server.connect(dbname=name) as db:
            db.execute("DELETE FROM plan; SELECT setval('calls', 1, false)")
            if case:
                db.execute("INSERT INTO plan VALUES (%s, %s)", [case.state, case.message])

    return plan


@contextlib.contextmanager
def server_with_tls():
    """It has a certificate for the host `elsewhere`. other.crt has not signed that."""
    with SqlServer(tcp_port=free_port()) as server:
        for name in "server", "other":
            succeed("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                    "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=elsewhere",
                    "-addext", "subjectAltName=DNS:elsewhere",
                    "-keyout", server.data / f"{name}.key", "-out", server.data / f"{name}.crt")
        shutil.chown(server.data / "server.key", server.data.owner())
        server.conf(ssl="on")
        server.set_password(APP)
        yield server


def over_tls(server, root="server.crt"):
    return {"host": LOOPBACK, "password": server.password, "sslmode": "verify-full",
            "sslrootcert": server.data / root}


@contextlib.contextmanager
def fault_of_driver(case, server):
    """Brings about a case without a code. Yields the address that meets it, and its repair."""
    if "No such file" in case.message:
        socket = server.folder / ".s.PGSQL.2"
        yield {"port": 2}, lambda: socket.symlink_to(f".s.PGSQL.{server.port}")
        socket.unlink(missing_ok=True)
    elif "read-only" in case.message:
        server.conf(default_transaction_read_only="on")
        yield ({"target_session_attrs": "read-write"},
               lambda: server.conf(default_transaction_read_only=None))
        server.conf(default_transaction_read_only=None)
    elif "does not support SSL" in case.message:
        server.conf(ssl="off")
        yield over_tls(server), None
        server.conf(ssl="on")
    else:
        roots = {"does not match host name": "server.crt", "certificate verify failed": "other.crt"}
        yield over_tls(server, roots[case.message]), None
