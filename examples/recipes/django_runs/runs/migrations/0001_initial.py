# mypy: disable-error-code="import,misc"
from django.db import migrations, models

ID = {"auto_created": True, "primary_key": True, "serialize": False, "verbose_name": "ID"}


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel("Document", [
            ("id", models.BigAutoField(**ID)),
            ("path", models.TextField())]),
        migrations.CreateModel("Run", [
            ("id", models.BigAutoField(**ID)),
            ("document", models.ForeignKey("runs.Document", models.PROTECT)),
            ("note", models.TextField(default="")),
            ("state", models.TextField(default="queued")),
            ("words", models.IntegerField(null=True))])]
