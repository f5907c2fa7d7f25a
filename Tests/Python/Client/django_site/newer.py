"""A module that was deployed after the worker had loaded `tasks`."""

from .tasks import added_later

__all__ = ["added_later"]
