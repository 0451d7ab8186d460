"""Four processes each load a wallet for a permission check, take its key, and add to it."""
import pytest
from client.python.wallets import Table
from places import ON_POSTGRESQL

pytestmark = [pytest.mark.also_oldest, ON_POSTGRESQL]

PROCESSES, ROUNDS = 4, 3
DJANGO = """
import django
from django.conf import settings
from django.db import connection, models
address = psycopg.conninfo.conninfo_to_dict(sys.argv[2])
settings.configure(DATABASES={"default": {
    "ENGINE": "django.db.backends.postgresql", "NAME": address["dbname"], "OPTIONS": address}})
django.setup()
fencedb.follow_owner(connection)

class Wallet(models.Model):
    cents = models.IntegerField()

    class Meta:
        app_label, db_table = "shop", "wallet"

def request():
    wallet = Wallet.objects.get(id=1)
    with key():
        wallet.cents += 1
        wallet.save()
"""
SQLALCHEMY = """
from sqlalchemy import Column, Integer, create_engine, orm
engine = create_engine("postgresql+psycopg://", creator=connect)
fencedb.follow_owner(engine)

class Wallet(orm.declarative_base()):
    __tablename__ = "wallet"
    id, cents = Column(Integer, primary_key=True), Column(Integer)

def request():
    with orm.Session(engine) as db:
        wallet = db.get(Wallet, 1)
        with key():
            wallet.cents += 1
            db.commit()
"""
SERVE = """
def key():
    say("loaded")
    input()
    return session.acquire("app", "wallet", wait="60s")

with fencedb.Session(connect, "60s") as session:
    while True:
        try:
            request()
            say(200)
        except fencedb.StaleObject:
            say(409)
"""


@pytest.mark.parametrize("application", [
    pytest.param(DJANGO, id="django"),
    pytest.param(SQLALCHEMY, id="sqlalchemy", marks=pytest.mark.long)])
def test_every_acknowledged_increment_is_stored(stage, run, application):
    table, statuses = Table(stage), []
    servers = [run(application + SERVE, takes_orders=True) for _ in range(PROCESSES)]
    for _ in range(ROUNDS):
        # All have loaded the wallet before any takes the key, so that every round has a conflict.
        assert [server.answer() for server in servers] == ["loaded"] * PROCESSES
        for server in servers:
            server.order("go")
        statuses += [server.answer() for server in servers]

    assert table.get() == statuses.count("200") >= ROUNDS
    assert set(statuses) == {"200", "409"}
