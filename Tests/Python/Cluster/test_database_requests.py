"""Counts the requests to a distant PostgreSQL. No call may make a request for each of its items.

Each scenario runs with N and with 10 N items, on one shared node. Each of its measurements is a row with a `Budget`.
`scripts/test --show-output test_database_requests.py` prints the counts.
"""

import base64
import contextlib
import hashlib
import http.client
import json
import os

import pytest
from harness import KEY, SHORTEST_DELAYS, sql
from live_nodes import Sandbox, wait_for
from request_trials import STRAY_REQUESTS, DistantCluster, Trial

# Budgets for each item. A client that makes calls for each item has 16 or more in flight, which share requests.
CALL_FOR_EACH = 1
MERGE_SOURCE = 3
# A chunk fills a call, which looks up its job and the job's files, and then stores or reads it.
LARGE_CHUNK = 3.5
# Each level of dependencies must be committed before the next is changed.
CHAIN_LINK = 7
# A step commits its start, artifacts and end, notifies, and reads its input in four requests.
STEP_WITH_FILE = 9
CHUNK_BYTES = 512 * 1024
KEPT_EVENTS = 1000
SCENARIOS = []


def scenario(size=10, delay_ms=10):
    def add(function):
        SCENARIOS.append(pytest.param(function, size, delay_ms, id=function.__name__))
        return function

    return add


def encoded(data):
    return base64.b64encode(data).decode()


def entry(path, data):
    return {"path": path, "size": len(data), "chunks": [hashlib.sha256(data).hexdigest()]}


# These calls read the whole store, so they come while it is small.


@scenario()
def whole_store(t):
    t.complete_jobs()
    t.measure_call("jobs.list")
    t.measure_command("store export", "-o", f"{t.name}.export")
    t.call("jobs.delete", filter={"runner": t.name})
    t.measure_command("store import", f"{t.name}.export")


# Definitions


@contextlib.contextmanager
def applied(t, kind, definitions, change, **budget):
    """Measures the life of definitions in a file. They exist during the block."""
    file = t.node.sandbox.path / f"{t.name}.yaml"

    def apply(note, entries, **budget):
        file.write_text(json.dumps({"name": t.name, kind: entries}))
        t.measure_command(f"apply, {note} {kind}", "-f", str(file), "--prune", "--no-wait", **budget)

    apply("new", definitions, **budget)
    apply("unchanged", definitions)
    apply("changed", [definition | change for definition in definitions])
    yield
    # Deletions share a request when they are ready together, so a busy machine makes more requests.
    apply("pruned", [], per_item=0.75)


@scenario(size=20)
def runners(t):
    with applied(t, "runners", [{"name": name} for name in t.names], {"concurrency": 2}, total=50):
        for method in ("list_runners", "get_all_runner_status", "get_all_status", "worker.list", "jobs.overview"):
            t.measure_call(method, "of many runners")
        for method in ("cluster.status", "cluster.problems", "cluster.attention", "cluster.slots", "node.history"):
            t.measure_call(method, "with many runners")
        with t.measure("/metrics with many runners"):
            assert t.node.http("GET", "/metrics")[0] == 200
        t.measure_command("runner status")
        t.measure_call("stop_all")
        t.measure_call("start_all")
        jobs = [job | {"runner": job["id"]} for job in t.jobs()]
        t.measure_call("jobs.submit", "to many runners", jobs=jobs, start=False)
        t.measure_call("jobs.delete", "of many runners", filter={"context_id": t.name, "status": "created"})


def rare_schedules(t):
    job = {"runner": t.name, "executor": "echo", "payload": ""}
    return [{"name": name, "every_seconds": 10_000_000, "job": job} for name in t.names]


@scenario()
def schedules(t):
    with applied(t, "schedules", rare_schedules(t), {"overlap": "allow"}):
        t.measure_call("schedule.list", runs=20)
        t.measure_command("schedule list")
        t.measure_call("cluster.attention", "with many schedules")


@scenario()
def templates(t):
    definitions = [{"name": name, "runner": t.name, "job": {"payload": "true"}} for name in t.names]
    with applied(t, "templates", definitions, {"description": "changed"}):
        t.measure_call("template.list")
        t.measure_command("template list")


