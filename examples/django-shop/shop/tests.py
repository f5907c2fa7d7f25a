# mypy: disable-error-code="import-not-found"
from django.test import TestCase
from hero_supervisor import testing

from .orders import place_order


class OrderTests(TestCase):
    def test_an_order_gets_an_invoice(self) -> None:
        with testing.eager(propagate=True), self.captureOnCommitCallbacks(execute=True):
            order = place_order(1250)
        order.refresh_from_db()
        self.assertEqual(order.invoice, f"Invoice {order.pk}: 12.50 EUR")
