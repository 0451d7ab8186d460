"""The application for the part `objects`:  loader.py django|sqlalchemy plain|hooked URL

A line of its input has a model, the rows of a query, and the number of queries. It answers with the
microseconds of CPU for a row."""
# Neither the package nor the frameworks are on the path that mypy searches.
# mypy: disable-error-code="import, misc, valid-type"
import sys
import time
from collections.abc import Callable
from typing import Any

import fencedb
from psycopg.conninfo import conninfo_to_dict

type Load = Callable[[str, int], list[Any]]


def with_django(url: str, hooked: bool) -> Load:
    import django
    from django.conf import settings
    from django.db import connection, models
    address = conninfo_to_dict(url)
    settings.configure(DATABASES={"default": {
        "ENGINE": "django.db.backends.postgresql", "NAME": address["dbname"], "OPTIONS": address}})
    django.setup()
    if hooked:
        fencedb.follow_owner(connection)

    class Item(models.Model):
        id, n = models.IntegerField(primary_key=True), models.IntegerField()

        class Meta:
            abstract, app_label, db_table = True, "objects", "item"

    class Narrow(Item):
        pass

    class Wide(Item):
        name, open, made = models.TextField(), models.BooleanField(), models.DateTimeField()
        price = models.DecimalField(max_digits=8, decimal_places=2)

    kinds = {"Narrow": Narrow, "Wide": Wide}
    return lambda model, rows: list(kinds[model].objects.filter(id__lte=rows))


def with_sqlalchemy(url: str, hooked: bool) -> Load:
    import sqlalchemy as sql
    from sqlalchemy import Column, orm
    engine = sql.create_engine(url.replace(":", "+psycopg:", 1))
    if hooked:
        fencedb.follow_owner(engine)

    class Item:
        __tablename__ = "item"
        id, n = Column(sql.Integer, primary_key=True), Column(sql.Integer)

    class Narrow(Item, orm.declarative_base()):
        pass

    class Wide(Item, orm.declarative_base()):
        name, open, made = Column(sql.Text), Column(sql.Boolean), Column(sql.DateTime(True))
        price = Column(sql.Numeric)

    def load(model: str, rows: int) -> list[Any]:
        kind: Any = Narrow if model == "Narrow" else Wide
        with orm.Session(engine) as session:
            return list(session.scalars(sql.select(kind).where(kind.id <= rows)))
    return load


def main(framework: str, mode: str, url: str) -> None:
    load = (with_django if framework == "django" else with_sqlalchemy)(url, mode == "hooked")
    for line in sys.stdin:
        model, rows, queries = line.split()
        began = time.process_time()
        loaded = sum(len(load(model, int(rows))) for _ in range(int(queries)))
        print(1e6 * (time.process_time() - began) / loaded, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