@scenario()
def services(t):
    # No node has this resource, so no process starts.
    definitions = [{"name": name, "runner": t.name, "payload": "true", "resources": {"absent": 1}} for name in t.names]
    with applied(t, "services", definitions, {"payload": "false"}):
        t.measure_call("service.list")


@scenario(size=3)
def webhooks(t):
    fields = {"url": f"http://127.0.0.1:{t.node.sandbox.port()}/", "allow_private": True, "runner": t.name}
    with applied(t, "webhooks", [{"name": name} | fields for name in t.names], {"events": ["job.failed"]}):
        t.measure_call("webhook.list")


@scenario()
def credentials(t):
    t.pause()
    t.call_each("key.create", [{"name": name, "scopes": ["read"]} for name in t.names])
    t.call_each("secret.set", [{"runner": t.name, "name": name, "value": "hidden"} for name in t.names])
    t.measure_call("key.list")
    t.measure_call("secret.list", runner=t.name)
    t.measure_call("jobs.submit", "with secrets", jobs=t.jobs("", lambda name: {"secret_env": {"S": name}}))
    t.measure_call("remove_runner", "with secrets and queued jobs", actor_id=t.name)


# Jobs


@scenario(size=20)
def submissions(t):
    t.pause()
    t.measure_call("jobs.submit", jobs=t.jobs())
    t.measure_call("jobs.submit", "repeated", jobs=t.jobs())
    t.measure_call("jobs.submit", "atomic", jobs=t.jobs("a"), atomic=True)
    t.measure_call("jobs.submit", "atomic, repeated", jobs=t.jobs("a"), atomic=True)
    t.measure_call("jobs.submit", "with limits", jobs=t.jobs("l", lambda name: {"limit": {"key": name}}))
    t.measure_call("jobs.submit", "without starting", jobs=t.jobs("c"), start=False)
    t.measure_call("jobs.start", ids=[f"{name}c" for name in t.names])


@scenario(size=20)
def unique_keys(t):
    def jobs(suffix, key):
        return t.jobs(suffix, lambda name: {"unique": {"key": name + key}})

    t.pause()
    t.measure_call("jobs.submit", "unique, dry run", jobs=jobs("a", "a"), atomic=True, dry_run=True)
    t.measure_call("jobs.submit", "unique, atomic", jobs=jobs("a", "a"), atomic=True)
    with t.measure("jobs.submit unique, with taken keys"):
        assert {each["error"]["code"] for each in t.node.call("jobs.submit", jobs=jobs("b", "a"))} == {-32004}
    t.call("jobs.stop", filter={"runner": t.name})
    t.measure_call("jobs.retry", "unique", filter={"runner": t.name})


@scenario(size=50, delay_ms=40)
def bulk_calls_far_from_the_database(t):
    def measure(method):
        with t.measure(method, total=100):
            assert len(t.call(method, filter={"runner": t.name})["ids"]) == t.size

    t.pause()
    with t.measure("jobs.submit unique", total=100):
        t.call("jobs.submit", jobs=t.jobs("u", lambda name: {"unique": {"key": name}}))
    measure("jobs.stop")
    t.node.call("jobs.stop", filter={"runner": t.name})
    measure("jobs.delete")
    t.call("jobs.delete", filter={"runner": t.name})
    t.call("jobs.submit", jobs=t.jobs())
    t.call("jobs.stop", filter={"runner": t.name})
    measure("jobs.retry")


@scenario()
def bulk_commands(t):
    t.pause()
    t.call("jobs.submit", jobs=t.jobs(), start=False)
    t.measure_command("job start, by ids", *t.names, per_item=CALL_FOR_EACH)
    t.measure_command("job stop, by ids", *t.names, per_item=CALL_FOR_EACH)
    t.measure_command("job retry, by ids", *t.names, per_item=CALL_FOR_EACH)
    t.measure_command("job stop, by filter", "-r", t.name, "--all")
    t.measure_call("jobs.retry", "dry run", filter={"runner": t.name}, dry_run=True)
    t.measure_command("job delete, by ids", *t.names, per_item=CALL_FOR_EACH)


