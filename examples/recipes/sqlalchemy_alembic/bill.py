"""bill.py CUSTOMER: recomputes an invoice. Runs take turns, and a late one stores nothing."""
import os
import sys

import fencedb
import psycopg
from sqlalchemy import create_engine, func, select
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, sessionmaker

Session = sessionmaker(create_engine("postgresql://"))


class Base(DeclarativeBase):
    pass


class Purchase(Base):
    __tablename__ = "purchase"
    id: Mapped[int] = mapped_column(primary_key=True)
    customer: Mapped[int]
    cents: Mapped[int]


class Invoice(Base):
    __tablename__ = "invoice"
    customer: Mapped[int] = mapped_column(primary_key=True)
    cents: Mapped[int]


def bill(keys: fencedb.Session[object], customer: int) -> int:
    with keys.acquire("invoices", customer) as owner:
        total = select(func.sum(Purchase.cents)).filter_by(customer=customer).cte()
        with Session() as db:
            # FOR SHARE locks nothing here. It keeps pgpool-II from reading on a standby that lags.
            cents: int = db.scalars(select(total).with_for_update(read=True)).one()
        with Session.begin() as db:
            if os.environ.get("FENCE") != "off":
                owner.assert_on(db)
            db.merge(Invoice(customer=customer, cents=cents))
    return cents


if __name__ == "__main__":
    try:
        with fencedb.Session[object](psycopg.connect) as keys:
            print("billed", bill(keys, int(sys.argv[1])))
    except fencedb.Refused as refusal:  # also if the COMMIT was refused
        sys.exit(f"failed: {refusal.code}")
