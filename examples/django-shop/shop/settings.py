# mypy: disable-error-code="import-not-found"
import os

from django.db import OperationalError

INSTALLED_APPS = ["hero_supervisor.django", "shop"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
USE_TZ = True
TIME_ZONE = "Europe/Berlin"
ROOT_URLCONF = "shop.urls"
ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
# The example signs nothing. A real site sets this through the service's secret_env.
SECRET_KEY = os.environ.get("SECRET_KEY") or os.urandom(32).hex()

# PGHOST, PGPORT, PGUSER and PGPASSWORD supply the rest.
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": os.environ.get("PGDATABASE", "shop"),
        "CONN_MAX_AGE": 600,
    }
}

TASKS = {
    "default": {
        "BACKEND": "hero_supervisor.django.backend.HeroBackend",
        "OPTIONS": {
            "runner": "shop",
            "time_zone": TIME_ZONE,
            "defaults": {"timeout": "1m", "retry_on": [OperationalError], "max_attempts": 10},
            "tasks": {"shop.tasks.invoice_missed_orders": {"cron": "0 3 * * *"}},
        },
    }
}
