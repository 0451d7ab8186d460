"""A key of its own for each test, with the calls that the tests make of it, and what
pg_locks says: no test of these measures whether somebody waited."""
import contextlib
import itertools
import os
import signal
import socket
import threading
import time

import psycopg
from pg_calls import append, append_sql, claim, claim_sql, owner
from program import wait_until

NUMBERS = itertools.count(1)
KEY_LOCK = 0x4fe1  # objsubid in pg_locks, as in pg_ext/lock/key_lock.h


def code_of(error):
    return error.sqlstate if isinstance(error, psycopg.Error) else None


def evict(scene, epoch, by):
    return scene.ask("SELECT fence.fence_evict('n', %s, %s, %s)", scene.key, epoch, owner(epoch),
                     by=by)


def repeat_until(stop, function):
    while not stop.is_set():
        function()


def crash(server):
    """SIGKILL for a session, upon which the server ends all others. It is up again then."""
    def again():
        return server.log().count("all server processes terminated; reinitializing")

    def is_up():
        try:
            server.connect().close()
        except psycopg.OperationalError:
            return False
        return True

    before = again()
    victim = server.connect()
    os.kill(victim.info.backend_pid, signal.SIGKILL)
    wait_until(lambda: again() > before)
    wait_until(is_up)
    victim.close()


def close_beside_thread(connection):
    """libpq would free the buffers that a Background is reading into, so that call ends first."""
    if not connection.lock.acquire(blocking=False):
        with contextlib.suppress(OSError, psycopg.Error), \
                socket.socket(fileno=os.dup(connection.fileno())) as channel:
            channel.shutdown(socket.SHUT_RDWR)
        assert connection.lock.acquire(timeout=60), "a call still uses the connection"
    try:
        connection.close()
    finally:
        connection.lock.release()


class Background:
    """A statement in a thread of its own."""

    def __init__(self, function, *arguments):
        self.result = self.error = None
        self.thread = threading.Thread(target=self.run, args=(function, arguments), daemon=True)
        self.thread.start()

    def run(self, function, arguments):
        try:
            self.result = function(*arguments)
        except psycopg.Error as error:
            self.error = error

    def done(self):
        return not self.thread.is_alive()

    def get(self, seconds=30):
        """Its result, or the code of its error."""
        self.thread.join(seconds)
        assert self.done(), "it still waits"
        return code_of(self.error) if self.error else self.result


class Scene:
    def __init__(self, server):
        self.server = server
        self.key = f"k{next(NUMBERS)}"
        self.connections = []
        self.observer = self.connect("observer")

    def connect(self, name="test", **options):
        connection = psycopg.connect(self.server.dsn(), autocommit=True, application_name=name,
                                     **options)
        self.connections.append(connection)
        return connection

    def close(self):
        for connection in self.connections:
            close_beside_thread(connection)

    # ---- for a database of its own -------------------------------------------------

    def install_anew(self, partitions):
        self.observer.execute(f"DROP EXTENSION fence CASCADE; SET fence.entry_partitions = {partitions};"
                              " CREATE EXTENSION fence; RESET fence.entry_partitions")

    def writer_role(self, *namespaces):
        """(a new role that may write to them, a session of it)"""
        role = f"writer{next(NUMBERS)}"
        self.observer.execute(f"CREATE ROLE {role} LOGIN")
        for namespace in namespaces:
            self.ask("SELECT fence.fence_grant_writer(%s, %s)", role, namespace)
        return role, self.connect(user=role)

    def secure_rows(self, role, condition):
        self.observer.execute(f"""
            ALTER TABLE fence_internal.entry ENABLE ROW LEVEL SECURITY;
            CREATE POLICY appends ON fence_internal.entry FOR INSERT TO {role} WITH CHECK ({condition});
            GRANT USAGE ON SCHEMA fence_internal TO {role}; GRANT INSERT ON fence_internal.entry TO {role}""")

    # ---- calls ---------------------------------------------------------------------

    def ask(self, sql, *values, by=None):
        return (by or self.observer).execute(sql, values).fetchone()[0]

    def claim(self, epoch, key=None, by=None):
        return claim(by or self.observer, "n", key or self.key, epoch, owner(epoch))

    def append(self, epoch, idx, payload="p", key=None, by=None):
        return append(by or self.observer, "n", key or self.key, epoch, owner(epoch), idx,
                      payload.encode())

    def append_sql(self, epoch, idx, payload="'p'"):
        return append_sql(self.key, epoch, idx, payload)

    def claim_sql(self, epoch):
        return claim_sql(self.key, epoch)

    def log(self, key=None):
        return self.observer.execute("SELECT idx, epoch, convert_from(payload, 'UTF8')"
                                     " FROM fence.oplog_read('n', %s)", [key or self.key]).fetchall()

    # ---- what the server says ------------------------------------------------------

    def waiting(self):
        """Who waits for a lock: [(pid, locktype, mode)]."""
        return self.observer.execute("SELECT pid, locktype, mode FROM pg_locks"
                                     " WHERE NOT granted").fetchall()

    def key_locks(self, pid):
        """The modes of the key's lock that a process holds."""
        found = self.observer.execute("SELECT mode FROM pg_locks WHERE pid = %s AND granted AND"
                                      " locktype = 'advisory' AND objsubid = %s ORDER BY mode",
                                      [pid, KEY_LOCK]).fetchall()
        return [mode for mode, in found]

    def is_alive(self, pid):
        return self.ask("SELECT count(*) FROM pg_stat_activity WHERE pid = %s", pid) == 1

    def wait_for_exit(self, pid):
        """A terminated backend releases its locks before it leaves pg_stat_activity."""
        wait_until(lambda: not self.is_alive(pid))

    def waits_for_client(self, pid):
        return self.ask("SELECT count(*) FROM pg_stat_activity WHERE pid = %s AND"
                        " wait_event_type = 'Client'", pid) == 1

    def without_waiting(self, function, *arguments, besides=(), **named):
        """What the call returned; while it ran, nobody was seen to wait for a lock, besides
        these processes."""
        begin = time.monotonic()
        call = Background(lambda: function(*arguments, **named))
        while not call.done():
            assert [one for one in self.waiting() if one[0] not in besides] == []
        print(f"{function.__name__}{arguments}: {1000 * (time.monotonic() - begin):.1f} ms")
        return call.get()

    def beside_refusals(self, stale, work):
        """Runs the work without waiting, while another session repeats a statement that gets ZF001."""
        stop, zombie, codes = threading.Event(), self.connect(), []

        def repeat():
            codes.append(Background(zombie.execute, stale).get())
            zombie.rollback()
        loop = Background(repeat_until, stop, repeat)
        try:
            wait_until(lambda: codes)
            assert isinstance(self.without_waiting(work, besides=[zombie.info.backend_pid]), list)
        finally:
            stop.set()
        assert (loop.get(), set(codes)) == (None, {"ZF001"})
