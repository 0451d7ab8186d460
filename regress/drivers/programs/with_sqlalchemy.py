import sys
import uuid

from sqlalchemy import column, create_engine, func, select, table
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import Session

key, text = 42, sys.argv[1]
accounts, fence = table("accounts", column("id"), column("balance")), func.fence
with Session(create_engine("postgresql://")) as db:
    lease = db.scalar(select(fence.fence_acquire("app", key)))
    owner = "app", key, int(lease["epoch"]), uuid.UUID(lease["writer"])
    db.execute(accounts.update().where(accounts.c.id == key).values(balance=accounts.c.balance + 1))
    db.execute(select(fence.fenced_append_text(*owner, 1, text)))
    db.commit()
    db.execute(select(fence.fence_renew(*owner, 60000)))
    payload = db.scalar(select(column("payload")).select_from(fence.oplog_read("app", key)))
    db.execute(select(fence.fence_release(*owner)))
    db.commit()
    try:
        db.execute(select(fence.fence_check(*owner)))
    except DBAPIError as error:
        print(error.orig.diag.sqlstate, error.orig.diag.message_detail, flush=True)
for holder in sys.argv[2:]:
    with create_engine("postgresql://", isolation_level="AUTOCOMMIT").connect() as db:
        db.execute(select(fence.delegation_grant("app", key, holder, 300000, 0)))
sys.stdout.buffer.write(payload)
