"""The class of the backend's tasks."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Any, Optional

from ._api import base

_DJANGO_FIELDS = frozenset(field.name for field in dataclasses.fields(base.Task))


@dataclasses.dataclass(frozen=True, init=False, repr=False)
class Task(base.Task):
    """One of Django's tasks, with the options that `@task` has passed on, such as `timeout`."""

    options: Optional[Mapping[str, Any]] = dataclasses.field(default=None, hash=False)

    def __init__(self, *, options: Optional[Mapping[str, Any]] = None, **given: Any) -> None:
        others = {name: given.pop(name) for name in list(given) if name not in _DJANGO_FIELDS}
        object.__setattr__(self, "options", {**(options or {}), **others})
        super().__init__(**given)
