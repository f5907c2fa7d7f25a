# mypy: disable-error-code="import-not-found"
"""The Django application of `django_site.py`. The file `version` holds its number, and may call it broken."""

import os
import sys
from pathlib import Path

from django.conf import settings
from django.core.management import execute_from_command_line
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, JsonResponse
from django.urls import path
from hero_supervisor import App

VERSION, *FLAWS = Path("version").read_text().split()
app = App("mailer")
settings.configure(
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["*"],
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{os.environ['STATE']}/db.sqlite3"}},
)


@app.task(name="mail", max_attempts=1)
def mail(version: str) -> None:
    """Behaves as if each version had added a parameter: it serves older callers, but no newer ones."""
    if int(version) > int(VERSION):
        raise TypeError("mail() got an unexpected keyword argument")


def send_mail(request: HttpRequest) -> JsonResponse:
    return JsonResponse({"task": mail.submit(VERSION).id})


urlpatterns = [path("mail", send_mail), path("up", lambda request: JsonResponse({"version": VERSION}))]


def application() -> object:
    if FLAWS:
        raise ImportError("this version cannot start")
    return get_wsgi_application()


if __name__ == "__main__":
    execute_from_command_line(sys.argv)