@scenario()
def planned_changes(t):
    t.pause()
    t.call("jobs.submit", jobs=t.jobs())
    for method in ("jobs.stop", "jobs.retry"):
        t.measure_call(method, "by ids, dry run", ids=t.names, dry_run=True)
        t.measure_call(method, "by ids", ids=t.names)
    for method in ("jobs.stop", "jobs.retry"):
        t.measure_call(method, "of a plan", plan=t.call(method, filter={"runner": t.name}, dry_run=True)["plan"])


def stop_and_retry(t, note):
    for method, options in ("jobs.stop", {"force": True}), ("jobs.retry", {}):
        t.measure_call(method, f"{note}, dry run", filter={"runner": t.name}, dry_run=True, **options)
        t.measure_call(method, note, filter={"runner": t.name}, **options)


@scenario()
def distinct_contexts(t):
    t.pause()
    t.call("jobs.submit", jobs=t.jobs("", lambda name: {"context_id": name}))
    stop_and_retry(t, "in distinct contexts")


@scenario()
def small_pipelines(t):
    t.pause()
    work = t.jobs(".work", lambda name: {"context_id": name})
    clean_ups = t.jobs(".clean", lambda name: {"context_id": name, "after": [f"{name}.work"], "always": True})
    t.call("jobs.submit", jobs=work + clean_ups)
    stop_and_retry(t, "of small pipelines")


@scenario()
def small_runs(t):
    step = {"executor": "echo", "payload": ""}
    t.call("template.set", name=t.name, runner=t.name, steps={"work": step, "clean": step | {"always": True}})
    t.pause()
    t.call_each("template.run", [{"name": t.name}] * t.size)
    stop_and_retry(t, "of small runs")


@scenario()
def dependencies(t):
    t.complete_jobs()
    t.pause()
    t.measure_call("jobs.submit", "each after a finished job", jobs=t.jobs("a", lambda name: {"after": [name]}))
    t.measure_call("jobs.submit", "each after a queued job", jobs=t.jobs("b", lambda name: {"after": [f"{name}a"]}))
    last = t.job(f"{t.name}-last", after=[f"{name}b" for name in t.names])
    t.measure_call("jobs.submit", "of one job after many", jobs=[last])
    t.measure_call("job.get", "of one job after many", job_id=last["id"])
    t.measure_command("job show, of one job after many", last["id"])


@scenario(size=3)
def chain(t):
    t.pause()
    jobs = [t.job(name, after=t.names[:number][-1:]) for number, name in enumerate(t.names)]
    t.measure_call("jobs.submit", "of a chain", jobs=jobs)
    for method in ("jobs.stop", "jobs.retry"):
        with t.measure(f"{method} of a chain", per_item=CHAIN_LINK):
            t.call(method, filter={"runner": t.name})


@scenario()
def growing_chain(t):
    t.pause()
    # The store escapes such ids in a list of dependencies.
    ids = [f"{name}, 100% \u00e9" for name in [*t.names, t.name]]
    *jobs, last = [t.job(job_id, after=ids[:number][-1:]) for number, job_id in enumerate(ids)]
    t.call("jobs.submit", jobs=jobs)
    with t.measure("jobs.submit after a waiting chain", total=15):
        t.call("jobs.submit", jobs=[last])


@scenario()
def pipelines(t):
    steps = {f"s{number}": {"executor": "echo", "payload": ""} for number in range(t.size)}
    t.call("template.set", name=t.name, runner=t.name, steps=steps)
    t.pause()
    t.measure_call("template.run", "of many steps", name=t.name, id=f"{t.name}-run")
    t.measure_command("job stop, of a run", f"{t.name}-run")
    t.measure_call("template.run", "resumed", name=t.name, id=f"{t.name}-run", resume=True)
    file = t.node.sandbox.path / f"{t.name}.yaml"
    file.write_text(json.dumps({"sequential": False, "steps": steps}))
    t.measure_command("job submit --pipeline", str(file), "-r", t.name)


