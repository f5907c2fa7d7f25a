"""How long callers wait for -32009 while PostgreSQL is blocked. The promise is five seconds, however many call."""
import collections
import contextlib
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

from .. import report
from ..figures import number
from ..load import job
from ..node import call
from . import nodes

ROUNDS = 20
PAUSE_SECONDS = 0.35


def measure(run, stack):
    for fault in (locked, frozen):
        database = f"refusals_{fault.__name__}"
        with nodes.start(run.binary, nodes.postgres(run.postgres.create(database))) as node:
            node.rpc("jobs.create", {"job": job("stored", "echo")})
            answers = collections.defaultdict(list)
            with run.postgres.connect(database) as connection, fault(run.postgres, connection):
                with ThreadPoolExecutor(ROUNDS * len(calls(0))) as callers:
                    for index in range(run.count(ROUNDS)):
                        for method, params in calls(index).items():
                            answers[method].append(callers.submit(ask, node, method, params))
                        time.sleep(PAUSE_SECONDS)
            for method, futures in answers.items():
                seconds, outcomes = zip(*(future.result() for future in futures))
                cells = {"database": fault.__name__, "method": method, "answers": ", ".join(sorted(set(outcomes)))}
                report.show({**cells, "slowest, s": number(max(seconds))})


def calls(index):
    return {
        "jobs.create": {"job": job(f"created-{index}", "echo")},
        "job.start": {"job_id": "stored"},
        "job.status": ["stored"],
        "job.get": ["stored"],
        "job.logs": ["stored"],
        "jobs.query": [],
        "jobs.list": [],
        "job.delete": {"job_id": "stored"},
        "get_all_runner_status": [],
        "cluster.status": [],
        "register_runner": {"name": f"runner-{index}", "queue": "q"},
    }


def ask(node, method, params):
    with contextlib.closing(node.connect()) as connection:
        seconds, answer = connection.post(call(method, params))
    return seconds, str(answer["error"]["code"]) if "error" in answer else "result"


@contextlib.contextmanager
def locked(server, connection):
    with connection.transaction():
        connection.execute("LOCK TABLE hero_jobs")
        yield


@contextlib.contextmanager
def frozen(server, connection):
    backends = connection.execute("SELECT pid FROM pg_stat_activity WHERE application_name LIKE 'hero-%'")
    with contextlib.ExitStack() as stopped:
        for pid in [server.pid, *(row[0] for row in backends)]:
            os.kill(pid, signal.SIGSTOP)
            stopped.callback(os.kill, pid, signal.SIGCONT)
        yield
