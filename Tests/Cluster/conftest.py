"""Fixtures of the cluster tests. One PostgreSQL server serves the run, with a new database for each use."""

import itertools

import pytest
from harness import Gates, sql
from live_nodes import STORES, Sandbox

pytest.register_assert_rewrite("guarantees")


@pytest.fixture(scope="session")
def new_store():
    """A function from "sqlite" or "postgres" to the `store` settings of an empty store."""
    with Sandbox() as sandbox:
        servers, numbers = [], itertools.count()

        def make(kind):
            if kind == "sqlite":
                return sandbox.store(kind)
            if not servers:
                servers.append(sandbox.store(kind)["postgres"]["url"])
            number = next(numbers)
            sql(servers[0], f"CREATE DATABASE hero{number}")
            return {"postgres": {"url": f"{servers[0]}{number}"}}

        yield make


@pytest.fixture(params=STORES)
def store(request, new_store):
    """Runs the test once for each store."""
    return new_store(request.param)


@pytest.fixture
def sandbox():
    with Sandbox() as sandbox:
        yield sandbox
        # pytest shows this only for a failed test.
        for log in sorted(sandbox.path.glob("*.log")):
            print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-25:], sep="\n")


@pytest.fixture
def gates(sandbox):
    return Gates(sandbox)
