"""Records data that uses every feature, and yields facts about what a node reads from it and then does with it."""

import contextlib
import gzip
import hashlib
import json
import re
import subprocess

from live_nodes import ENVIRONMENT, Sandbox, job, postgres_program, wait_for

from . import archives, attachments, catalog, controls, deployments, meanings, orders, spool
from .behaviour import WEBHOOK_SECRET, metrics
from .facts import shape, values
from .receiver import Receiver
from .results import PartialNode

FUTURE = "2090-01-01T00:00:00Z"
BACKOFF = {"kind": "linear", "seconds": 0.01, "factor": 3, "max_seconds": 9, "jitter": 0}
RETRY = {"max_attempts": 2, "retry_on": [75, "timeout", "signal"], "backoff": BACKOFF}
LIMIT = {"key": "tenant 7=é", "concurrency": 2, "rate": {"starts": 100, "seconds": 2}}
CALLER = {"caller_id": "shop", "context_id": "order ✓", "env_vars": {"WORD": "naïve\n'x'"}, "timeout": 600.5}
RUNNERS = {
    "main": {"concurrency": 4},
    "remote": {"workers": "remote", "lease_seconds": 3600, "default_timeout_seconds": 0},
    "paused": {"workers": "remote", "concurrency": 10},
    "stopped": {"executors": ["echo"], "on_node_loss": "fail", "require": ["!spot"], "prefer": ["ssd"]}
    | {"rate": {"starts": 5, "seconds": 60}, **RETRY},
}
FINISHED = [
    job("text é", "main", 'echo "$WORD"; echo warning >&2', traceparent=f"00-{'1' * 32}-{'2' * 16}-01", **CALLER),
    job("binary", "main", r"printf '\377\000\001'"),
    job("truncated", "main", "seq 3000"),
    job("python", "main", "print(6 * 7)", executor="python"),
    job("echo", "main", "payload", executor="echo", unique={"key": "once", "while": ["completed"], "for": 60}),
    job("retried", "main", "echo $$; exit 75", **RETRY),
    job("timeout", "main", "exec sleep 600", timeout=0.1),
    job("dependent", "main", after=["retried"]),
    job("cleanup", "main", after=["retried"], on_failure="run"),
]
WAITING = [
    job("delayed", "main", "echo due", run_at=FUTURE, start_before="2091-01-01T00:00:00Z", unique={"key": "a b"}),
    job("blocked", "main", "echo unblocked", after=["deleted", "delayed", "created"], on_failure="wait"),
    job("low", "paused", priority=-5),
    *(job(f"limited-{number}", "paused", limit=LIMIT) for number in (3, 1, 2)),
    job("high", "paused", priority=5),
]
SCHEDULED = {"runner": "stopped", "executor": "echo", "payload": "tick", "priority": 3, "limit": LIMIT}
SCHEDULES = {
    "leap": {"cron": "0 3 29 2 *", "time_zone": "Europe/Berlin", "overlap": "skip", "catch_up": "none"},
    "fired": {"every_seconds": 1, "overlap": "replace", "catch_up": "all"},
    "plain": {"every_seconds": 86400, "jitter_seconds": 30},
}


def node_with_webhook(sandbox, binary, store, status):
    """Returns a node, its database URL if it has one, and the receiver of its webhook."""
    receiver = Receiver(sandbox, status)
    webhook = {"name": "hook", "url": receiver.url, "secret": WEBHOOK_SECRET}
    config = {
        "store": store,
        "cluster": {"listen": f"127.0.0.1:{sandbox.port()}", "keys": ["5c" * 32]},
        "secrets": {"keys": [attachments.SECRETS_KEY]},
        "retention": {"days": 0},
        "jobs": {"max_output_bytes": 4096, "priority_aging": 0},
        "webhooks": [webhook | {"allow_private": True, "events": ["job.timeout"]}],
        # Its job runs until the recording node is killed, and ends immediately on the next one.
        "executors": {"hang": {"command": ["/bin/echo", "recovered"] if status == 200 else ["/bin/sleep", "600"]}},
    }
    return PartialNode(sandbox, binary, "n1", config), store.get("postgres", {}).get("url"), receiver


