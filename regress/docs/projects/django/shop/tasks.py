from celery import shared_task
from .models import Order, Report


@shared_task
def report():
    Report.objects.create(orders=Order.objects.count())
