# mypy: disable-error-code="import-not-found"

from django.apps import AppConfig


class HeroSupervisorConfig(AppConfig):
    name = "hero_supervisor.django"
    label = "hero_supervisor"
    verbose_name = "Hero Supervisor"