def fill(node, issued):
    """Returns the secrets, the lease and the event cursor that the node has handed out, beside those in `issued`."""

    def submit(*jobs):
        outcomes = node.call("jobs.submit", jobs=jobs)
        assert not any("error" in outcome for outcome in outcomes), outcomes

    cursor = node.call("events.list")["cursor"]
    for name in RUNNERS:
        node.call("register_runner", name=name, queue=f"{name}-queue")
        node.call("runner.update", name=name, **RUNNERS[name])
    node.call("runner.pause", name="paused")
    node.call("stop_runner", actor_id="stopped")
    node.call("jobs.create", job=job("created", "main", "echo started"))
    submit(*WAITING, job("deleted", "main"), job("interrupted", "main", executor="hang"), job("leased", "remote"))
    year = {"kind": "constant", "seconds": 31536000, "max_seconds": 31536000, "jitter": 0}
    submit(job("backing-off", "main", "exit 75", **RETRY | {"backoff": year}))
    for finished in FINISHED:
        node.call("job.run", job=finished)
    for name, timing in SCHEDULES.items():
        node.call("schedule.create", name=name, job=SCHEDULED | RETRY | CALLER | {"unique": {"key": name}}, **timing)
    node.call("schedule.pause", name="plain")
    wait_for("two firings", lambda: len(node.jobs(runner="stopped")) > 1)
    node.call("schedule.pause", name="fired")
    wait_for("the dependency", lambda: "deleted" not in node.call("job.get", job_id="blocked")["waiting"])
    node.call("job.delete", job_id="deleted")
    lease = node.call("work.fetch", runner="remote", worker="laptop", wait_seconds=60)[0]["lease"]
    node.call("work.output", lease=lease, number=0, stdout="half way\n")
    attachments.fill(node)
    limits = {"scopes": ["user", "worker"], "runners": ["main"], "caller_id": "shop", "expires_at": FUTURE}
    keys = {name: node.call("key.create", name=name, **limits)["key"] for name in ("valid", "revoked")}
    node.call("key.revoke", name="revoked")
    issued = {"keys": keys, "lease": lease, "cursor": cursor} | issued
    issued |= catalog.fill(node) | controls.fill(node) | orders.fill(node)
    if "deployment" not in issued:
        issued |= deployments.fill(node)
    meanings.fill(node)
    return issued


def record(binary, fixtures, kind, filling=contextlib.nullcontext, deploying_binary=None):
    """`filling` makes a context from the running node, in which the data is stored.

    `deploying_binary` stores the releases beforehand, for a node that cannot deploy code in that context.
    """
    with Sandbox() as sandbox:
        node, url, receiver = node_with_webhook(sandbox, binary, sandbox.store(kind), status=503)
        catalog.configure(node)
        # Beside a member that does not confine its jobs, the node would refuse the keys of scope user.
        node.variables["HERO_JOBS_CONFINE"] = "false"
        if url:
            # A node that opens a copy of the data waits for the lease of the killed one.
            node.variables["HERO_STORE_POSTGRES_LEASE_SECONDS"] = "15"
        node.binary, issued = deploying_binary or binary, {}
        node.start()
        if deploying_binary:
            issued = {"cursor": node.call("events.list")["cursor"]} | deployments.fill(node)
        # With PostgreSQL, a clean stop leaves the file `instance.stopped`.
        node.stop()
        node.binary = binary
        with filling(node.start()):
            issued = fill(node, issued)
            wait_for("a failed webhook delivery", receiver.messages)
            gate = spool.fill(node)
        orders.begin_stops(node)
        spool.kill_with_result(node, url, gate)
        (sandbox.path / "issued.json").write_text(json.dumps(issued))
        if url:
            orders.write_as_peer(url)
            dump = subprocess.check_output([postgres_program("pg_dump"), "--no-owner", url], env=ENVIRONMENT)
            # Older versions of psql do not know these commands.
            dump = re.sub(rb"(?m)^\\(un)?restrict .*\n", b"", dump)
            (fixtures / "postgres.sql.gz").write_bytes(gzip.compress(dump, mtime=0))
        archives.pack(fixtures / f"{kind}.tar.xz", node, sandbox.path / "issued.json")
        if not url:
            node.cli("store", "export", "--output", "export.jsonl")
            export = (sandbox.path / "export.jsonl").read_bytes()
            (fixtures / "export.jsonl.gz").write_bytes(gzip.compress(export, mtime=0))


