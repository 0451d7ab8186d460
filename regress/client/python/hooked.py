"""An application on each framework and driver that follow_owner takes.

Each has `execute`, which returns the first value, and `transaction`, which nests."""
import contextlib
import os
import sys
from unittest.mock import patch

import psycopg
import pytest
from client.python.applications import address
from client.python.either import do, fencedb, inside

manager = contextlib.asynccontextmanager


class Application:
    db = None  # of the open transaction

    async def execute(self, text):
        if self.db:
            return await self.send(self.db, text)
        async with self.connect(autocommit=True) as db:
            return await self.send(db, text)

    def transaction(self):
        return inside(self.savepoint()) if self.db else self.borrow(autocommit=False)

    @manager
    async def borrow(self, autocommit):
        try:
            async with self.connect(autocommit) as self.db:
                yield
        finally:
            self.db = None


class TracedCursor(psycopg.Cursor):
    """Like some tracers, it sends statements of its own. The hook then takes its longer path."""

    def execute(self, query, *arguments, **options):
        if query.startswith("INSERT"):
            super().execute("SELECT set_config('app.trace', 'a', true)")
        return super().execute(query, *arguments, **options)


class OnPool(Application):
    """`manual` leaves BEGIN to the driver, and COMMIT to the pool."""

    def __init__(self, awaits, manual, **settings):
        self.awaits, self.manual = awaits, manual
        self.settings = {"prepare_threshold": None, **settings}

    @manager
    async def open(self, dsn, **options):
        pools = pytest.importorskip("psycopg_pool")
        kind = pools.AsyncConnectionPool if self.awaits else pools.ConnectionPool
        pool = kind(dsn, min_size=1, open=False, kwargs=self.settings)
        async with inside(fencedb.follow_owner(pool, **options)) as self.pool:
            yield self

    @manager
    async def connect(self, autocommit):
        async with inside(self.pool.connection()) as db:
            flag = autocommit or not self.manual
            await do(db.set_autocommit(flag) if self.awaits else setattr(db, "autocommit", flag))
            async with inside(contextlib.nullcontext() if autocommit or self.manual
                              else db.transaction()):
                yield db

    @manager
    async def savepoint(self):
        if self.manual:  # or it would be the outermost
            await do(self.db.execute("SET LOCAL lock_timeout = 0"))
        async with inside(self.db.transaction()):
            yield

    async def send(self, db, text):
        cursor = await do(db.cursor().execute(text))
        return cursor.description and (await do(cursor.fetchone()) or [None])[0]


class OnSqlalchemy(Application):
    def __init__(self, awaits, driver):
        self.awaits, self.driver = awaits, driver

    @manager
    async def open(self, dsn, **options):
        import sqlalchemy.ext.asyncio
        create = (sqlalchemy.ext.asyncio.create_async_engine if self.awaits
                  else sqlalchemy.create_engine)
        where = address(("", dsn))
        if self.driver == "psycopg":
            where.update(dbname=where.pop("database"), prepare_threshold=None)
        self.engine, self.autocommit = (fencedb.follow_owner(create(
            f"postgresql+{self.driver}://", connect_args=where, isolation_level=level), **options)
            for level in (None, "AUTOCOMMIT"))
        try:
            yield self
        finally:
            await do(self.engine.dispose())
            await do(self.autocommit.dispose())

    def connect(self, autocommit):
        return inside(self.autocommit.connect() if autocommit else self.engine.begin())

    def savepoint(self):
        return self.db.begin_nested()

    async def send(self, db, text):
        result = await do(db.exec_driver_sql(text))
        return result.scalar() if result.returns_rows else None


def note_class():
    from sqlalchemy import Column, Integer, orm

    class Note(orm.declarative_base()):
        __tablename__ = "note"
        n = Column(Integer, primary_key=True)
    return Note


@contextlib.contextmanager
def django_with(dsn, driver="psycopg", aliases=("default",), require_owner=False, **options):
    """Hooks the first alias. Django picks its driver when the backend is first imported."""
    import django.db
    from django.conf import settings
    if not settings.configured:
        settings.configure()
    settings.LOGGING_CONFIG = None  # it would try to mail each error
    django.setup()
    where = address(("", dsn))
    name = where.pop("database")
    databases = {alias: {"ENGINE": "django.db.backends.postgresql", "NAME": name,
                         "OPTIONS": {**where, **options}} for alias in aliases}
    fresh = django.db.ConnectionHandler(databases)
    fresh.settings  # it fills in the defaults
    with pytest.MonkeyPatch.context() as patches:
        for module in [one for one in sys.modules if one.startswith("django.db.backends.postgres")]:
            del sys.modules[module]
        if driver == "psycopg2":
            patches.setitem(sys.modules, "psycopg", None)
        assert fresh[aliases[0]].Database.__name__ == driver
    with patch.dict(vars(django.db.connections), vars(fresh)), patch.dict(
            fencedb._hook.adapter_django.aliases):
        fencedb.follow_owner(django.db.connection, require_owner=require_owner)
        try:
            yield django.db
        finally:
            django.db.connections.close_all()
            for module in [one for one in sys.modules if "django.db.backends.postgres" in one]:
                del sys.modules[module]  # other tests get a backend without the hook


class OnDjango(Application):
    awaits = False

    def __init__(self, driver):
        self.driver = driver

    @manager
    async def open(self, dsn, **options):
        with patch.dict(os.environ, DJANGO_ALLOW_ASYNC_UNSAFE="1"):
            with django_with(dsn, self.driver, **options) as self.django:
                yield self

    def transaction(self):
        return inside(self.django.transaction.atomic())

    async def execute(self, text):
        with self.django.connection.cursor() as cursor:
            cursor.execute(text)
            return cursor.description and (cursor.fetchone() or [None])[0]


POOLS = {"pool": lambda: OnPool(False, False), "pool_manual": lambda: OnPool(False, True),
         "pool_async": lambda: OnPool(True, False), "pool_async_manual": lambda: OnPool(True, True),
         "pool_traced": lambda: OnPool(False, False, cursor_factory=TracedCursor)}
ENGINES = {"sqlalchemy": lambda: OnSqlalchemy(False, "psycopg"),
           "sqlalchemy_psycopg2": lambda: OnSqlalchemy(False, "psycopg2"),
           "sqlalchemy_async": lambda: OnSqlalchemy(True, "psycopg"),
           "sqlalchemy_asyncpg": lambda: OnSqlalchemy(True, "asyncpg")}
DJANGO = {"django": lambda: OnDjango("psycopg"), "django_psycopg2": lambda: OnDjango("psycopg2")}
HOOKED = {**POOLS, **ENGINES, **DJANGO}
