import datetime
import json

from django.db import connection, models, transaction
from django.utils import timezone


class Order(models.Model):
    email = models.TextField()


def send_mail(address, template, deliver_at=None):
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT pgcursus.publish('mails', payload => %s::jsonb, event_type => %s, deliver_at => %s)",
            [json.dumps({"to": address}), template, deliver_at],
        )


@transaction.atomic
def place_order(email):
    order = Order.objects.create(email=email)
    send_mail(email, "confirmation")
    send_mail(email, "review_request", deliver_at=timezone.now() + datetime.timedelta(days=7))
    return order