def is_first_format(fixtures):
    """Whether the release is 0.1.0, which has no attachments and exports only jobs and runners."""
    return fixtures.name == "3b32deae"


def has_catalog(fixtures):
    return fixtures.name not in ("3b32deae", "ac63b3cb")


def has_controls(fixtures):
    return has_catalog(fixtures) and fixtures.name != "52209536"


def has_orders(fixtures):
    return has_controls(fixtures) and fixtures.name != "cd1a2cfd"


def has_deployments(fixtures):
    return has_orders(fixtures) and fixtures.name != "d31e702b"


def output(node, name, attempt):
    for stream in ("stdout", "stderr"):
        part, text = {"offset": 0, "eof": False}, ""
        while not part["eof"]:
            part = node.call("job.logs", job_id=name, stream=stream, attempt=attempt, offset=part["offset"])
            text += part["data"]
        digest = hashlib.sha256(text.encode()).hexdigest()[:16]
        yield f"job {name}, attempt {attempt}, {stream}: {text[:30]!r}, {part['dropped']} dropped, SHA-256 {digest}"


def jobs(node, has_history):
    yield f"jobs: {sorted(listed['id'] for listed in node.jobs())}"
    for name in ["created"] + [stored["id"] for stored in FINISHED + WAITING]:
        details = node.call("job.get", job_id=name)
        yield from values(f"job {name}", details, ["waiting", "dependents"] + ([] if has_history else ["attempts"]))
        if has_history:
            yield from values(f"job {name} history", node.call("job.history", job_id=name))
        attempts = range(1, details["attempt"] + 1)
        for attempt in attempts if has_history else attempts[-1:]:
            yield from output(node, name, attempt)
    for name in RUNNERS:
        status = wait_for(f"runner {name}", lambda name=name: node.respond("get_runner_status", [name]).get("result"))
        yield f"runner {name} of {status['queue']} is {status['state']}"


def definitions(node):
    for name in RUNNERS:
        yield from values(f"runner {name}", node.call("runner.get", name=name))
    for name in SCHEDULES:
        changing = ["next"] if name == "fired" else ["next", "last", "last_run", "runs"]
        yield from values(f"schedule {name}", node.call("schedule.get", name=name), [*changing, "warnings"])
    yield from values("keys", node.call("key.list"))


def continued(node):
    """Lets the unfinished jobs run."""
    for key, states in {"a b": ["queued"], "once": ["completed"]}.items():
        response = node.respond("jobs.create", {"job": job("new", "main", unique={"key": key, "while": states})})
        yield f"unique key {key} is held by {response.get('error', {}).get('data', {}).get('job')}"
    for name in ("created", "delayed", "backing-off"):
        # The backoff lasts a year, so that job may have ended by itself.
        node.respond("job.start", {"job_id": name, "now": True})
    for name in ("created", "delayed", "backing-off", "blocked", "interrupted"):
        result = node.call("job.result", job_id=name)
        yield from values(f"job {name} ends in attempt {node.call('job.get', job_id=name)['attempt']}: result", result)
    node.call("runner.resume", name="paused")
    fetches = [node.call("work.fetch", runner="paused", worker="laptop", max=1, wait_seconds=60) for _ in range(4)]
    yield f"start order: {[leased['job']['id'] for fetched in fetches for leased in fetched]}"


