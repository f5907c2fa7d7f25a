"""Fixtures of the cluster tests. Each worker has one PostgreSQL server, with a new database for each use."""

import http.server
import json
import os
import threading

import pytest
from freezes import Freezer
from harness import Cluster, Gates, Stores
from live_nodes import STORES, Sandbox

pytest.register_assert_rewrite("guarantees")


@pytest.fixture(scope="session", autouse=True)
def freezer():
    """None unless HERO_FREEZE is set."""
    seconds = float(os.environ.get("HERO_FREEZE") or 0)
    freezer = Freezer(seconds, os.environ.get("HERO_SEED", "1")) if seconds else None
    with pytest.MonkeyPatch.context() as patch:
        if freezer:
            freezer.watch(patch)
        yield freezer


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    Cluster.must_be_patient = not item.get_closest_marker("timing")


def pytest_runtest_teardown():
    Cluster.must_be_patient = False


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_call(item):
    freezer = item.funcargs.get("freezer")
    if not freezer or item.get_closest_marker("timing"):
        yield
        return
    # A test that starts its own nodes makes many calls, and one that shares them may make only a few.
    with freezer.during(item.name, calls=12 if "sandbox" in item.fixturenames else 3):
        yield


@pytest.fixture(scope="session")
def new_store():
    """A function from "sqlite" or "postgres" to the `store` settings of an empty store."""
    with Sandbox() as sandbox:
        yield Stores(sandbox)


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


@pytest.fixture
def receiver():
    """A webhook receiver that fails until `is_up` is set."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            is_up = server.is_up
            (server.accepted if is_up else server.refused)[message["data"]["job"]] = self.headers["webhook-id"], message
            self.send_response(204 if is_up else 500)
            self.end_headers()

        def log_message(self, *_):
            pass

    class Server(http.server.HTTPServer):
        request_queue_size = 64

    with Server(("127.0.0.1", 0), Handler) as server:
        server.is_up, server.accepted, server.refused = False, {}, {}
        url = f"http://127.0.0.1:{server.server_port}/"
        server.config = {"webhooks": [{"name": "hook", "url": url, "secret": "s" * 32, "allow_private": True}]}
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server
        server.shutdown()
