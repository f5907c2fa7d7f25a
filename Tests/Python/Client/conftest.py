"""Modules share pytest's worker processes, so each must leave its process as it found it."""

import contextlib
import logging
import os
import signal
import sys
import time
from pathlib import Path
from unittest import mock

import pytest

# Modules mostly wait for their nodes.
WORKERS_PER_CORE = 3


def pytest_xdist_auto_num_workers(config):
    modules = {argument.partition("::")[0] for argument in config.args}
    return 0 if len(modules) == 1 else min(len(modules), WORKERS_PER_CORE * len(os.sched_getaffinity(0)))


@pytest.fixture(scope="session", autouse=True)
def no_hero_variables():
    """What is set for other nodes and clients is not meant for these. Modules read their settings on import."""
    others = {name: value for name, value in os.environ.items() if not name.startswith("HERO_")}
    with mock.patch.dict(os.environ, others, clear=True):
        yield


def child_processes():
    commands = {}
    for listing in Path("/proc/self/task").glob("*/children"):
        # Threads and processes may end meanwhile.
        with contextlib.suppress(OSError):
            commands.update((pid, Path(f"/proc/{pid}/cmdline").read_text()) for pid in listing.read_text().split())
    return commands


def process_state():
    logger = logging.getLogger("hero_supervisor")
    django, tracing = sys.modules.get("django.conf"), sys.modules.get("opentelemetry.trace")
    return {
        "environment": {name: value for name, value in os.environ.items() if name != "PYTEST_CURRENT_TEST"},
        "directory": os.getcwd(),
        "import path": list(sys.path),
        "time zone": time.tzname,
        "signal handlers": [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGCHLD)],
        "logging": (logging.root.manager.disable, logging.root.level, logger.level, list(logger.handlers)),
        "Django is configured": bool(django and django.settings.configured),
        "tracer provider": tracing and tracing.get_tracer_provider(),
        "child processes": child_processes(),
    }


@pytest.fixture(scope="module", autouse=True)
def no_leaked_state():
    before = process_state()
    yield
    assert process_state() == before, "the module has changed the process for the modules that follow"
