# mypy: disable-error-code="import,misc"
from django.db import connection, migrations

from runs import fence


def protect(*_: object) -> None:
    if connection.vendor == "sqlite":  # on PostgreSQL, an administrator has installed Fence
        fence.call("fence_install")
    fence.call("fence_protect", "runs_run", "runs", '["id"]')
    fence.call("fence_protect_columns", "runs_run", '["state", "words"]', "anyone")


class Migration(migrations.Migration):
    dependencies = [("runs", "0001_initial")]
    operations = [migrations.RunPython(protect)]