@scenario()
def template_runs(t):
    t.call("template.set", name=t.name, runner=t.name, steps={"only": {"executor": "echo", "payload": ""}})
    t.pause()
    with t.measure("batch of template.run", per_item=CALL_FOR_EACH):
        t.call_each("template.run", [{"name": t.name}] * t.size)
    with t.measure("template.runs"):
        assert len(t.call("template.runs", name=t.name, limit=100)["runs"]) == t.size


@scenario()
def finished_jobs(t):
    cursor = t.call("events.list", runner=t.name)["cursor"]
    t.complete_jobs()
    t.measure_call("jobs.query", runner=t.name, limit=1000)
    t.measure_call("jobs.query", "full", runner=t.name, limit=1000, view="full")
    t.measure_call("jobs.query", "with fields", runner=t.name, limit=1000, fields=["result", "after", "run", "not_run"])
    t.measure_call("jobs.query", "with search", runner=t.name, limit=1000, search="line")
    t.measure_call("jobs.query", "collapsed", runner=t.name, limit=1000, collapse=True)
    t.measure_call("jobs.count", context_id=t.name)
    t.measure_call("jobs.overview", runner=t.name)
    t.measure_call("events.list", after=cursor, runner=t.name, limit=1000)
    with t.measure("get_runner_logs", per_item=CALL_FOR_EACH):
        t.call("get_runner_logs", actor_id=t.name, lines=1000)
    t.measure_command("job list", "-r", t.name, "--all")
    t.measure_command("job wait, by ids", *t.names, per_item=CALL_FOR_EACH)
    for method in ("job.status", "job.get", "job.result", "job.logs", "job.history"):
        with t.measure(f"batch of {method}", per_item=CALL_FOR_EACH):
            t.call_each(method, [{"job_id": name} for name in t.names])


@scenario()
def queued_array(t):
    array = f"{t.name}-array"
    t.pause()
    t.measure_command("job submit --array", f"1-{t.size}", "--id", array, "-r", t.name, "true")
    for command in ("stop", "retry"):
        t.measure_command(f"job {command}, of an array", array)


@scenario(delay_ms=20)
def running_jobs(t):
    t.call("jobs.submit", jobs=t.jobs("", lambda name: {"executor": "shell", "payload": "exec sleep 9999"}))
    t.wait_for_jobs("running", t.size)
    # Processes exit one by one, so fewer of their ends share a commit.
    with t.measure("jobs.stop of running jobs", per_item=CALL_FOR_EACH):
        t.call("jobs.stop", filter={"runner": t.name})


@scenario()
def finished_array(t):
    array = f"{t.name}-array"
    # Running the jobs takes commits too, which are shared only between jobs that start or end together.
    flags = ["--id", array, "-r", t.name, "-e", "echo", "line"]
    t.measure_command("job run --array", f"1-{t.size}", *flags, per_item=2 * CALL_FOR_EACH)
    t.measure_command("job logs, of an array", array, per_item=3 * CALL_FOR_EACH)
    for command in ("result", "wait", "delete"):
        t.measure_command(f"job {command}, of an array", array, per_item=CALL_FOR_EACH)


# Workers


@scenario()
def leases(t):
    t.configure(workers="remote", lease_seconds=600)
    t.call("jobs.submit", jobs=t.jobs())
    with t.measure("work.fetch"):
        leases = t.fetch(t.size)
    t.measure_call("work.renew", leases=leases)
    t.measure_call("worker.list", runner=t.name)
    with t.measure("batch of work.output", per_item=CALL_FOR_EACH):
        t.call_each("work.output", [{"lease": lease, "number": 0, "stdout": "line\n"} for lease in leases])
    with t.measure("get_runner_logs of running jobs", per_item=CALL_FOR_EACH):
        t.call("get_runner_logs", actor_id=t.name, lines=1000)
    with t.measure("batch of work.finish", per_item=CALL_FOR_EACH):
        t.call_each("work.finish", [{"lease": lease, "success": ""} for lease in leases])


# Files


