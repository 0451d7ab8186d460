"""Notices that this process is a forked child, also if nobody has told Python, as under uWSGI."""
import os
import threading
from collections.abc import Callable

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


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=begin_child)