def restored(sandbox, binary, fixtures, store):
    """Returns a node with the recorded data that has not started yet, and the receiver of its webhook."""
    [kind] = store
    node, url, receiver = node_with_webhook(sandbox, binary, store, status=200)
    archives.unpack(fixtures / f"{kind}.tar.xz", node)
    if has_catalog(fixtures):
        catalog.configure(node)
    if url:
        dump = gzip.decompress((fixtures / "postgres.sql.gz").read_bytes())
        restore = [postgres_program("psql"), "-X", "-1", "-v", "ON_ERROR_STOP=1", "-f-", url]
        subprocess.check_output(restore, input=dump, env=ENVIRONMENT)
    return node, receiver


def reopened(binary, fixtures, store):
    [kind] = store
    with Sandbox() as sandbox:
        node, receiver = restored(sandbox, binary, fixtures, store)
        issued = archives.issued(fixtures / f"{kind}.tar.xz")
        yield from jobs(node.start(), has_history=True)
        events = node.call("events.list", after=issued["cursor"], limit=1000)["events"]
        # These jobs may have continued since the node started.
        continuing = ["interrupted", "backing-off", *orders.RUNNING, spool.JOB]
        yield from values("events", [event for event in events if event["job"] not in continuing])
        yield from definitions(node)
        for name, key in issued["keys"].items():
            yield from values(f"key {name}", node.respond("key.current", {}, key), ["message", "data"])
        yield from values("pending webhook", wait_for("the pending webhook", receiver.messages)[0], ["url"])
        yield f"job leased has written {node.call('job.logs', job_id='leased')['data']!r}"
        finish = {"lease": issued["lease"], "success": "finished"}
        wait_for("the lease to be resumed", lambda: "result" in node.respond("work.finish", finish))
        yield from values("job leased ends: result", node.call("job.result", job_id="leased"))
        yield from continued(node)
        if not is_first_format(fixtures):
            yield from attachments.collect(node)
        if has_catalog(fixtures):
            yield from catalog.collect(node, Receiver(sandbox), issued, is_import=False)
        if has_controls(fixtures):
            yield from controls.collect(node, issued, is_import=False)
        if has_orders(fixtures):
            yield from orders.collect(node, issued, is_import=False)
        if has_deployments(fixtures):
            yield from spool.collect(node)
            yield from deployments.collect(node, issued)
            yield from meanings.collect(node)
        yield from shape("cluster.status", node.call("cluster.status"))
        yield from (fact for fact in metrics(node.http("GET", "/metrics")[1]) if " is a " in fact)


def imported(binary, fixtures, store):
    with Sandbox() as sandbox:
        node, _, receiver = node_with_webhook(sandbox, binary, store, status=200)
        (sandbox.path / "export.jsonl").write_bytes(gzip.decompress((fixtures / "export.jsonl.gz").read_bytes()))
        if has_catalog(fixtures):
            catalog.configure(node)
        node.cli("store", "import", "export.jsonl")
        if is_first_format(fixtures):
            # The export has no runner settings, and without this one the node would run the waiting jobs itself.
            runners = [{"name": "paused", "queue": "paused-queue", **RUNNERS["paused"]}]
            node.variables["HERO_RUNNERS"] = json.dumps(runners)
            yield from jobs(node.start(), has_history=False)
        else:
            yield from jobs(node.start(), has_history=True)
            yield from definitions(node)
            yield from values("pending webhook", wait_for("the pending webhook", receiver.messages)[0], ["url"])
            yield from attachments.collect(node)
        yield from continued(node)
        if has_catalog(fixtures):
            issued = archives.issued(fixtures / "sqlite.tar.xz")
            yield from catalog.collect(node, Receiver(sandbox), issued, is_import=True)
        if has_controls(fixtures):
            yield from controls.collect(node, issued, is_import=True)
        if has_orders(fixtures):
            yield from orders.collect(node, issued, is_import=True)
        if has_deployments(fixtures):
            yield from deployments.collect(node, issued)
            yield from meanings.collect(node)
