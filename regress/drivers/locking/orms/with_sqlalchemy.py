import sys

from sqlalchemy import Column, Integer, create_engine, select, text
from sqlalchemy.orm import Session, declarative_base


class Wallet(declarative_base()):
    __tablename__ = "wallet"
    id = Column(Integer, primary_key=True)
    cents = Column(Integer)


engine = create_engine("postgresql+psycopg2://")
for order in sys.stdin:
    with Session(engine) as session, session.begin():
        earlier = session.get(Wallet, 7)  # The session forgets an object that nothing refers to.
        input("read\n")
        session.execute(text("SELECT fence.fence_lock('wallets', 7)"))
        if order == "clear\n":
            session.expire_all()
        session.scalars(select(Wallet).filter_by(id=7)).one().cents += 1
    print("committed", flush=True)
