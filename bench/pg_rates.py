"""What the benchmarks of PostgreSQL share: transactions a second by pgbench, and a server that
flushes."""
import re
import subprocess
import tempfile
import time
from pathlib import Path


def rate(script, connection, clients, seconds):
    """Transactions a second of so many sessions."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "script.sql"
        path.write_text(script, encoding="utf-8")
        done = subprocess.run(
            ["pgbench", "-n", "-M", "prepared", "-c", str(clients), "-j", "2", "-T", str(seconds),
             "-f", path, "-h", connection.info.host, "-p", str(connection.info.port),
             "-U", connection.info.user, connection.info.dbname],
            capture_output=True, text=True, check=True)
    return float(re.search(r"tps = ([0-9.]+)", done.stdout).group(1))


def flush_for_real(connection):
    """The throw-away server of the tests does not."""
    set_and_wait(connection, "fsync", "on")


def set_and_wait(connection, setting, value):
    connection.execute(f"ALTER SYSTEM SET {setting} = '{value}'")
    connection.execute("SELECT pg_reload_conf()")
    while connection.execute(f"SHOW {setting}").fetchone()[0] != value:
        time.sleep(0.01)
