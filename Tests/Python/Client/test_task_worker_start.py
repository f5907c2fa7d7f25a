"""A task worker fetches only once its processes have started, and exits if they cannot."""

import contextlib
import os
import signal
import subprocess
import sys

import pytest
from cluster import PACKAGE, eventually
from fake import LeasingNode

APP = """
import os, pathlib, threading, time
from hero_supervisor import App
app = App("shop")
app.task(abs)

@app.on_process_start
def connect():
    pathlib.Path("started").touch()
    {hook}
"""
WAIT = "while not os.path.exists('go'): time.sleep(0.02)"
FAIL = "raise ConnectionError('no such host: db')"
CAUSE = "error: an on_process_start hook failed: ConnectionError: no such host: db"


@pytest.fixture
def node():
    with LeasingNode() as node:
        node.methods["runner.get"] = lambda params: {"concurrency": 8}
        yield node


@pytest.fixture
def start(node, tmp_path):
    def start(source):
        (tmp_path / "shop.py").write_text(source)
        command = [sys.executable, "-m", "hero_supervisor", "worker", "shop:app", "-c", "2", "--stop-grace", "10m"]
        variables = {**os.environ, "PYTHONPATH": str(PACKAGE), "HERO_SECRET": "key", "HERO_ENDPOINTS": node.endpoint}
        worker = subprocess.Popen(command, cwd=tmp_path, env=variables, stderr=subprocess.PIPE, text=True)
        stack.enter_context(worker)
        stack.callback(worker.kill)
        return worker

    with contextlib.ExitStack() as stack:
        yield start


def work_calls(node):
    return [method for method, _ in node.calls if method.startswith("work.")]


def test_the_first_fetch_follows_the_hooks(node, start, tmp_path):
    start(APP.format(hook=WAIT))
    eventually((tmp_path / "started").exists, "a hook runs")
    assert work_calls(node) == []
    (tmp_path / "go").touch()
    eventually(lambda: work_calls(node), "the worker fetches")


@pytest.mark.parametrize(
    ("source", "last_line"),
    [
        ("import missing", "error: cannot import the app: ModuleNotFoundError: No module named 'missing'"),
        (APP.format(hook=FAIL), CAUSE),
        (APP.format(hook=f"threading.Thread(target=time.sleep, args=[600]).start(); {FAIL}"), CAUSE),
        (APP.format(hook=f"try: os.mkdir('first')\n    except OSError: time.sleep(600)\n    {FAIL}"), CAUSE),
        (APP.format(hook="os._exit(3)"), "error: cannot start the app: the task's process exited with status 3"),
    ],
    ids=["import", "hook", "hook with a thread", "another hook blocks", "exit"],
)
def test_a_failed_start_ends_the_worker_with_its_cause(node, start, source, last_line):
    worker = start(source)
    log = worker.communicate(timeout=60)[1]
    assert log.splitlines()[-1] == last_line, log
    assert (worker.returncode, work_calls(node)) == (1, [])


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_stop_does_not_wait_for_the_hooks(node, start, tmp_path, number):
    worker = start(APP.format(hook=WAIT))
    eventually((tmp_path / "started").exists, "a hook runs")
    worker.send_signal(number)
    assert (worker.wait(60), work_calls(node)) == (0, [])
