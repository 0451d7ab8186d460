"""Changes that a Session of SQLAlchemy has made inside a block, and has not sent yet.

If it sent them after the block, no owner would be current."""
import asyncio
import gc
import weakref
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from importlib import import_module
from typing import Any

from .._current import only_within, scopes
from .._errors import SetupError
from .._runtime import is_ended_thread, worker
from .copies import IMPORTED_TWICE, THIS_COPY, is_in_foreign_block
from .current_block import Block, current_blocks, refusal_of_skipped_job

HOOK = f"_fence_hook_{THIS_COPY}"  # A hooked dialect has this attribute.
UNFLUSHED = "a Session has changes that the block's end cannot flush; commit them inside the block"
# Each Session maps the state of a changed object to the blocks in which it was changed.
changes: weakref.WeakKeyDictionary[Any, weakref.WeakKeyDictionary[Any, set[Block]]] = (
    weakref.WeakKeyDictionary())


def note_change(state: Any, session: Any = None) -> None:
    """Call before an object is modified, or is added to or deleted in `session`."""
    blocks = current_blocks()
    refusal = SetupError(IMPORTED_TWICE) if is_in_foreign_block() else refusal_of_skipped_job()
    if not (blocks or changes or refusal) or (session := session or state.session) is None:
        return
    if refusal and hooked_dialect(session, state):
        raise refusal
    if state in changes.get(session, ()) and not is_pending(state, session, None):
        del changes[session][state]  # The object was refreshed or expunged since.
    if blocks:
        if session not in changes:
            changes[session] = weakref.WeakKeyDictionary()
        changes[session].setdefault(state, set()).update(blocks)
        blocks[-1].flushes[id(session)] = partial(flush, blocks[-1], weakref.ref(session), worker())


def is_pending(state: Any, session: Any, deleted: Any) -> bool:
    return state.session is session and bool(
        state.pending or state.modified and state.persistent
        or state.object in (session.deleted if deleted is None else deleted))


def pending(session: Any) -> dict[Any, set[Block]]:
    """Forgets the changes that were flushed or discarded, and returns the others."""
    if (noted := changes.get(session)) is None:
        return {}
    deleted = session.deleted
    left = {state: blocks for state, blocks in noted.items() if is_pending(state, session, deleted)}
    for block in set().union(*noted.values()).difference(*left.values()):
        block.flushes.pop(id(session), None)
    if left:
        changes[session] = weakref.WeakKeyDictionary(left)
    else:
        del changes[session]
    return left


def hooked_dialect(session: Any, state: Any) -> Any:
    """Returns the dialect of the engine that would store the object, if that is hooked."""
    try:
        # A ShardedSession chooses by the object.
        options = {"instance": state.object} if hasattr(session, "shard_chooser") else {}
        dialect = session.get_bind(state.mapper, **options).dialect
    except import_module("sqlalchemy.exc").UnboundExecutionError:
        return None
    return dialect if hasattr(dialect, HOOK) else None


async def flush(block: Block, reference: weakref.ref[Any], user: object, awaits: bool) -> None:
    if is_ended_thread(user) and reference():
        gc.collect()  # If that thread's scoped_session were flushed, nobody could commit it.
    if (session := reference()) is None:
        return
    dialect = next(filter(None, (hooked_dialect(session, state) for state, blocks
                                 in pending(session).items() if block in blocks)), None)
    if not dialect:
        return
    is_free = (user is worker() or is_ended_thread(user)
               or isinstance(user, asyncio.Task) and user.done())
    if not is_free or dialect.is_async and not awaits:
        if job := block.ownership.job:  # `refuse_late` will refuse the changes.
            job.keep_due(UNFLUSHED)
    elif dialect.is_async:
        await import_module("sqlalchemy.util").greenlet_spawn(session.flush)
    else:
        session.flush()


def with_their_owners(session: Any) -> AbstractContextManager[None]:
    """Makes the owners of the changes current for a flush in `unfenced` or in another thread."""
    current = current_blocks()
    absent = {block for state, blocks in pending(session).items() for block in blocks
              if block not in current and not block.ended and hooked_dialect(session, state)}
    return only_within((*scopes.get(), *absent)) if absent else nullcontext()


def refuse_late(session: Any) -> None:
    for state, blocks in pending(session).items():
        for block in blocks:
            if (block.ended or block.ownership.lease.loss()) and hooked_dialect(session, state):
                block.require()
