"""Takes a key without a lease, in a transaction that has asserted its shard."""
import json
from collections.abc import Callable
from typing import Any

from .._arguments import Key
from .._clock import now
from .._connection import statements as sql
from .._connection.secret import Secret
from .._connection.transient_errors import is_contention
from .._errors import Contended
from .._runtime import never
from .._transaction.of_owner import run_alone
from .._transaction.ownership import Ownership
from .hash import shard_of
from .shard import HeldShard

OwnerOf = Callable[[Ownership], Any]


async def open_key(shard: HeldShard, namespace: str, key: Key, owner_of: OwnerOf) -> Any:
    ownership = Ownership(shard.session, namespace, key)
    ownership.turns = shard.turns
    if namespace == shard.lease.name[0]:
        raise ValueError("the fleet's namespace is for its shards; open keys in another one")
    if (number := shard_of(key, shard.shards)) != shard.number:
        raise ValueError(f"key {key!r} belongs to shard {number}, not to shard {shard.number}")
    end = now() + shard.session.pool.deadline
    # What this call has opened counts even if another thread has released it by now.
    while not (owner := ownership.lease.owner or opened(shard, ownership)):
        try:
            await open_once(shard, ownership, owner_of)
        except Exception as error:
            # A frozen predecessor is in the way until it is evicted. A lease is another's.
            if now() >= end or not (is_contention(error) or isinstance(error, Contended)
                                    and not error.detail.get("remaining_ms")):
                raise
            await shard.session.runtime.sleep(0.05, [], never)
    return owner


def opened(shard: HeldShard, ownership: Ownership) -> Any:
    shard.ownership.require_key()
    lease = shard.lease.opened.get(ownership.lease.name)
    return lease.owner if lease and not lease.error else None


async def open_once(shard: HeldShard, ownership: Ownership, owner_of: OwnerOf) -> None:
    # The shard a second time, because the application may be in the shard's own transaction.
    opener = Ownership(shard.session, *shard.lease.name)
    opener.lease, opener.turns = shard.lease, shard.turns
    answers: list[str] = []
    try:
        await shard.turns.take(opener)  # first, since the holder of a turn may want the gate
        while not await shard.opening.enter(1):
            shard.lease.require()
        try:
            if not opened(shard, ownership):
                await run_alone(opener, sql.OPEN, ownership.lease.name, answers)
                answer = json.loads(answers[0])
                answer["writer"] = Secret(answer["writer"])
                ownership.last = ownership.stored = int(answer["last"] or 0)
                ownership.lease.begin_under(shard.lease, int(answer["epoch"]), answer["writer"],
                                            owner_of(ownership))
        finally:
            shard.opening.leave()
    finally:
        opener.end_turn()
