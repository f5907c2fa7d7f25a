"""Fixtures that pytest loads when the package is installed."""
# mypy: disable-error-code="import-not-found"

from __future__ import annotations

from collections.abc import Iterator

import pytest

from . import testing


@pytest.fixture
def eager_tasks() -> Iterator[testing.TaskQueue]:
    """Runs Hero Supervisor tasks in this process when they are submitted."""
    with testing.eager() as queue:
        yield queue


@pytest.fixture
def recorded_tasks() -> Iterator[testing.TaskQueue]:
    """Records the Hero Supervisor tasks that are submitted, and runs them on `run()`."""
    with testing.recording() as queue:
        yield queue
