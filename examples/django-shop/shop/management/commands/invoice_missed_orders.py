# mypy: disable-error-code="import-not-found"
from django.core.management.base import BaseCommand

from ...models import Order
from ...tasks import write_invoice


class Command(BaseCommand):
    help = "Covers a crash between an order's commit and the submission of its task."

    def handle(self, **options: object) -> None:
        for order_id in Order.objects.filter(invoice="").values_list("pk", flat=True):
            self.stdout.write(write_invoice.call(order_id))
