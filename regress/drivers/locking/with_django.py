import os
import sys

import django
from django.conf import settings
from django.db import Error, connection, transaction

settings.configure(DATABASES={
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}})
django.setup()
print("ready", flush=True)
for lease in sys.stdin:
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute("SELECT fence.fence_lock('wallets', %s, %s)", [7, int(lease)])
            cursor.execute("SELECT cents FROM wallet")
            cents, = cursor.fetchone()
            input("holds\n")
            cursor.execute("UPDATE wallet SET cents = %s", [cents + 1])
        print("committed", flush=True)
    except Error as error:
        print("failed:", repr(error), flush=True)
