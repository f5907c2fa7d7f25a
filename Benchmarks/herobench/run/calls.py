"""Loads a node and the ceilings of this machine in turn, and prints figures, and ratios against the aims.

Every figure that is compared comes from the same round, seconds apart. Nothing here passes or fails, unless --strict: it
prints. Only a call that fails ends it.
"""
import contextlib
import os
import re
import resource
import statistics
import subprocess
import tempfile
import time
from functools import partial

from .. import processes
from ..figures import row
from ..load import PROGRAMS, SLICES, Load, Target, in_turn, job, job_run, load_in_turn
from ..node import Node, call, free_port, resident_mib, wait_for
from ..processor_time import Stopwatch


IN_FLIGHT = 16
# Rounds of the filled queue for each round of the other figures.
BACKLOG_ROUNDS = 4
CEILING = "fixed answer, 32 connections"
LISTING, STATUS = "list_runners, 32 connections", "job.status, 32 connections"
SECURE = "list_runners by TLS, 32 connections"
ECHO, ECHO_ALONE = "job.run echo, 64 connections", "job.run echo, 1 connection"
TRUE, TRUE_ALONE = "job.run /bin/true, 64 connections", "job.run /bin/true, 1 connection"
BACKLOG = f"/bin/true from a filled queue, {IN_FLIGHT} at a time"
BARE, LAUNCHED, HOUSED = "posix_spawn (C)", "launcher (C)", "launcher and workspace (C)"
REUSED = "reused launcher and workspace (C)"
START = "start with a new data directory"


def measure(options, figures):
    idle = measure_calls(options, figures)
    starts = measure_starts(options, figures)
    for figure in (CEILING, LISTING, SECURE, STATUS, ECHO, ECHO_ALONE, TRUE, TRUE_ALONE, BACKLOG):
        figures.show(figure)
    show_ratios(figures)
    for build in options.builds:
        row(f"{build.name}: resident when idle", [whole for whole, _ in idle[build.name]], "-", " MiB")
        row(f"{build.name}: of that, not mapped from files", [own for _, own in idle[build.name]], "-", " MiB")
        row(f"{build.name}: exec to ready, a new data directory", [ms for ms, _ in starts[build.name]], "-", " ms")
        row(f"{build.name}: CPU time of that start", [cpu for _, cpu in starts[build.name]], "-", " ms")
        show_restarts(build, options.rounds, 500 if options.quick else 100_000)


def measure_calls(options, figures):
    """Answers the idle memory of each build as well."""
    idle = {build.name: [] for build in options.builds}
    for n in range(options.rounds):
        print(f"  round {n + 1} of {options.rounds}", flush=True)
        with contextlib.ExitStack() as stack:
            # Each round has processes of its own: one can be a few percent faster than another of the same build for as
            # long as it runs, which would be taken for a difference of the builds.
            nodes = {}
            for build in options.builds:
                nodes[build.name] = Node.standalone(build.binary)
                stack.callback(nodes[build.name].stop)
            time.sleep(0.5)
            for name, node in nodes.items():
                idle[name].append((node.resident_mib(), resident_mib(node.pid, "RssAnon")))
                node.rpc("job.run", {"secret": node.secret, "job": job("known", "echo", "hello")})
            measure_round(options, figures, nodes, n, stack)
    return idle


