from django.db import models


class Order(models.Model):
    settled = models.BooleanField(default=False)


class Invoice(models.Model):
    order = models.OneToOneField(Order, models.CASCADE)
    cents = models.IntegerField()


class Report(models.Model):
    orders = models.IntegerField()
