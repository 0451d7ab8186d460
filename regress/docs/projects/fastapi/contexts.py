"""Endpoints that write an invoice in other ways than the guide's own."""
import fencedb
import psycopg
from database import Session, keys
from fastapi import BackgroundTasks, Depends
from main import app
from models import Invoice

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
