"""Python's application for the part `job`:  job.py django|sqlalchemy plain|hooked URL"""
# Neither the package nor the frameworks are on the path that mypy searches.
# mypy: disable-error-code="import, misc"
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import partial
from typing import Any, NamedTuple

import fencedb
import psycopg
from psycopg.conninfo import conninfo_to_dict


class Application(NamedTuple):
    read: Callable[[int], object]
    write: Callable[[int], object]
    call: Callable[[str], object]
    transaction: Callable[[], AbstractContextManager[Any]]


def with_django(url: str, hooked: bool) -> Application:
    import django
    from django.conf import settings
    from django.db import connection, models, transaction
    address = conninfo_to_dict(url)
    settings.configure(DATABASES={"default": {
        "ENGINE": "django.db.backends.postgresql", "NAME": address["dbname"], "OPTIONS": address}})
    django.setup()
    if hooked:
        fencedb.follow_owner(connection)

    class Item(models.Model):
        id, n = models.IntegerField(primary_key=True), models.IntegerField()

        class Meta:
            app_label, db_table = "job", "item"

    return Application(lambda row: Item.objects.get(id=row),
                       lambda row: Item.objects.filter(id=row).update(n=row),
                       lambda text: connection.cursor().execute(text), transaction.atomic)


def with_sqlalchemy(url: str, hooked: bool) -> Application:
    from sqlalchemy import column, create_engine, table
    engine = create_engine(url.replace(":", "+psycopg:", 1), isolation_level="AUTOCOMMIT")
    db = (fencedb.follow_owner(engine) if hooked else engine).connect()
    item = table("item", column("id"), column("n"))

    @contextmanager
    def transaction() -> Iterator[None]:
        db.commit()  # SQLAlchemy believes in a transaction even in autocommit.
        with db.execution_options(isolation_level="READ COMMITTED").begin():
            yield
        db.execution_options(isolation_level="AUTOCOMMIT")

    return Application(lambda row: db.execute(item.select().where(item.c.id == row)).one(),
                       lambda row: db.execute(item.update().where(item.c.id == row).values(n=row)),
                       db.exec_driver_sql, transaction)


def perform(application: Application, units: list[list[str]]) -> None:
    for steps in units:
        with application.transaction() if len(steps) > 1 else nullcontext():
            for step in steps:
                if step.startswith("SELECT"):
                    application.call(step)
                else:
                    (application.read if step[0] == "r" else application.write)(int(step[1:]))


def main(framework: str, mode: str, url: str) -> None:
    application = {"django": with_django, "sqlalchemy": with_sqlalchemy}[framework](
        url, mode == "hooked")
    with ExitStack() as opened:
        if mode == "hooked":
            session = opened.enter_context(
                fencedb.Session(partial(psycopg.connect, url), lease=3600))
        for tick, line in enumerate(sys.stdin):
            guard, *texts = line.strip().split(";")
            units = [text.split(",") for text in texts]
            began = time.process_time()
            with session.once("bench", os.getpid(), tick) if guard == "once" else nullcontext():
                perform(application, units)
            print(1000 * (time.process_time() - began), flush=True)


main(*sys.argv[1:])
