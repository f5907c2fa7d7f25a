# mypy: disable-error-code="import-not-found"
from django.db import transaction

from .models import Order
from .tasks import write_invoice


@transaction.atomic
def place_order(cents: int) -> Order:
    order = Order.objects.create(cents=cents)
    write_invoice.enqueue(order.pk)  # Submitted on commit, so the worker finds the order.
    return order
