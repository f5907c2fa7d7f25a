"""Django in the test's own process."""

import contextlib
import os
import time
from unittest import mock

import django
from django.apps import apps
from django.conf import settings
from django.db import connections
from django.utils.functional import empty


@contextlib.contextmanager
def configured_django(variables):
    """Sets Django up, and then removes its settings: while it has any, every submission consults its connections."""
    assert not apps.ready, "Django cannot load a second project. Run this module in a separate command."
    try:
        with mock.patch.dict(os.environ, variables):
            django.setup()
            try:
                yield
            finally:
                connections.close_all()
    finally:
        settings._wrapped = empty
        # Django has applied its TIME_ZONE to the process.
        time.tzset()
