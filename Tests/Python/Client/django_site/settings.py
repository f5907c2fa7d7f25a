import os
import sys

INSTALLED_APPS = ["hero_supervisor.django"] + (["django_site"] if sys.version_info >= (3, 10) else [])
USE_TZ, TIME_ZONE = True, "Asia/Tokyo"
DATABASE = {"ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": os.environ["PGPORT"]}
DATABASES = {"default": {**DATABASE, "NAME": "hero", "USER": "hero", "CONN_MAX_AGE": None}}
DATABASES["manual"] = {**DATABASES["default"], "AUTOCOMMIT": False}
OVERRIDES = {
    "django_site.tasks.only_once": {"unique": {"key": "once"}, "run_at": "1h"},
    "django_site.tasks.flaky": {"retry_on": [ConnectionError], "backoff": 0},
    "django_site.tasks.today": {"retry_on": ["failed"], "cron": "0 0 1 1 *"},
}
TASKS = {
    "default": {
        "BACKEND": "hero_supervisor.django.backend.HeroBackend",
        "QUEUES": ["default", "mail"],
        "OPTIONS": {"runner": "site", "patience": 60, "defaults": {"timeout": "2m"}, "tasks": OVERRIDES},
    }
}
if "CRON_ZONE" in os.environ:
    TASKS["default"]["OPTIONS"]["time_zone"] = os.environ["CRON_ZONE"]