@scenario(size=20)
def input_files(t):
    t.pause()
    files = [entry("f", name.encode()) for name in t.names]
    t.measure_call("files.put", runner=t.name, chunks=[encoded(name.encode()) for name in t.names])
    t.measure_call("files.commit", runner=t.name, files=[entry(name, name.encode()) for name in t.names])
    with t.measure("batch of files.commit", per_item=CALL_FOR_EACH):
        uploads = t.call_each("files.commit", [{"runner": t.name, "files": [file]} for file in files])
    inputs = {
        name: {"inputs": upload["id"], "executor": "shell"} for name, upload in zip(t.names, uploads, strict=True)
    }
    t.measure_call("jobs.submit", "without files", jobs=t.jobs())
    with t.measure("jobs.submit with files", total=2 * t.counts["jobs.submit without files"].requests + STRAY_REQUESTS):
        t.call("jobs.submit", jobs=t.jobs("f", inputs.get))


@scenario()
def file_commands(t):
    directory = t.node.sandbox.path / t.name
    for kind in ("each", "all"):
        (directory / kind).mkdir(parents=True)
        for name in t.names:
            (directory / kind / name).write_text(kind + name)
    flags = ["-r", t.name, "--id", f"{t.name}-one", "--artifact", "out"]
    t.measure_command(
        "job submit --input",
        f"{t.name}/all",
        *flags,
        "--run-at",
        "+1h",
        f"sed -i s/^/x/ {t.name}/all/*; mv {t.name}/all out",
    )
    with t.measure("a job with many inputs and artifacts"):
        t.node.cli("job", "start", "--now", f"{t.name}-one")
        assert "success" in t.call("job.result", job_id=f"{t.name}-one")
    t.measure_command("job artifacts, of many files", f"{t.name}-one", "-o", f"{t.name}/saved")
    t.pause()
    t.measure_command("job submit --each-file", f"{t.name}/each/*", "-r", t.name, "true", per_item=2 * CALL_FOR_EACH)


@scenario(size=2)
def large_artifact(t):
    payload = f"head -c {t.size * CHUNK_BYTES} /dev/urandom >large"
    with t.measure("a job with a large artifact", per_item=LARGE_CHUNK):
        assert "success" in t.call("job.run", job=t.job(t.name, executor="shell", payload=payload, artifacts=["large"]))
    t.measure_command("job artifacts, of a large file", t.name, "-o", t.name, per_item=LARGE_CHUNK)


@scenario(size=2)
def chain_of_artifacts(t):
    jobs = [t.job(name, executor="shell", artifacts=["a"], payload="echo 0 >a") for name in t.names]
    for former, job in zip(t.names, jobs[1:], strict=False):
        job.update(input_from={"in": former}, payload="echo $(($(cat in/artifacts/a) + 1)) >a")
    jobs[-1]["payload"] += "; cat a"
    with t.measure("steps that pass a small file on", per_item=STEP_WITH_FILE):
        t.call("jobs.submit", jobs=jobs)
        assert t.call("job.result", job_id=t.names[-1]) == {"success": f"{t.size - 1}\n"}


def merge(t, row, **fields):
    """Measures a job whose inputs come from all items, on the node and on a worker."""
    sources = {f"s{number}": name for number, name in enumerate(t.names)}

    def run(place):
        job = t.job(f"{t.name}-{place}", executor="shell", input_from=sources, **fields)
        with t.measure(f"{row} on a {place}", per_item=MERGE_SOURCE):
            t.call("jobs.submit", jobs=[job])
            assert t.call("job.result", job_id=job["id"]) == {"success": f"{t.size}\n"}

    t.configure(workers="local")
    run("node")
    t.configure(workers="remote")
    with t.cluster.command(t.name, "worker", "--runner", t.name):
        run("worker")


@scenario()
def merge_of_outputs(t):
    t.complete_jobs()
    merge(t, "input_from with outputs", payload="cat s*/stdout | wc -l")


@scenario(delay_ms=10)
def merge_of_artifacts(t):
    leases = t.lease(t.jobs("", lambda name: {"executor": "shell", "artifacts": ["a"]}))
    contents = {lease: f"{lease}\n".encode() for lease in leases}
    with t.measure("batches that upload a small artifact each", per_item=2):
        t.call_each("files.put", [{"lease": lease, "chunks": [encoded(data)]} for lease, data in contents.items()])
        t.call_each("files.commit", [{"lease": lease, "files": [entry("a", data)]} for lease, data in contents.items()])
    t.call_each("work.finish", [{"lease": lease, "success": ""} for lease in leases])
    t.measure_command("job artifacts, of an array", t.name, "-o", t.name, per_item=MERGE_SOURCE)
    merge(t, "input_from with artifacts", payload="cat s*/artifacts/a | wc -l")


