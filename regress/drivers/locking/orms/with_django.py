import os
import sys

import django
from django.conf import settings
from django.db import connection, models, transaction

settings.configure(DATABASES={
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}})
django.setup()


class Wallet(models.Model):
    cents = models.IntegerField()

    class Meta:
        app_label, db_table = "shop", "wallet"


for _ in sys.stdin:
    with transaction.atomic(), connection.cursor() as cursor:
        earlier = Wallet.objects.get(id=7)
        input("read\n")
        cursor.execute("SELECT fence.fence_lock('wallets', 7)")
        wallet = Wallet.objects.get(id=7)
        wallet.cents += 1
        wallet.save()
    print("committed", flush=True)
