# mypy: disable-error-code="import-not-found"
import os

from django.db import OperationalError

INSTALLED_APPS = ["hero_supervisor.django", "shop"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
USE_TZ = True
TIME_ZONE = "Europe/Berlin"
ROOT_URLCONF = "shop.urls"
ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
# From secret_env in hero.yaml. Without it, Django refuses to sign anything.
SECRET_KEY = os.environ.get("SECRET_KEY", "")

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
            "defaults": {"timeout": "1m", "retry_on": [OperationalError], "max_attempts": 10},
        },
    }
}
