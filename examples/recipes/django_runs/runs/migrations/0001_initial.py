# mypy: disable-error-code="import,misc"
from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel("Document", [
            ("id", models.BigAutoField(primary_key=True)),
            ("path", models.TextField())]),
        migrations.CreateModel("Run", [
            ("id", models.BigAutoField(primary_key=True)),
            ("document", models.ForeignKey("Document", models.PROTECT)),
            ("note", models.TextField(default="")),
            ("state", models.TextField(default="queued")),
            ("words", models.IntegerField(null=True))])]
