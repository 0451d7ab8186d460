"""Renames the state "finished" to "done"."""
# mypy: disable-error-code="import,misc"
from typing import Any

from django.db import migrations

from runs import fence


def backfill(apps: Any, _: object) -> None:
    # An override does not stop owners, but no worker writes a finished run.
    fence.call("fence_override", "runs_run")
    apps.get_model("runs", "Run").objects.filter(state="finished").update(state="done")


class Migration(migrations.Migration):
    dependencies = [("runs", "0002_protect")]
    operations = [migrations.RunPython(backfill)]
