"""Notices that this process is a forked child, also if nobody has told Python, as under uWSGI."""
import os
import sys
import threading
from collections.abc import Callable

from ._errors import SetupError

OFF = b"0", b"false", b"no", b"off"  # These values turn an option of uWSGI off.
after_fork: list[Callable[[], None]] = []  # Each of these forgets some state of the parent.
known_pid = os.getpid()
locks: dict[int, threading.RLock] = {}  # Each process has its own, because a fork copies a lock.


def begin_child() -> None:
    global known_pid
    for forget in after_fork:
        forget()
    known_pid = os.getpid()


def notice_fork() -> None:
    """Call before using a connection, a key or a handle that may be the parent's."""
    if (pid := os.getpid()) != known_pid:
        with locks.setdefault(pid, threading.RLock()):
            if pid != known_pid:
                begin_child()


def refuse_master_of_uwsgi() -> None:
    """Call before starting a thread. uWSGI forks without telling Python, which then can crash or
    hang in each worker if the master had threads."""
    uwsgi = sys.modules.get("uwsgi")
    if not uwsgi or not hasattr(uwsgi, "masterpid") or uwsgi.worker_id():
        return
    # Without the option `master`, the first worker forks the others.
    will_fork = uwsgi.masterpid() == os.getpid() if uwsgi.masterpid() else uwsgi.numproc > 1
    if will_fork and uwsgi.opt.get("py-call-uwsgi-fork-hooks", b"0") in OFF:
        raise SetupError("a session needs threads, which in the master of uWSGI would make its"
                         " workers crash; set lazy-apps, or use the session only after the fork")


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=begin_child)