# Output


@scenario(size=20, delay_ms=40)
def printing_jobs(t):
    """Each job prints what the test writes to its pipe."""
    directory, lines = t.node.sandbox.path / t.name, ["first\n", "second\n"]
    directory.mkdir()
    t.call("register_runner", name=f"{t.name}-other", queue=f"{t.name}-other")

    def stored_bytes():
        query = f"SELECT coalesce(sum(length(stdout)), 0) FROM hero_pieces WHERE job LIKE '{t.name}-%'"
        return int(sql(t.cluster.url, query))

    def print_line(line):
        expected = stored_bytes() + t.size * len(line)
        for pipe in pipes:
            pipe.write(line.encode())
        return lambda: stored_bytes() == expected

    with contextlib.ExitStack() as stack:
        for name in t.names:
            os.mkfifo(directory / name)
        pipes = [stack.enter_context((directory / name).open("r+b", buffering=0)) for name in t.names]
        t.call(
            "jobs.submit",
            jobs=t.jobs("", lambda name: {"executor": "shell", "payload": f"exec cat {directory / name}"}),
        )
        wait_for("the first lines", print_line(lines[0]))
        with t.measure("a line from each running job", per_item=0.25):
            is_stored = print_line(lines[1])
            wait_for("the start of the writes", lambda: stored_bytes() > t.size * len(lines[0]))
            assert t.call("job.run", job=t.job(t.name) | {"runner": f"{t.name}-other"}) == {"success": "line\n"}
            assert t.node.is_ready()
            wait_for("the second lines", is_stored)
    t.wait_for_jobs("completed", t.size)
    assert {log["data"] for log in t.call_each("job.logs", [{"job_id": name} for name in t.names])} == {"".join(lines)}


# Two nodes


@scenario()
def moves(t):
    peer = t.cluster.peer
    t.pause()
    t.call("jobs.submit", jobs=t.jobs())
    t.call("node.drain", node=peer.name, undo=True)
    try:
        t.measure_call("runner.move", "with queued jobs", name=t.name, node=peer.name)
        t.measure_call("jobs.submit", "to a peer's runner", jobs=t.jobs("p"))
        for method in ("jobs.stop", "jobs.retry"):
            t.measure_call(method, "of a peer's runner", filter={"runner": t.name})
        t.call("config.apply", name=t.name, runners=[{"name": name} for name in t.names])
        t.call_each("runner.move", [{"name": name, "node": t.node.name} for name in t.names])
        t.measure_call("cluster.rebalance")
    finally:
        with t.measure("node.drain"):
            t.call("node.drain", node=peer.name)
            wait_for("the drain", lambda: peer.name not in {each["node"] for each in t.call("get_all_runner_status")})
    t.call("config.apply", name=t.name, runners=[], prune=True)


@pytest.fixture(scope="module")
def cluster(new_store):
    with Sandbox() as sandbox:
        yield DistantCluster(sandbox, new_store("postgres"), {"secrets": {"keys": ["ab" * 32]}})


@pytest.mark.parametrize("play, size, delay_ms", SCENARIOS)
def test_requests_grow_less_than_items(cluster, play, size, delay_ms):
    trials = []
    for items in (size, 10 * size):
        trials.append(Trial(cluster, items, delay_ms))
        play(trials[-1])
    small, large = trials
    problems = small.errors + large.errors
    for row, budget in large.budgets.items():
        few, many = small.counts[row], large.counts[row]
        violations = list(budget.violations(few, many, large.size - small.size))
        grown = (many.requests_by_name - few.requests_by_name).most_common(5)
        report = (
            f"{row} | {small.size} to {large.size} items | {few.requests} to {many.requests} requests"
            f" | {few.bytes_up} to {many.bytes_up} bytes up | {few.bytes_down} to {many.bytes_down} bytes down"
            f" | {'; '.join(f'+{count} {name}' for name, count in grown)}"
        )
        print(f"| {'over' if violations else 'ok'} | {report} |")
        problems += [f"{report}: {violation}" for violation in violations]
    if problems:
        pytest.fail("\n".join(problems), pytrace=False)


