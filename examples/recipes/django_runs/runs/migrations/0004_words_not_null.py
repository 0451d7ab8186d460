# mypy: disable-error-code="import,misc"
from django.db import migrations, models

from runs import fence


class Migration(migrations.Migration):
    dependencies = [("runs", "0003_backfill_state")]
    operations = [
        # On PostgreSQL, Django replaces the NULLs with an UPDATE.
        migrations.RunPython(lambda *_: fence.call("fence_override", "runs_run"),
                             migrations.RunPython.noop),
        migrations.AlterField("Run", "words", models.IntegerField(default=0))]
