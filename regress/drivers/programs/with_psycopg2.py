import sys

import psycopg2

key, text = 42, sys.argv[1]
with psycopg2.connect("") as db, db.cursor() as cursor:
    cursor.execute("SELECT fence.fence_acquire('app', %s)", (key,))
    lease = cursor.fetchone()[0]
    owner = key, lease["epoch"], lease["writer"]  # psycopg2 cannot send a UUID object by default
    cursor.execute("UPDATE accounts SET balance = balance + 1 WHERE id = %s", (key,))
    cursor.execute("SELECT fence.fenced_append_text('app', %s, %s, %s, %s, %s)", (*owner, 1, text))
    db.commit()
    cursor.execute("SELECT fence.fence_renew('app', %s, %s, %s, %s)", (*owner, 60000))
    cursor.execute("SELECT payload FROM fence.oplog_read('app', %s)", (key,))
    payload = cursor.fetchone()[0]
    cursor.execute("SELECT fence.fence_release('app', %s, %s, %s)", owner)
    db.commit()
    try:
        cursor.execute("SELECT fence.fence_check('app', %s, %s, %s)", owner)
    except psycopg2.Error as error:
        print(error.pgcode, error.diag.message_detail, flush=True)
for holder in sys.argv[2:]:
    db.autocommit = True  # `with db` would begin a transaction even so
    db.cursor().execute("SELECT fence.delegation_grant('app', %s, %s, 300000, 0)", (key, holder))
sys.stdout.buffer.write(payload)
