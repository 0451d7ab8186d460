"""Fences an application's own database calls while an owner is current."""
from typing import Any

from ._async_owner import AsyncOwner
from ._connection.connection import is_a
from ._errors import SetupError
from ._hook import adapter_django, adapter_psycopg_pool, adapter_sqlalchemy, executors
from ._hook.current_block import Block, current_blocks
from ._owner import Owner


def follow_owner[Target](target: Target, *, require_owner: bool = False) -> Target:
    """Hooks a framework's connections to PostgreSQL, so that each transaction asserts the keys of
    the current owners. Call it once at start-up. It changes `target` in place, and returns it.

    An owner is current in the with statement of `acquire`, `once`, `claim`, `admit` and `use`, and
    in the work of a leader, a shard or a periodic job. Elsewhere nothing changes.

    Tasks inherit the current owners, and so do the calls of a ThreadPoolExecutor whose with
    statement is inside their block. Other threads and greenlets do not, unless they are given
    `carry(function)`. The hook does not see the driver's connection under a framework's own, nor a
    cursor of Django or a connection of psycopg_pool that was taken before this call.

    Args:
        target: Django's `connection` or `connections[alias]`, which hooks that alias in every
            thread; an engine of SQLAlchemy, with or without asyncio; or a pool of psycopg_pool.
        require_owner: True makes a statement raise `Refused` if no owner is current, except in
            `unfenced`. Use it in a worker process, to find the threads that have lost their owner.
            A later call cannot turn it off.

    Raises:
        SetupError: for any other target, a driver other than psycopg 2 or 3 or asyncpg, a
            framework older than Django 5.2 or SQLAlchemy 2, or a target that another copy of this
            package has hooked.
    """
    if not isinstance(require_owner, bool):
        raise TypeError(f"require_owner must be True or False, not {type(require_owner).__name__}")
    if is_a(target, "psycopg_pool", "ConnectionPool", "AsyncConnectionPool"):
        adapter_psycopg_pool.hook(target, require_owner)
    elif is_a(target, "sqlalchemy.engine", "Engine") or is_a(target, "sqlalchemy.ext.asyncio",
                                                             "AsyncEngine"):
        adapter_sqlalchemy.hook(target, require_owner)
    elif hasattr(target, "in_atomic_block"):
        adapter_django.hook(target, require_owner)
    else:
        raise SetupError("follow_owner takes Django's connection, an engine of SQLAlchemy or a pool"
                         f" of psycopg_pool, not {type(target).__name__}; with Flask-SQLAlchemy,"
                         " pass db.engine inside app.app_context(); with anything else, use"
                         " owner.assert_on")
    executors.hook()
    Block.are_followed = True
    return target


def current_owner() -> Owner[Any] | AsyncOwner[Any] | None:
    """Returns the owner of the innermost enclosing block, or None. It needs no `follow_owner`."""
    blocks = current_blocks()
    return blocks[-1].owner if blocks else None
