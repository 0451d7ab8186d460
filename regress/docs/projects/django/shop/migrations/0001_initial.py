from django.db import migrations, models


def model(name, **fields):
    return migrations.CreateModel(
        name, [("id", models.BigAutoField(primary_key=True)), *fields.items()])


class Migration(migrations.Migration):
    operations = [
        model("Order", settled=models.BooleanField(default=False)),
        model("Invoice", order=models.OneToOneField("shop.Order", models.CASCADE),
              cents=models.IntegerField()),
        model("Report", orders=models.IntegerField())]
