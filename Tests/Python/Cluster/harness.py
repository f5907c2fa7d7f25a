"""A cluster of real nodes on loopback, and jobs that record their starts and end when told to."""

import contextlib
import fcntl
import functools
import itertools
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import time
from http.client import HTTPException

from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, ROOT, Node, RPCError, job, postgres_program, wait_for

# A failover or a start is in progress.
TRANSIENT = (-32005, -32009)
JOIN_TIMEOUT = "HERO_CLUSTER_JOIN_TIMEOUT_SECONDS"
# Variables that shorten the delays before a problem resolves, a doubtful alert is dropped or a job reserves.
SHORT_DELAYS = {"HERO_TEST_DELAY_SECONDS": "3"}
SHORTEST_DELAYS = {"HERO_TEST_DELAY_SECONDS": "1"}
# In seconds, for tests that are not about the end of a lease.
LONG_LEASE = 60
# The longest node lease, which outlasts every wait: whatever happens under it has not waited for its end.
ENDLESS_LEASE = 600
# The shortest lease that outlasts a freeze of 6 s, for tests that must wait for the end of one.
SAFE_LEASE = 15
# With this profile, a silent node fails after about 20 s. A killed one fails in a second.
PATIENT_PROFILE = "wan"
# Settings with which a silent node fails after about 3 s.
QUICK_DETECTION = {"cluster": {"profile": "lan"}}
# In seconds: the shortest time for which a node waits for a peer, and the longest stall that a call sits out.
SHORTEST_WAIT, LONGEST_STALL = 0.5, 10
TRAITS = {method["name"]: method["x-traits"] for method in json.loads((ROOT / "openrpc.json").read_text())["methods"]}
# The first or second words of the commands that only read.
READING_COMMANDS = ("export", "logs", "ps", "status")
READING_VERBS = ("count", "list", "overview", "show", "status", "top", "workers")
# Variables with which a Python process finds the client package.
WITH_CLIENT = {"PYTHONPATH": str(ROOT / "clients/python")}


def merged(base, changes):
    nested = {key: merged(base.get(key, {}), value) for key, value in changes.items() if isinstance(value, dict)}
    return base | changes | nested


def with_lease(store, seconds):
    """Sets the node lease, which only PostgreSQL has."""
    return merged(store, {"postgres": {"lease_seconds": seconds}}) if "postgres" in store else store


def patient(store):
    """Gives a store the long lease, unless it has its own."""
    return with_lease(store, store.get("postgres", {}).get("lease_seconds", LONG_LEASE))


def sql(url, statement):
    command = [postgres_program("psql"), "-XqAt", "-vON_ERROR_STOP=1", "-c", statement, url]
    return subprocess.run(command, check=True, env=ENVIRONMENT, stdout=subprocess.PIPE, text=True).stdout.strip()


class Stores:
    """A function from "sqlite" or "postgres" to the `store` settings of an empty store. It starts one server."""

    def __init__(self, sandbox):
        self.sandbox, self.server, self.numbers = sandbox, None, itertools.count()

    def __call__(self, kind):
        if kind == "sqlite":
            return self.sandbox.store(kind)
        # Otherwise autovacuum would visit the database of every earlier test once a minute.
        self.server = self.server or self.sandbox.store(kind, "autovacuum_naptime=3600")["postgres"]["url"]
        number = next(self.numbers)
        sql(self.server, f"CREATE DATABASE hero{number}")
        return patient({"postgres": {"url": f"{self.server}{number}"}})


def error_code(node, method, /, **params):
    """Returns the code of the call's error, or None if it succeeded."""
    return node.respond(method, params).get("error", {}).get("code")


