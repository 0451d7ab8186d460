import sys
import uuid

import psycopg

key, text = 42, sys.argv[1]
with psycopg.connect() as db:
    lease = db.execute("SELECT fence.fence_acquire('app', %s)", (key,)).fetchone()[0]
    owner = key, int(lease["epoch"]), uuid.UUID(lease["writer"])
    db.execute("UPDATE accounts SET balance = balance + 1 WHERE id = %s", (key,))
    db.execute("SELECT fence.fenced_append_text('app', %s, %s, %s, %s, %s)", (*owner, 1, text))
    db.commit()
    db.execute("SELECT fence.fence_renew('app', %s, %s, %s, %s)", (*owner, 60000))
    payload = db.execute("SELECT payload FROM fence.oplog_read('app', %s)", (key,)).fetchone()[0]
    db.execute("SELECT fence.fence_release('app', %s, %s, %s)", owner)
    db.commit()
    try:
        db.execute("SELECT fence.fence_check('app', %s, %s, %s)", owner)
    except psycopg.Error as error:
        print(error.sqlstate, error.diag.message_detail, flush=True)
for holder in sys.argv[2:]:
    with psycopg.connect(autocommit=True) as db:
        db.execute("SELECT fence.delegation_grant('app', %s, %s, 300000, 0)", (key, holder))
sys.stdout.buffer.write(payload)
