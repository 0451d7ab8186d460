"""Ends a statement's wait for PostgreSQL at its deadline. _timing.py has the lengths."""
import socket
from typing import Any

from .._clock import now
from .._errors import ConnectionLost
from .._runtime import GiveUp, Runtime

NO_ANSWER = "the database did not answer in time"


async def await_reply(runtime: Runtime, pgconn: Any, sock: socket.socket, limit: float,
                      give_up: GiveUp) -> None:
    while (unsent := pgconn.flush()) or pgconn.is_busy():
        end = now() + limit
        while not await runtime.ready(sock, bool(unsent), min(limit, 0.25)):
            if now() >= end or give_up():
                raise ConnectionLost(NO_ANSWER)
        pgconn.consume_input()
