# mypy: disable-error-code="import-not-found"
from .models import Order

try:
    from django.tasks import task
except ImportError:  # Before Django 6.0.
    from django_tasks import task


@task
def write_invoice(order_id: int) -> str:
    """Safe to repeat: every attempt writes the same text."""
    order = Order.objects.get(pk=order_id)
    order.invoice = f"Invoice {order.pk}: {order.cents / 100:.2f} EUR"
    order.save(update_fields=["invoice"])
    return order.invoice