def exchange(node, method, **params):
    """Returns the result of a call and its Hero-Unreachable header."""
    with contextlib.closing(node.connect(node.address, timeout=PATIENCE)) as connection:
        request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        connection.request("POST", "/", request, {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json"})
        response = connection.getresponse()
        body = json.load(response)
        if "error" in body:
            raise RPCError(method, body["error"])
        return body["result"], response.getheader("Hero-Unreachable")


def settled(node, method, /, **params):
    """Repeats a call until no failover is in its way."""

    def attempt():
        try:
            result = node.call(method, **params)
            # A submission succeeds as a call, and has an error for each job that was not accepted.
            outcomes = result if method == "jobs.submit" else []
            if not any(outcome.get("error", {}).get("code") in TRANSIENT for outcome in outcomes):
                return [result]
        except RPCError as error:
            if error.code not in TRANSIENT:
                raise

    return wait_for(f"{method} {params} to be available at {node.name}", attempt)[0]


def submit(node, *jobs, **options):
    outcomes = settled(node, "jobs.submit", jobs=list(jobs), **options)
    assert [outcome for outcome in outcomes if "error" in outcome] == []


def problems(node, kind):
    return [problem for problem in node.call("cluster.problems")["problems"] if problem["kind"] == kind]


def members(node):
    return {member["name"]: member["state"] for member in node.call("cluster.members")}


def links(node):
    return int(re.search(r"^hero_cluster_links (\d+)", node.http("GET", "/metrics")[1], re.M)[1])


def wait_until_linked(nodes):
    """Waits until these nodes are the only members, and each has a link to every other."""
    alive = {node.name: "alive" for node in nodes}
    wait_for("linked members", lambda: all(members(node) == alive and links(node) == len(nodes) - 1 for node in nodes))


def wait_for_postgres(*nodes):
    def is_shared(node):
        try:
            return node.is_ready() and node.call("cluster.status")["store"]["shared"]
        except (OSError, HTTPException, RPCError):
            return False

    for node in nodes:
        wait_for(f"{node.name} to serve from PostgreSQL", lambda node=node: is_shared(node))


@contextlib.contextmanager
def paused(process):
    process.send_signal(signal.SIGSTOP)
    try:
        os.waitid(os.P_PID, process.pid, os.WSTOPPED)
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def is_locked(path):
    with path.open() as lock, contextlib.suppress(BlockingIOError):
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return False
    return True


def through_stall(nodes, call, missing):
    """Repeats a call that has waited in vain for a running node. `missing` returns the names that a result lacks.

    A result is final if those nodes are down, or if it came without a wait: neither is the effect of a stall.
    """
    deadline = time.monotonic() + LONGEST_STALL
    while True:
        begun, result, now = time.monotonic(), call(), time.monotonic()
        running = {node.name for node in nodes if node.process and node.process.poll() is None}
        if now - begun < SHORTEST_WAIT or now > deadline or running.isdisjoint(missing(result)):
            return result


class Member(Node):
    """A node whose repeatable calls and reading commands outlast the stall of a peer, one of `others`."""

    others = ()

    def respond(self, method, params, key=KEY):
        def missing(response):
            if error := response.get("error"):
                return error.get("data", {}).get("nodes", []) if error["code"] in TRANSIENT else []
            is_read = TRAITS[method]["audit"] is None and isinstance(response["result"], dict)
            return is_read and response["result"].get("unreachable") or []

        call = functools.partial(super().respond, method, params, key)
        return through_stall(self.others, call, missing) if TRAITS.get(method, {}).get("repeatable") else call()

    def cli(self, *arguments, check=True, **options):
        def missing(done):
            return ", ".join(re.findall(r"((?:\w+, )*\w+) cannot be reached", done.stderr)).split(", ")

        call = functools.partial(super().cli, *arguments, check=False, **options)
        first, second, *_ = *arguments, None, None
        is_read = first in READING_COMMANDS or second in READING_VERBS
        done = through_stall(self.others, call, missing) if is_read else call()
        assert not check or done.returncode == 0, f"{arguments} exited with status {done.returncode}: {done.stderr}"
        return done


class Cluster:
    """`cluster.nodes` are `Member`s named n1, n2 and so on. `config` is merged into each one's settings.

    A node that stalls on a busy machine stays a member and keeps its lease. A test of failure detection or of short
    leases opts out with `QUICK_DETECTION` or `with_lease`, and is marked `timing`.
    """

    # conftest.py sets this during each test that is not marked `timing`.
    must_be_patient = False

    def __init__(self, sandbox, store, size=3, config=None, variables=None):
        self.sandbox, self.nodes, self.seeds, self.variables = sandbox, [], [], variables or {}
        defaults = {"store": patient(store), "cluster": {"keys": [secrets.token_hex(32)], "profile": PATIENT_PROFILE}}
        self.config = merged(defaults, config or {})
        self.start(*[self.add() for _ in range(size)])

    def add(self, name=None, config=None, binary=BINARY):
        """Configures another node without starting it."""
        address = f"127.0.0.1:{self.sandbox.port()}"
        settings = merged(self.config, {"cluster": {"listen": address, "seeds": list(self.seeds)}})
        settings = merged(settings, config or {})
        self.check_patience(settings["store"].get("postgres", {}), settings["cluster"]["profile"])
        self.seeds.append(address)
        self.nodes.append(Member(self.sandbox, binary, name or f"n{len(self.seeds)}", settings))
        self.nodes[-1].variables |= self.variables
        self.nodes[-1].others = self.nodes
        return self.nodes[-1]

    def check_patience(self, settings, profile=PATIENT_PROFILE):
        lease, remedy = settings.get("lease_seconds", SAFE_LEASE), "mark the test with @pytest.mark.timing"
        if self.must_be_patient:
            assert profile == PATIENT_PROFILE, f'the profile "{profile}" takes a stall for a failure: {remedy}'
            assert lease >= SAFE_LEASE, f"a stall can end a lease of {lease} s: use {SAFE_LEASE} s or more, or {remedy}"

    @property
    def running(self):
        return [node for node in self.nodes if node.process and node.process.poll() is None]

    def start(self, *nodes):
        """Starts the nodes, and waits until all running nodes see each other and have their links."""
        for node in nodes:
            # The first node to return would wait in vain for its former peers.
            is_first = node.process and not self.running and "join_timeout_seconds" not in self.config["cluster"]
            node.launch(["env", f"{JOIN_TIMEOUT}=1"] if is_first and JOIN_TIMEOUT not in node.variables else [])
            wait_for(f"{node.name} to be ready, or to wait for its peers", node.has_started)
        for node in nodes:
            wait_for(f"{node.name} to be ready", node.is_ready)
        wait_for(lambda: f"the nodes to see each other: {self.views()}", self.is_connected)

    def views(self):
        """What each running node knows about each member."""
        listed = {node.name: node.call("cluster.members") for node in self.running}
        return {name: {row["name"]: (row["state"], row["incarnation"]) for row in listed[name]} for name in listed}

    def is_connected(self):
        views = self.views()
        # After a quick restart, "alive" alone may describe the previous process, whose failure is yet to be declared.
        current = {(name, ("alive", view[name][1])) for name, view in views.items()}
        # Only linked peers learn of a new runner or record before its call returns.
        return all(current <= views[node.name].items() and links(node) >= len(views) - 1 for node in self.running)

    def stop(self, *nodes):
        for node in nodes:
            node.stop()

    def lose(self, node):
        """Kills a node and makes the cluster forget it, with its jobs."""
        self.kill(node)
        others = [other for other in self.nodes if other is not node]
        wait_for("the failure", lambda: all(members(other)[node.name] == "failed" for other in others))
        others[0].cli("cluster", "forget", node.name, "--yes")
        wait_for("the removal", lambda: all(node.name not in members(other) for other in others))

    def kill(self, *nodes):
        for node in nodes:
            node.process.kill()
        for node in nodes:
            node.process.wait()

    def wipe(self, *nodes):
        for node in nodes:
            shutil.rmtree(node.data)

    def runner(self, name, owner, **settings):
        """Creates a runner on `owner`, with the settings of `runner.update`."""
        self.check_patience(settings)
        settled(owner, "register_runner", name=name, queue=name)
        self.move(name, owner)
        if settings:
            settled(owner, "runner.update", name=name, **settings)

    def move(self, runner, owner):
        settled(owner, "runner.move", name=runner, node=owner.name)


class Gates:
    """Shell jobs that log each start, and run until their gate is opened."""

    def __init__(self, sandbox):
        self.path = sandbox.path / "gates"
        self.path.mkdir()
        self.log = self.path / "starts"
        self.log.touch()

    def job(self, job_id, runner, held=True, **fields):
        wait = f"until [ -e {self.path}/{job_id}.open ]; do sleep 0.5; done; " if held else ""
        return job(job_id, runner, f"echo {job_id} >>{self.log}; {wait}echo {job_id}", **fields)

    def open(self, *job_ids):
        for job_id in job_ids:
            (self.path / f"{job_id}.open").touch()

    def starts(self, prefix=""):
        return [job_id for job_id in self.log.read_text().split() if job_id.startswith(prefix)]

    def wait_for_start(self, job_id, times=1):
        wait_for(f"start {times} of {job_id}", lambda: self.starts().count(job_id) >= times)
