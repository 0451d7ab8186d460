"""Endpoints that write an invoice in other ways than the guide's own."""
import asyncio

import fencedb
import psycopg
from database import Session, keys
from fastapi import BackgroundTasks, Depends
from main import app
from models import Invoice
from prices import quote

sync_keys = fencedb.Session(psycopg.connect)


def own_in_thread(order_id: int):
    with sync_keys.acquire("orders", order_id):
        yield


async def own_in_task(order_id: int):
    async with keys.acquire("orders", order_id):
        yield


async def transaction():
    async with Session.begin() as db:
        yield db


@app.post("/sync-dependency/{order_id}", dependencies=[Depends(own_in_thread)])
@app.post("/async-dependency/{order_id}", dependencies=[Depends(own_in_task)])
async def store(order_id: int):
    async with Session.begin() as db:
        db.add(Invoice(order_id=order_id, cents=100))


@app.post("/late-commit/{order_id}")
@keys.owning("orders", "{order_id}")
async def leave_uncommitted(order_id: int, db=Depends(transaction)):
    db.add(Invoice(order_id=order_id, cents=100))


@app.post("/background/{order_id}")
@keys.owning("orders", "{order_id}")
async def store_later(order_id: int, tasks: BackgroundTasks):
    tasks.add_task(store, order_id)


async def get_db():
    async with Session() as db:
        yield db


async def check_permission(order_id: int, db=Depends(get_db)):
    invoice = await db.get(Invoice, order_id)
    await quote(order_id)
    return invoice


@app.post("/add/{order_id}")
@keys.owning("orders", "{order_id}")
async def add(order_id: int, invoice=Depends(check_permission), db=Depends(get_db)):
    invoice.cents += 1
    await db.commit()


@app.post("/loop")
async def read_one_order_and_write_the_next(commits: bool, db=Depends(get_db)):
    async with keys.acquire("orders", 1):
        await db.get(Invoice, 1)
        if commits:
            await db.commit()
    async with keys.acquire("orders", 2):
        db.add(Invoice(order_id=2, cents=await quote(2)))
        await db.commit()


for scope in "request", "function":
    @app.post(f"/refresh-in-{scope}/{{order_id}}")
    @keys.owning("orders", "{order_id}")
    async def refresh(order_id: int, tasks: BackgroundTasks, db=Depends(get_db, scope=scope)):
        invoice = await db.merge(Invoice(order_id=order_id, cents=100))
        await db.commit()
        await db.refresh(invoice)
        tasks.add_task(asyncio.Event().wait)  # It prolongs the time after the response.
