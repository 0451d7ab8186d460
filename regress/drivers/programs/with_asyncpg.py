import asyncio
import json
import sys
import uuid

import asyncpg


async def main(key: int, text: str) -> bytes:
    db = await asyncpg.connect()
    # asyncpg lets the server choose the type of a parameter, which is text unless it is cast.
    async with db.transaction():
        lease = json.loads(await db.fetchval("SELECT fence.fence_acquire('app', $1::bigint)", key))
        owner = key, int(lease["epoch"]), uuid.UUID(lease["writer"])
        await db.execute("UPDATE accounts SET balance = balance + 1 WHERE id = $1", key)
        await db.execute("SELECT fence.fenced_append_text('app', $1::bigint, $2, $3::uuid, $4, $5)",
                         *owner, 1, text)
    await db.execute("SELECT fence.fence_renew('app', $1::bigint, $2, $3::uuid, $4)", *owner, 60000)
    payload = await db.fetchval("SELECT payload FROM fence.oplog_read('app', $1::bigint)", key)
    await db.execute("SELECT fence.fence_release('app', $1::bigint, $2, $3::uuid)", *owner)
    try:
        await db.execute("SELECT fence.fence_check('app', $1::bigint, $2, $3::uuid)", *owner)
    except asyncpg.PostgresError as error:
        print(error.sqlstate, error.detail, flush=True)
    for holder in sys.argv[2:]:
        await db.execute("SELECT fence.delegation_grant('app', $1::bigint, $2, 300000, 0)",
                         key, holder)
    await db.close()
    return payload


sys.stdout.buffer.write(asyncio.run(main(42, sys.argv[1])))
