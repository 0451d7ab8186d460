"""Applies a Django migration of three AlterField operations to the table of test_migrations.py.

Django updates the rows whenever a field with a default becomes NOT NULL, all in one transaction."""
import os

import django
from django.conf import settings
from django.db import connection, migrations, models
from django.db.migrations.state import ModelState, ProjectState

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql",
                                          "NAME": os.environ["PGDATABASE"]}})
django.setup()
state = ProjectState()
state.add_model(ModelState("app", "t", [
    ("id", models.IntegerField(primary_key=True)),
    *((name, models.TextField(null=True)) for name in ("amount", "state", "note"))],
    {"db_table": "t"}))
migration = migrations.Migration("0002", "app")
migration.operations = [
    migrations.AlterField("t", "note", models.TextField(default="")),
    migrations.AlterField("t", "amount", models.IntegerField(null=True)),
    migrations.AlterField("t", "amount", models.IntegerField(default=0))]
with connection.schema_editor() as editor:
    migration.apply(state, editor)
