"""Remote workers on this machine, 64 of them, that fetch empty jobs and finish them: each job is recorded as started before
it is answered, and as ended before the next is fetched. Beside them `job.run` of `echo`, whose record is written once, and
beanstalkd. And how soon a worker that waits has a job."""
import os
import threading
import time

from ..figures import row
from ..load import Target, call, job, job_run, load_in_turn

from . import beanstalk, nodes, servers

WORKERS = 64
ECHO, FETCHED = f"job.run echo, {WORKERS} connections", f"empty jobs, {WORKERS} workers"
# What jobs.submit takes at once.
AT_ONCE = 10_000


def measure(run, stack):
    port, pid = servers.beanstalkd(run.home, stack)
    targets, remote = {}, {}
    for build in run.builds:

        def start(kind, workers, binary=build.binary, name=build.name):
            store = nodes.sqlite(os.path.join(run.home, f"{kind}-{name}.db"))
            return nodes.start(binary, store, stack, workers=workers)

        node = start("echo", "local")
        targets[ECHO, build.name] = Target(node.port, job_run(node.secret, "echo"), [node.pid], jobs_at=node)
        node = remote[build.name] = start("workers", "remote")
        targets[FETCHED, build.name] = target(node)
    for n in range(run.rounds):
        run.figures.add(FETCHED, "beanstalkd -f 0", beanstalk.load_beanstalkd(port, pid, WORKERS, run.seconds))
        for (figure, build), found in load_in_turn(
            targets, '"result":', 10_000 // (10 if run.is_quick else 1), WORKERS, f"r{n}", n, is_coarse=run.is_quick
        ).items():
            run.figures.add(figure, build, found)
    run.figures.show(ECHO)
    run.figures.show(FETCHED)
    rates = run.figures.of(FETCHED, "node", "rate")
    for words, figure, who, aim in (
        ("job.run echo", ECHO, "node", "0.5"),
        ("beanstalkd -f 0", FETCHED, "beanstalkd -f 0", "1"),
    ):
        row(
            f"workers / {words}", [a / b for a, b in zip(rates, run.figures.of(figure, who, "rate"))], f"at least {aim}"
        )
    row("from the call to a waiting worker", waits(remote["node"], 10 if run.is_quick else 200), "at most 5", " ms")


def target(node):
    """A load of workers that fetch a job and finish it."""
    return Target(
        node.port,
        call("work.fetch", fetch(node)),
        [node.pid],
        jobs_at=node,
        then=call("work.finish", {"secret": node.secret, "lease": "LEASE", "success": ""}),
        prepare=filling(node),
    )


def fetch(node):
    return {"secret": node.secret, "runner": "bench", "worker": "bench", "wait_seconds": 60}


def filling(node):
    """Puts as many jobs into the queue as will be fetched."""

    def fill(count, tag):
        jobs = [job(f"{tag}-{n}", "echo") for n in range(count)]
        for start in range(0, count, AT_ONCE):
            answers = node.rpc("jobs.submit", {"secret": node.secret, "jobs": jobs[start : start + AT_ONCE]})
            if any("error" in answer for answer in answers):
                raise SystemExit(f"no figure: {answers}")

    return fill


def waits(node, count):
    """Milliseconds from the beginning of a call that queues a job until a worker that waited has it."""
    worker, took = node.connect(), []
    for n in range(count):
        fetched = {}

        def wait(fetched=fetched):
            fetched["jobs"] = worker.post(call("work.fetch", fetch(node)))[1]["result"]
            fetched["at"] = time.perf_counter()

        thread = threading.Thread(target=wait)
        thread.start()
        # It waits by then: the pause is not what is measured.
        time.sleep(0.01)
        started = time.perf_counter()
        node.rpc("jobs.submit", {"secret": node.secret, "jobs": [job(f"wait-{n}", "echo")]})
        thread.join()
        took.append((fetched["at"] - started) * 1e3)
        node.rpc("work.finish", {"secret": node.secret, "lease": fetched["jobs"][0]["lease"], "success": ""})
    worker.close()
    return took
