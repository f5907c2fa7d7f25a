# mypy: disable-error-code="import-not-found"
from django import forms
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import path

from .models import Order
from .orders import place_order


class OrderForm(forms.Form):
    cents = forms.IntegerField(min_value=1, max_value=1_000_000)


def create_order(request: HttpRequest) -> HttpResponse:
    form = OrderForm(request.POST)
    if not form.is_valid():
        return JsonResponse(form.errors, status=400)
    return JsonResponse({"order": place_order(form.cleaned_data["cents"]).pk}, status=201)


def show_order(request: HttpRequest, number: int) -> HttpResponse:
    return JsonResponse({"invoice": get_object_or_404(Order, pk=number).invoice})


urlpatterns = [
    path("orders", create_order),
    path("orders/<int:number>", show_order),
    # It avoids the database, since restarting the server would not end an outage there.
    path("up", lambda request: HttpResponse("ok")),
]
