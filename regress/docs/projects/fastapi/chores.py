import os

from sqlalchemy import text


async def expire_carts(db, tick):
    await db.execute(text(f"INSERT INTO sweep VALUES ({os.getpgrp()}, {tick})"))


async def send_reminders(db):
    await expire_carts(db, 0)


async def send_outbox(db):
    await db.execute(text(f"INSERT INTO relay VALUES ({os.getpgrp()})"))
