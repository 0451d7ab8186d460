"""bill.py CUSTOMER: recomputes an invoice. Runs take turns, and a late one stores nothing."""
# Debian's SQLAlchemy 1.4 has no type annotations.
# mypy: disable-error-code="import,misc,valid-type"
import os
import sys

import fencedb
import psycopg
from sqlalchemy import Column, Integer, create_engine, func, select
from sqlalchemy.orm import declarative_base, sessionmaker

Base = declarative_base()
Session = sessionmaker(create_engine("postgresql://"))


class Purchase(Base):
    __tablename__ = "purchase"
    id = Column(Integer, primary_key=True)
    customer = Column(Integer)
    cents = Column(Integer)


class Invoice(Base):
    __tablename__ = "invoice"
    customer = Column(Integer, primary_key=True)
    cents = Column(Integer)


def bill(keys: fencedb.Session[object], customer: int) -> int:
    with keys.acquire("invoices", customer) as owner:
        total = select(func.sum(Purchase.cents)).filter_by(customer=customer).cte()
        with Session() as db:
            # FOR SHARE locks nothing here. It keeps pgpool-II from reading on a standby that lags.
            cents: int = db.scalar(select(total).with_for_update(read=True))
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
