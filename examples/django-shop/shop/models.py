# mypy: disable-error-code="import-not-found"
from django.db import models


class Order(models.Model):
    cents = models.PositiveIntegerField()
    invoice = models.TextField(default="")