def test_a_refused_group_does_not_fail_the_others_in_its_commit(cluster):
    trial = Trial(cluster, 8, delay_ms=20)
    trial.pause()
    groups = [[trial.job(f"{name}-{part}") for part in "ab"] for name in trial.names]
    # The database rejects one group. Two others find an id free, and one of them then loses it.
    groups[2][1]["id"] = "rejected"
    groups[5][1] = groups[0][1] | {"payload": "other"}
    sql(cluster.url, "ALTER TABLE hero_jobs ADD CONSTRAINT rejection CHECK (id <> 'rejected') NOT VALID")
    calls = [("jobs.submit", {"jobs": group, "atomic": True}) for group in groups]
    calls.insert(4, ("jobs.submit", {"jobs": [trial.job(trial.name)]}))
    with trial.measure("groups"):
        results = [response["result"] for response in trial.node.batch(calls)]
    sql(cluster.url, "ALTER TABLE hero_jobs DROP CONSTRAINT rejection")
    refusals = [sum("error" in outcome for outcome in result) for result in results]
    assert refusals.pop(4) == 0
    accepted = [number for number in range(8) if number not in (2, 0 if refusals[0] else 5)]
    assert (trial.errors, refusals) == ([], [0 if number in accepted else 2 for number in range(8)])
    stored = sql(cluster.url, f"SELECT id FROM hero_jobs WHERE runner = '{trial.name}' ORDER BY queue_order").split()
    stored.remove(trial.name)
    # The calls of a batch run concurrently, so only each group has an order.
    pairs = sorted(zip(stored[::2], stored[1::2], strict=True))
    assert pairs == sorted(tuple(job["id"] for job in groups[number]) for number in accepted)


def test_pipelines_that_fire_together_share_requests(cluster):
    trial, step = Trial(cluster, 100, delay_ms=10), {"executor": "echo", "payload": ""}
    steps = {"first": step, "second": step | {"after": "first"}}
    templates = [{"name": name, "runner": trial.name, "steps": steps} for name in trial.names]
    schedules = [{"name": name, "every_seconds": 10_000_000, "template": name} for name in trial.names]
    trial.call("config.apply", name=trial.name, templates=templates, schedules=schedules)
    completed = f"SELECT count(*) FROM hero_jobs WHERE runner = '{trial.name}' AND status = 3"
    with trial.measure("firings"):
        trial.call_each("schedule.trigger", [{"name": name} for name in trial.names])
        wait_for("the runs", lambda: int(sql(cluster.url, completed)) == 3 * trial.size)
    trial.call("config.apply", name=trial.name, templates=[], schedules=[], prune=True)
    print(counts := trial.counts["firings"])
    assert trial.errors == [] and counts.requests <= 400, str(counts)


def test_a_new_line_of_a_long_log_costs_few_bytes(cluster):
    trial, pieces = Trial(cluster, 1, delay_ms=0), 43_200
    (lease,) = trial.lease([trial.job(trial.name)])
    trial.call("work.output", lease=lease, number=0, stdout="older line\n")
    columns = "stdout, stderr, stdout_dropped, stderr_dropped"
    sql(
        cluster.url,
        f"""INSERT INTO hero_pieces (job, attempt, number, {columns}) SELECT job, attempt, n, {columns}
        FROM hero_pieces, generate_series(1, {pieces - 1}) AS n WHERE job = '{trial.name}'""",
    )
    with cluster.command(trial.name, "job", "logs", "--follow", trial.name) as output:

        def print_line(number):
            trial.call("work.output", lease=lease, number=pieces + number, stdout=f"line {number}\n")
            wait_for(f"line {number}", lambda: output.read_text().endswith(f"line {number}\n"))

        print_line(0)
        with trial.measure("lines"):
            for number in (1, 2, 3):
                print_line(number)
        assert output.read_text() == "older line\n" * pieces + "line 0\nline 1\nline 2\nline 3\n"
    trial.call("work.finish", lease=lease, success="")
    print(counts := trial.counts["lines"])
    assert trial.errors == [] and counts.bytes_down / 3 < 100_000, str(counts)


