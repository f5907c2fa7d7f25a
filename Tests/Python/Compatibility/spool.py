"""A result in the spool, which exists since 0.6.0."""

import contextlib
import fcntl
import sqlite3
import subprocess

from live_nodes import ENVIRONMENT, PATIENCE, postgres_program, wait_for

from . import attachments
from .facts import values

JOB = "spooled"


def fill(node):
    """Leaves a job in a worker service. Returns an open file, whose lock keeps that job from ending."""
    gate = node.sandbox.enter_context(open(node.sandbox.path / "spool.gate", "w"))
    fcntl.flock(gate, fcntl.LOCK_EX)
    node.call("register_runner", name=JOB, queue=JOB)
    node.call("runner.update", name=JOB, workers="remote", lease_seconds=3600)
    worker = f'exec "$PROGRAM" worker --runner {JOB}'
    node.call("service.create", name=JOB, runner=JOB, executor="cli", payload=worker, worker=True)
    # A second execution would print another process id.
    script = f"echo ready >&2; flock --shared {gate.name} true; echo $$; echo end >&2; seq 1000 >out"
    node.cli("job", "submit", "--runner", JOB, "--id", JOB, "--artifact", "out", script)
    wait_for("the job of the worker", lambda: node.call("job.logs", job_id=JOB, stream="stderr")["data"])
    return gate


@contextlib.contextmanager
def locked(path):
    with contextlib.closing(sqlite3.connect(path, timeout=PATIENCE)) as connection:
        connection.execute("BEGIN IMMEDIATE")
        yield


@contextlib.contextmanager
def disconnected(url):
    server, _, name = url.rpartition("/")

    def run(statement):
        command = [postgres_program("psql"), "-X", "-c", statement, f"{server}/postgres"]
        subprocess.check_output(command, env=ENVIRONMENT)

    run(f"ALTER DATABASE {name} ALLOW_CONNECTIONS false")
    run(f"SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = '{name}'")
    yield
    run(f"ALTER DATABASE {name} ALLOW_CONNECTIONS true")


def kill_with_result(node, url, gate):
    """The job ends while the node cannot write to its store."""
    with disconnected(url) if url else locked(node.data / "jobs.db"):
        gate.close()
        wait_for("a result in the spool", lambda: list(node.data.glob("spool/*.result")))
        node.process.kill()
        node.process.wait()


def collect(node):
    yield from values(f"job {JOB} ends: result", node.call("job.result", job_id=JOB))
    yield f"job {JOB} ends in attempt {node.call('job.get', job_id=JOB)['attempt']}"
    yield f"stderr of job {JOB}: {node.call('job.logs', job_id=JOB, stream='stderr')['data']!r}"
    yield from attachments.artifacts(node, JOB, JOB)
