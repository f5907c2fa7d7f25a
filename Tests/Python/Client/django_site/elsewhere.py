"""A module that discovery does not import."""

from .tasks import api


@api.task(priority=3)
def double(value):
    return 2 * value
