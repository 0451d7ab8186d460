"""A table for the tests of objects that were read before the key, and its models."""
import datetime
import enum
import functools
import sys
import types

import pytest
from client.python.either import fencedb

# The columns `share`, `code` and `fee` are narrower than the models say, as in a legacy table.
TABLES = ("""CREATE TABLE public.wallet(
    id int PRIMARY KEY, cents int DEFAULT 0, name text DEFAULT 'a', settled bool DEFAULT false,
    token uuid, price numeric(8, 2) DEFAULT 0, share real DEFAULT 0, code char(4),
    fee numeric(8, 2), state text DEFAULT 'NEW', data jsonb DEFAULT '{}', paid timestamptz,
    touched timestamptz, parent_id int, version int DEFAULT 1, fees numeric(8, 2)[],
    trial interval, opens time, ends date)""",
          "CREATE TABLE public.savings(wallet_ptr_id int PRIMARY KEY, rate int DEFAULT 0)",
          "CREATE TABLE public.member(id int PRIMARY KEY, password text, last_login timestamptz)",
          "GRANT ALL ON wallet, savings, member TO PUBLIC",
          "INSERT INTO wallet(id) VALUES (1), (2)", "INSERT INTO savings VALUES (2)")
# Each is a column, what it holds when it is read, and what the previous owner then stores.
CHANGES = [("cents", "0", "100"), ("name", "'a'", "'a '"), ("settled", "false", "true"),
           ("token", "gen_random_uuid()", "gen_random_uuid()"), ("price", "1.00", "1.01"),
           ("share", "0.5", "0.5000001"), ("cents", "NULL", "0"), ("name", "''", "NULL"),
           ("state", "'NEW'", "'PAID'"), ("paid", "NULL", "now()"), ("paid", "now()", "NULL"),
           ("data", "'{}'", """'{"paid": true}'"""),
           ("data", """'{"a": [{"b": 1}]}'""", """'{"a": [{"b": 2}]}'"""),
           ("data", """'{"a": 1}'""", """'{"a": true}'"""),
           ("fees", "'{1}'", "'{1, 2}'"), ("fees", "'{1, 2}'", "'{2, 1}'"),
           ("trial", "'1 day'", "'2 days'"), ("opens", "'09:00'", "'09:30'"),
           ("paid", "now() + '10 days'", "now() + '20 days'"),
           ("ends", "current_date - 1", "current_date + 9")]
# Each is a value that the database stores in another form.
CONVERTED = {"data": {1: (2, 3)}, "fees": [1.005], "ends": datetime.datetime(2999, 1, 1)}
# A column may go from the first to the second without a key, as last_login does.
STAMPS = ("paid = now() - interval '1 hour', ends = current_date - 1",
          "paid = now(), ends = CAST(now() AT TIME ZONE 'Pacific/Kiritimati' AS date)")
stale = functools.partial(pytest.raises, fencedb.StaleObject)


class State(enum.Enum):
    NEW, PAID, VOID = 1, 2, 3


class Table:
    """It stands for the key's previous owner, and for an observer."""

    def __init__(self, stage):
        self.rows = stage.rows
        for statement in TABLES:
            self.rows(statement)

    def set(self, assignments, wallet=1):
        self.rows(f"UPDATE wallet SET {assignments} WHERE id = {wallet}")

    def get(self, column="cents", wallet=1):
        [(value,)] = self.rows(f"SELECT {column} FROM wallet WHERE id = {wallet}")
        return value


@functools.cache
def django_models():
    from django.apps import AppConfig, apps
    from django.contrib.auth.base_user import AbstractBaseUser
    from django.contrib.postgres.fields import ArrayField
    from django.db import models

    def meta(table):
        return type("Meta", (), {"app_label": "wallets", "db_table": table})

    # Copies and pickles find their model through its application.
    apps.app_configs["wallets"] = app = AppConfig("wallets", sys.modules[__name__])
    app.apps, app.models = apps, apps.all_models["wallets"]

    class Wallet(models.Model):
        id, cents = models.IntegerField(primary_key=True), models.IntegerField(null=True)
        name, settled = models.TextField(null=True), models.BooleanField(null=True)
        token, share = models.UUIDField(null=True), models.FloatField(null=True)
        price = models.DecimalField(max_digits=8, decimal_places=2, null=True)
        code, state = models.CharField(max_length=4, null=True), models.TextField(null=True)
        data, paid = models.JSONField(null=True), models.DateTimeField(null=True)
        fees = ArrayField(models.DecimalField(max_digits=8, decimal_places=2), null=True)
        trial, opens = models.DurationField(null=True), models.TimeField(null=True)
        ends = models.DateField(null=True)
        touched = models.DateTimeField(auto_now=True)
        parent = models.ForeignKey("self", models.DO_NOTHING, null=True, related_name="+")
        Meta = meta("wallet")

    class Savings(Wallet):
        rate, Meta = models.IntegerField(), meta("savings")

    class Custom(Wallet):
        class Meta:
            app_label, proxy = "wallets", True

        @classmethod
        def from_db(cls, db, field_names, values, **_):
            wallet = cls(*values)
            wallet._state.adding, wallet._state.db = False, db
            return wallet

    class Member(AbstractBaseUser):
        id, Meta = models.IntegerField(primary_key=True), meta("member")
        USERNAME_FIELD = "id"

    return types.SimpleNamespace(Wallet=Wallet, Savings=Savings, Custom=Custom, Member=Member)


@functools.cache
def sqlalchemy_models():
    import sqlalchemy as sql
    from sqlalchemy import Column, orm
    from sqlalchemy.dialects.postgresql import JSONB
    from sqlalchemy.ext.mutable import MutableDict

    class Lower(sql.TypeDecorator):
        impl, cache_ok = sql.Text, True

        def process_bind_param(self, value, dialect):
            return value and value.lower()

    base = orm.declarative_base()

    class Wallet(base):
        __tablename__, __qualname__ = "wallet", "MappedWallet"
        id, cents = Column(sql.Integer, primary_key=True), Column(sql.Integer)
        name, settled, token = Column(Lower), Column(sql.Boolean), Column(sql.Uuid)
        price, share, fee = Column(sql.Numeric(8, 2)), Column(sql.Float), Column(sql.Numeric)
        code, state = Column(sql.String), Column(sql.Enum(State, native_enum=False))
        data = Column(MutableDict.as_mutable(JSONB))
        paid, ends = Column(sql.DateTime(timezone=True)), Column(sql.Date)
        fees = Column(sql.ARRAY(sql.Numeric))
        trial, opens = Column(sql.Interval), Column(sql.Time)
        parent_id = Column(sql.ForeignKey("wallet.id"))
        parent = orm.relationship("Wallet", remote_side=id)

    class Savings(Wallet):
        __tablename__ = "savings"
        wallet_ptr_id = Column(sql.ForeignKey("wallet.id"), primary_key=True)
        rate = Column(sql.Integer)

    class Versioned(orm.declarative_base()):
        __tablename__ = "wallet"
        id, cents = Column(sql.Integer, primary_key=True), Column(sql.Integer)
        version = Column(sql.Integer)
        __mapper_args__ = {"version_id_col": version}

    globals()["MappedWallet"] = Wallet  # There, pickle finds it.
    return types.SimpleNamespace(Wallet=Wallet, Savings=Savings, Versioned=Versioned)
