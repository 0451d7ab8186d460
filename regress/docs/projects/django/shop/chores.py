import os

from django.db import connection


def expire_carts(tick):
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO sweep VALUES (%s, %s)", [os.getpgrp(), tick])


def send_outbox():
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO relay VALUES (%s)", [os.getpgrp()])