def test_a_step_of_a_chain_costs_two_commits(cluster):
    trial = Trial(cluster, 20, delay_ms=0)
    trial.pause()
    names = trial.names
    trial.call("jobs.submit", jobs=[trial.job(name, after=names[:number][-1:]) for number, name in enumerate(names)])
    with trial.measure("chain"):
        trial.call("runner.resume", name=trial.name)
        trial.wait_for_jobs("completed", trial.size)
    commits = trial.counts["chain"].only("^fence")
    assert trial.errors == [] and commits.requests <= 2.25 * trial.size, str(commits)


def test_a_slow_bulk_call_shows_progress_to_a_client_that_asks(cluster):
    trial = Trial(cluster, 12, delay_ms=100)
    trial.pause()
    names = trial.names
    trial.call("jobs.submit", jobs=[trial.job(name, after=names[:number][-1:]) for number, name in enumerate(names)])
    trial.call("jobs.stop", filter={"runner": trial.name})
    request = {"jsonrpc": "2.0", "id": 1, "method": "jobs.retry", "params": {"filter": {"runner": trial.name}}}
    headers = {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json", "Hero-Progress": "1"}
    with contextlib.closing(http.client.HTTPConnection(trial.node.address)) as connection:
        with trial.measure("retry"):
            connection.request("POST", "/", json.dumps(request), headers)
            body = connection.getresponse().read()
        assert body.startswith(b" ") and sorted(json.loads(body)["result"]["ids"]) == sorted(names)
        connection.request("POST", "/", json.dumps(request | {"method": "list_runners", "params": []}), headers)
        assert trial.name in json.load(connection.getresponse())["result"]


@pytest.fixture(scope="module")
def cluster_with_short_timers(new_store):
    with Sandbox() as sandbox:
        yield DistantCluster(sandbox, new_store("postgres"), {"retention": {"events": KEPT_EVENTS}}, SHORTEST_DELAYS)


def test_schedules_that_fire_together_share_requests(cluster_with_short_timers):
    trial = Trial(cluster_with_short_timers, 100, delay_ms=10)
    trial.call("config.apply", name=trial.name, schedules=rare_schedules(trial))
    # A background task copies the outcomes into records of this kind.
    recorded = "SELECT count(*) FROM hero_records WHERE kind = 33"
    with trial.measure("firings"):
        trial.call_each("schedule.trigger", [{"name": name} for name in trial.names])
        wait_for("the outcomes", lambda: int(sql(trial.cluster.url, recorded)) == trial.size)
    print(counts := trial.counts["firings"])
    assert trial.errors == [] and counts.requests < 1.5 * trial.size, str(counts)


def test_retention_deletes_events_in_batches(cluster_with_short_timers):
    url = cluster_with_short_timers.url
    # The node's own events are too many, and those of a former node are too old.
    sql(
        url,
        """CREATE TABLE deletions (count BIGINT);
        CREATE FUNCTION note_deletion() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS
          'BEGIN INSERT INTO deletions SELECT count(*) FROM deleted; RETURN NULL; END';
        CREATE TRIGGER note_deletion AFTER DELETE ON hero_log REFERENCING OLD TABLE AS deleted
          FOR EACH STATEMENT EXECUTE FUNCTION note_deletion();
        INSERT INTO hero_log (node, seq, at, job, runner, caller_id, events)
        SELECT node, nextval('hero_log_order'), now() - age, 'job', 'default', '', ''
        FROM (VALUES ('n1', INTERVAL '0'), ('former', INTERVAL '30 days')) AS x (node, age),
          generate_series(1, 16000)""",
    )
    wait_for("the deletion", lambda: int(sql(url, "SELECT count(*) FROM hero_log")) <= KEPT_EVENTS)
    assert sql(url, "SELECT node, count(*) FROM hero_log GROUP BY node") == f"n1|{KEPT_EVENTS}"
    assert int(sql(url, "SELECT max(count) FROM deletions")) <= 5000