def measure_round(options, figures, nodes, n, stack):
    part, slices = (25, 2) if options.quick else (1, SLICES)
    port = free_port()
    limit = processes.start([os.path.join(PROGRAMS, "http_limit"), str(port)])
    stack.callback(processes.end, limit)
    wait_for(port, limit)
    listing, status = call("list_runners", []), call("job.status", ["known"])

    def add(figure, targets, expected, calls, connections, slices=slices):
        # What was never done before takes longer: a tenth comes before what counts.
        load_in_turn(targets, expected, calls // part // 10, connections, f"{figure}-{n}-warm", n, is_coarse=True)
        for name, found in load_in_turn(
            targets, expected, calls // part, connections, f"{figure}-{n}", n, is_coarse=options.quick, slices=slices
        ).items():
            figures.add(figure, name, found)

    def ask(figure, calls, connections, expected, body, are_jobs=False):
        add(
            figure,
            {
                name: Target(node.port, body(node), [node.pid], jobs_at=node if are_jobs else None)
                for name, node in nodes.items()
            },
            expected,
            calls,
            connections,
        )

    add(CEILING, {"baseline (C)": Target(port, listing, [limit.pid])}, '"runner-44"]', 100_000, 32)
    ask(LISTING, 50_000, 32, '"runner-44"]', lambda _: listing)
    # An earlier build may not know it.
    secure = Node.standalone(options.builds[0].binary, tls=True, auth={"open_methods": True})
    stack.callback(secure.stop)
    # Each slice reconnects, and the handshakes of ten would cost as much as all the calls.
    add(SECURE, {"node": Target(secure.port, listing, [secure.pid], tls=True)}, '"runner-44"]', 50_000, 32, slices=1)
    ask(STATUS, 50_000, 32, '"completed"', lambda _: status)
    for figure, calls, connections, executor in (
        (ECHO, 10_000, 64, "echo"),
        (ECHO_ALONE, 4_000, 1, "echo"),
        (TRUE, 4_000, 64, "true"),
        (TRUE_ALONE, 2_500, 1, "true"),
    ):
        ask(figure, calls, connections, '"result":', lambda node: job_run(node.secret, executor), are_jobs=True)
    measure_backlogs(options, figures, nodes["node"].control_groups())


def measure_backlogs(options, figures, groups):
    """Adds several rounds, because single ones differ by more than the aim for what a node adds. Those that are compared
    follow each other, forwards and backwards in turn."""
    means, total = (launcher_of(options.builds[0].binary), groups), 100 if options.quick else 3000
    with tempfile.TemporaryDirectory() as workspaces:
        runs = [
            (BARE, partial(spawned, total)),
            (REUSED, partial(spawned, total, *means, WORKSPACES=workspaces, REUSE="1")),
            (HOUSED, partial(spawned, total, *means, WORKSPACES=workspaces)),
            (LAUNCHED, partial(spawned, total, *means)),
            *(
                (build.name, partial(ran_backlog, build.binary, 100 if options.quick else 4000, options.quick))
                for build in options.builds
            ),
        ]
        for _ in range(1 if options.quick else BACKLOG_ROUNDS):
            for who, run in runs:
                figures.add(BACKLOG, who, run())
            runs.reverse()


def launcher_of(binary):
    return os.path.join(os.path.dirname(os.path.realpath(binary)), "hero-launcher")


def spawned(total, *means, **variables):
    """What a C program takes to run /bin/true, by itself or by the same means as a node: the launcher, and the directory of
    control groups if the node makes any. It has ended, so that its whole processor time is known."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    run = subprocess.run(
        [os.path.join(PROGRAMS, "spawn_limit"), str(total), str(IN_FLIGHT), *filter(None, means)],
        capture_output=True,
        text=True,
        env=os.environ | variables,
    )
    if run.returncode:
        raise SystemExit(f"spawn_limit: {run.stderr}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    seconds = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return Load(float(re.search(r"([\d.]+) per second", run.stdout).group(1)), None, None, seconds * 1e6 / total)


def ran_backlog(binary, total, is_coarse):
    """Runs /bin/true from a queue that was filled before, so that no client takes part."""
    with Node.standalone(binary, runners=[{"name": "bench", "queue": "bench", "concurrency": IN_FLIGHT}]) as node:
        node.rpc("stop_runner", ["bench", False])
        node.fill([job(f"b-{n}", "true") for n in range(total)])
        stopwatch = Stopwatch(node.pid)
        stopwatch.start()
        started = time.monotonic()
        node.rpc("start_runner", ["bench"])
        node.rpc("job.result", [f"b-{total - 1}"])
        node.rpc("stop_runner", ["bench", False])
        seconds = time.monotonic() - started
        stopwatch.stop()
        if node.rpc("get_runner_status", ["bench"])["completed"] != total:
            raise SystemExit("no figure: a process job failed")
        return Load(total / seconds, None, None, stopwatch.per_call(total, is_coarse))


def measure_starts(options, figures):
    """For each build: milliseconds until it is ready, and of processor time until it has nothing to do. A start is short:
    a round has three."""
    starts = {build.name: [] for build in options.builds}
    for n in range(options.rounds):
        rounds = {build.name: [] for build in options.builds}
        for again in range(3):
            for build in in_turn(options.builds, n + again):
                with Node.standalone(build.binary) as fresh:
                    rounds[build.name].append((fresh.ready_ms, fresh.start_cpu_ms()))
        for name, found in rounds.items():
            ready, cpu = (statistics.mean(values) for values in zip(*found))
            starts[name].append((ready, cpu))
            figures.add_time(START, name, cpu)
    return starts


def show_ratios(figures):
    def ratio(words, figure, of, aim, value, who="baseline (C)"):
        row(words, [a / b for a, b in zip(figures.of(figure, "node", value), figures.of(of, who, value))], aim)

    ratio("list_runners / baseline: calls/s", LISTING, CEILING, "0.5, better 0.75", "rate")
    ratio("list_runners by TLS / list_runners: calls/s", SECURE, LISTING, "0.6", "rate", "node")
    ratio("job.status / baseline: calls/s", STATUS, CEILING, "0.45", "rate")
    ratio("job.run echo / list_runners: calls/s", ECHO, LISTING, "0.167", "rate", "node")
    ratio("/bin/true from a filled queue / launcher (C): jobs/s", BACKLOG, BACKLOG, "0.85", "rate", LAUNCHED)
    ratio(f"/bin/true from a filled queue / {HOUSED}: jobs/s", BACKLOG, BACKLOG, "-", "rate", HOUSED)
    ratio(f"/bin/true from a filled queue / {REUSED}: jobs/s", BACKLOG, BACKLOG, "-", "rate", REUSED)
    ratio("/bin/true from a filled queue / posix_spawn (C): jobs/s", BACKLOG, BACKLOG, "0.5", "rate", BARE)
    ratio("list_runners / baseline: CPU time", LISTING, CEILING, "2.0", "cpu")
    ratio("list_runners by TLS / list_runners: CPU time", SECURE, LISTING, "-", "cpu", "node")
    ratio("job.status / baseline: CPU time", STATUS, CEILING, "2.3", "cpu")
    ratio("job.run echo / baseline: CPU time", ECHO, CEILING, "9", "cpu")
    ratio("/bin/true from a filled queue / launcher (C): CPU time", BACKLOG, BACKLOG, "-", "cpu", LAUNCHED)
    ratio("/bin/true from a filled queue / posix_spawn (C): CPU time", BACKLOG, BACKLOG, "-", "cpu", BARE)
    for who, base, aim in (("node", LAUNCHED, "150"), (HOUSED, LAUNCHED, "-"), ("node", REUSED, "-")):
        added = [a - b for a, b in zip(figures.of(BACKLOG, who, "cpu"), figures.of(BACKLOG, base, "cpu"))]
        row(f"/bin/true from a filled queue: what {who} adds to {base}", added, aim, " us")


def show_restarts(build, rounds, queued):
    with Node.standalone(build.binary, runners=[{"name": "bench", "queue": "bench", "concurrency": 1}]) as node:
        row(f"{build.name}: exec to ready, an empty store", [node.restart_ms() for _ in range(rounds)], "-", " ms")
        node.rpc("stop_runner", ["bench", False])
        node.fill([job(f"q-{n:06}-{'i' * 28}", "echo", "x" * 100) for n in range(queued)])
        if node.rpc("get_runner_status", ["bench"])["queued"] != queued:
            raise SystemExit("no figure: not all jobs are queued")
        row(f"{build.name}: resident with {queued} queued jobs", [node.resident_mib()], "100", " MiB")
        row(f"{build.name}: exec to ready with those jobs", [node.restart_ms() for _ in range(rounds)], "-", " ms")
