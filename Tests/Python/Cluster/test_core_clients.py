"""A client of only the 19 core methods follows docs/guides/core-clients.md. Operators learn what a failure costs."""

import contextlib
import copy
import functools
import http.client
import json
import re
import shlex
import ssl
from concurrent.futures import ThreadPoolExecutor

import pytest
from balancer import Balancer
from harness import TRAITS, TRANSIENT, Cluster, members, merged, paused, settled, wait_until_linked
from live_nodes import BINARY, KEY, PATIENCE, ROOT, Node, RPCError, job, wait_for
from test_join import Machine, store_flags

GUIDE = (ROOT / "docs/guides/core-clients.md").read_text()
SEED = json.loads((ROOT / "Tests/SupervisorAPITests/Fixtures/openrpc.seed.json").read_text())
CORE = {method["name"]: method for method in SEED["methods"]}
MOVE = "`hero-supervisor store move --postgres URL`"


def blocks(language):
    return re.findall(rf"```{language}\n(.*?)```", GUIDE, re.S)


class CoreClient:
    """Sends no header with a key, and repeats the calls that a failover interrupts."""

    def __init__(self, connect, address):
        self.connect, self.address = connect, address

    def attempt(self, method, params):
        request = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        with contextlib.closing(self.connect(self.address, timeout=PATIENCE)) as connection:
            with contextlib.suppress(ConnectionError, http.client.IncompleteRead):
                connection.request("POST", "/", request, {"Content-Type": "application/json", "Host": "hero.example"})
                response = connection.getresponse()
                if response.status in (502, 503):
                    return None
                answer = json.loads(response.read())
                return None if answer.get("error", {}).get("code") in TRANSIENT else answer

    def call(self, method, *params):
        assert method in CORE
        answer = wait_for(f"a response to {method}", lambda: self.attempt(method, params))
        assert "result" in answer, answer
        return answer["result"]


def configure(machine, **jobs):
    path = machine.data / "node.json"
    settings = merged(json.loads(path.read_text()), {"jobs": {"slots": 1} | jobs})
    for block in blocks("json"):
        settings = merged(settings, json.loads(re.sub(r"10\.0\.0\.\d", "127.0.0.1", block)))
    path.write_text(json.dumps(settings))
    return machine


def start_balancer(sandbox, nodes):
    first, both = nodes[0].data, sandbox.path / "both.pem"
    both.write_text((first / "node.pem").read_text() + (first / "node.key").read_text())
    return Balancer(sandbox, "haproxy-https.cfg", nodes, both, first / "ca.pem")


class GuideClient:
    """A process of guide_client.py."""

    def __init__(self, sandbox, name, url, key, jobs, **variables):
        self.log = sandbox.path / f"{name}.log"
        command = [ROOT / ".build/pypi/bin/python", ROOT / "Tests/Python/Cluster/guide_client.py"]
        sandbox.spawn(name, [*command, url, key, json.dumps(jobs)], no_proxy="*", **variables)

    def outcomes(self, ids):
        """Waits for the outcomes of these jobs."""

        def printed():
            lines = re.findall(r"^\{.*\n", self.log.read_text(), re.M)
            return {job_id: outcome for line in lines for job_id, outcome in json.loads(line).items()}

        wait_for(lambda: f"the calls for {set(ids) - set(printed())}", lambda: set(ids) <= set(printed()))
        return {job_id: printed()[job_id] for job_id in ids}


def successes(ids):
    return {job_id: {"success": f"{job_id}\n"} for job_id in ids}


class Scene:
    """Three nodes behind HAProxy. Each event hits n3, which owns the runner `hit`, while n1 owns `spared`."""

    def __init__(self, sandbox, store, gates):
        self.sandbox, self.gates = sandbox, gates
        self.nodes = self.n1, n2, self.n3 = [Machine(sandbox, f"n{number}") for number in (1, 2, 3)]
        token = self.n1.init(*store_flags(store))
        for node in self.nodes:
            configure(node if node is self.n1 else node.join(token), slots=50, drain_seconds=0).start()
        self.balancer = start_balancer(sandbox, self.nodes)
        self.wait_until_whole()
        for runner in "hit", "spared":
            settled(n2, "register_runner", name=runner, queue=runner)
            settled(n2, "runner.update", name=runner, concurrency=20)

    def wait_until_whole(self):
        wait_until_linked(self.nodes)
        self.balancer.wait_for(n1="UP", n2="UP", n3="UP")

    def start_calls(self, name, ids, runner):
        """Starts a client, and waits until its jobs run. HAProxy spreads the calls evenly."""
        key, url = (self.n1.data / "admin.secret").read_text().strip(), f"https://{self.balancer.address}/"
        jobs = [self.gates.job(job_id, runner) for job_id in ids]
        client = GuideClient(self.sandbox, name, url, key, jobs, REQUESTS_CA_BUNDLE=str(self.n1.data / "ca.pem"))
        for job_id in ids:
            self.gates.wait_for_start(job_id)
        return client

    def begin(self, event):
        """Makes each node hold a call of each kind."""
        self.wait_until_whole()
        self.calls = {}
        for runner, owner in ("spared", self.n1), ("hit", self.n3):
            settled(owner, "runner.move", name=runner, node=owner.name)
            for kind in "plain", "loop":
                ids = [f"{kind}-{event}-{runner}-{number}" for number in range(3)]
                self.calls[kind, runner] = self.start_calls(f"{kind}-{event}-{runner}", ids, runner), ids
        assert int(self.balancer.column("scur")["n3"])

    def finish(self, runner):
        """Lets a runner's jobs end. The loop must return every result. Returns the errors of the plain calls."""
        (loop, loop_ids), (plain, plain_ids) = self.calls["loop", runner], self.calls["plain", runner]
        self.gates.open(*loop_ids, *plain_ids)
        assert loop.outcomes(loop_ids) == successes(loop_ids)
        results = successes(plain_ids)
        errors = [outcome for job_id, outcome in plain.outcomes(plain_ids).items() if outcome != results[job_id]]
        assert all("transport" in error or error.get("code") in TRANSIENT for error in errors), errors
        return errors


def test_the_loop_survives_every_event_and_no_call_hangs(sandbox, store, gates):
    scene = Scene(sandbox, store, gates)
    n1, n3 = scene.n1, scene.n3

    scene.begin("restart")
    n1.run("cluster", "restart", "--all")
    errors = scene.finish("spared") + scene.finish("hit")
    assert errors and all(error.get("code") == -32005 and error["data"]["job"] for error in errors), errors

    scene.begin("drain")
    settled(n1, "node.drain", node="n3")
    scene.balancer.wait_for(n3="NOLB")
    assert scene.finish("spared") + scene.finish("hit") == []
    n1.run("cluster", "drain", "n3", "--undo")
    assert len(gates.starts()) == len(set(gates.starts()))

    scene.begin("stop")
    n3.stop()
    for error in scene.finish("spared"):
        assert "n3" in error["message"] and "n1" not in error["message"], error
    n3.start()
    scene.finish("hit")

    scene.begin("crash")
    n3.process.kill()
    n3.process.wait()
    scene.finish("spared")
    # With SQLite, a node's jobs wait until it returns.
    if "postgres" in store:
        scene.finish("hit")
    n3.start()
    scene.finish("hit")

    scene.begin("silence")
    with paused(n3.process):
        assert any("transport" in error for error in scene.finish("spared"))
    scene.finish("hit")
    spared = [job_id for job_id in gates.starts() if "spared" in job_id]
    assert len(spared) == len(set(spared))


def test_the_loop_sends_a_job_that_never_arrived_and_raises_lasting_errors(sandbox, gates):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r", "concurrency": 2}]})
    jobs = [gates.job("early", "r", held=False), gates.job("astray", "absent")]
    client = GuideClient(sandbox, "client", f"http://{node.address}/", KEY, jobs)
    wait_for("a refused connection", lambda: "refused" in client.log.read_text())
    node.start()
    assert client.outcomes(["early"]) == successes(["early"])
    assert client.outcomes(["astray"])["astray"]["data"]["runner"] == "absent"


@pytest.mark.parametrize("recipe", ["haproxy.cfg", "compose/haproxy.cfg"])
def test_a_drained_node_takes_over_from_the_last_one_that_stops(sandbox, new_store, gates, recipe):
    cluster = Cluster(sandbox, new_store("sqlite"), size=2, config={"jobs": {"drain_seconds": 600}})
    n1, n2 = cluster.nodes
    cluster.runner("r", n1)
    n1.cli("cluster", "certs", "init", "--out", "public")
    n1.cli("cluster", "certs", "issue", "proxy", "--authority", "public", "--ip", "127.0.0.1")
    public = sandbox.path / "public"
    (public / "both.pem").write_text((public / "proxy.pem").read_text() + (public / "proxy.key").read_text())
    balancer = Balancer(sandbox, recipe, cluster.nodes, public / "both.pem")
    front = copy.copy(n1)
    front.address = balancer.address
    if recipe == "haproxy.cfg":
        trust = ssl.create_default_context(cafile=public / "ca.pem")
        front.connect = functools.partial(http.client.HTTPSConnection, context=trust)

    def responder():
        with contextlib.suppress(ConnectionError, json.JSONDecodeError, RPCError):
            return front.call("cluster.status")["node"]

    assert n2.http("GET", "/ready?drained=404")[0] == 200
    settled(n1, "node.drain", node="n2")
    balancer.wait_for(n1="UP", n2="NOLB")
    assert [n2.http("GET", path)[0] for path in ("/ready", "/ready?drained=404")] == [200, 404]
    assert {responder() for _ in range(4)} == {"n1"}
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(front.call, "job.run", job=gates.job("j", "r"))
        gates.wait_for_start("j")
        n1.process.terminate()
        wait_for("the drained node to respond", lambda: responder() == "n2")
        gates.open("j")
        assert waiting.result() == {"success": "j\n"}


@pytest.mark.parametrize("recipe", ["haproxy.cfg", "haproxy-https.cfg", "compose/haproxy.cfg"])
def test_every_backend_cuts_the_calls_of_a_silent_node(recipe):
    sections = re.split(r"^(?=\w)", (ROOT / "deploy" / recipe).read_text(), flags=re.M)
    defaults = "".join(section for section in sections if section.startswith("defaults"))
    backends = [defaults + section for section in sections if re.search("^ +server ", section, re.M)]
    assert len(backends) == 3
    assert all("on-marked-down shutdown-sessions" in text and "timeout check 5s" in text for text in backends)


def test_a_restart_in_place_ends_waiting_calls_with_their_job(sandbox, store, gates):
    [node] = Cluster(sandbox, store, size=1, config={"runners": [{"name": "r"}]}).nodes
    with ThreadPoolExecutor() as pool:
        # The calls of a batch start in order, so both wait once the second one's job runs.
        node.call("jobs.create", job=job("held", "r"))
        waiting = pool.submit(node.batch, [("job.result", ["held"]), ("job.run", {"job": gates.job("j", "r")})])
        gates.wait_for_start("j")
        node.cli("cluster", "restart", "n1")
        errors = [response["error"] for response in waiting.result()]
    seen = [(error["code"], error["data"]["outcome"], error["data"]["job"]) for error in errors]
    assert seen == [(-32005, "unknown", "held"), (-32005, "unknown", "j")]
    gates.open("j")
    assert settled(node, "job.result", job_id="j") == {"success": "j\n"}


def test_wait_seconds_by_name_and_by_position(sandbox, gates):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}]}).start()
    run = {"job": gates.job("j", "r"), "wait_seconds": 0}
    calls = [("job.run", run), ("job.run", [run]), ("job.run", {"params": run})]
    for method, params in [*calls, ("job.result", ["j", 0]), ("job.result", {"job_id": "j", "wait_seconds": 0})]:
        error = node.respond(method, params)["error"]
        assert (error["code"], error["data"]["job"]) == (-32011, "j"), params
    assert node.respond("job.result", ["j", "soon"])["error"]["code"] == -32602
    gates.open("j")
    assert node.respond("job.result", ["j", None])["result"] == {"success": "j\n"}


def test_scale_out_behind_a_load_balancer_and_a_failover(sandbox, new_store, gates):
    nodes = n1, *others = [Machine(sandbox, f"n{number}") for number in (1, 2, 3)]
    token = n1.init(*store_flags(new_store("postgres")))
    configure(n1).start()
    assert "Jobs fail over once another node has joined" in n1.run("cluster", "status")
    for node in others:
        assert "\nJobs fail over: " in node.set_up("join", token)
        configure(node).start()
    wait_for("three members", lambda: all(list(members(node).values()) == ["alive"] * 3 for node in nodes))
    assert n1.call("cluster.status")["failover"]["jobs"]
    defaults, create_key = (shlex.split(block.splitlines()[0].split(">")[0])[2:] for block in blocks("console"))
    n1.run(*defaults)
    key = n1.run(*create_key).strip()
    for node in nodes:
        wait_for("the records", lambda node=node: node.call("key.list") and node.call("runner.defaults")["workers"])

    client = CoreClient(n1.connect, start_balancer(sandbox, nodes).address)
    client.call("register_runner", {"secret": key, "name": "app", "queue": "app"})
    wait_for("the runner", lambda: all("app" in node.call("list_runners") for node in nodes))
    ids = [f"j{number}" for number in range(5)]
    for job_id in ids:
        client.call("jobs.create", {"secret": key, "job": gates.job(job_id, "app")})
        client.call("job.start", {"secret": key, "job_id": job_id})
    # Each node has one slot.
    wait_for("a job on each node", lambda: len(set(gates.starts())) >= 3)

    owner = client.call("get_runner_status", "app")["node"]
    [process] = [node.process for node in nodes if node.name == owner]
    process.kill()
    process.wait()
    gates.open(*ids)
    assert [client.call("job.result", job_id) for job_id in ids] == [{"success": f"{job_id}\n"} for job_id in ids]
    assert len(client.call("jobs.list")) == len(ids)


def test_sqlite_says_that_jobs_do_not_fail_over(sandbox):
    n1, n2 = Machine(sandbox, "n1"), Machine(sandbox, "n2")
    token = n1.init()
    assert re.search(f"^failover +Jobs do not fail over: .*{MOVE}", n1.start().run("cluster", "status"), re.M)
    assert re.search(f"^Jobs do not fail over: all jobs .*{MOVE}", n2.set_up("join", token), re.M)
    assert n1.call("cluster.status")["failover"].items() >= {"jobs": False, "size_warning": None}.items()


def test_core_reads_opens_only_the_keyless_reading_methods(sandbox):
    auth = {"admin_secrets": [KEY], "open_methods": "core_reads"}
    node = Node(sandbox, BINARY, "n1", {"auth": auth, "runners": [{"name": "r"}]}).start()

    def post(body):
        with contextlib.closing(node.connect(node.address, timeout=PATIENCE)) as connection:
            connection.request("POST", "/", json.dumps(body), {"Content-Type": "application/json"})
            return json.loads(connection.getresponse().read())

    def request(method, params):
        return {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}

    guarded = [name for name, traits in TRAITS.items() if traits["scopes"]]
    admitted = {name for name in guarded if post(request(name, {})).get("error", {}).get("code") != -32001}
    keyless = {name for name in guarded if name in CORE and "secret" not in json.dumps(CORE[name]["params"])}
    assert admitted == {name for name in keyless if TRAITS[name]["audit"] is None}
    assert node.http("GET", "/metrics", key="")[0] == 401
    assert node.respond("list_runners", {}, "wrong")["error"]["code"] == -32001
    # A large request is judged before it is parsed.
    large = "x" * 200_000
    assert post(request("job.status", [large]))["error"]["code"] == -32602
    assert post(request("job.run", {"job": job("j", "r", large)}))["error"]["code"] == -32001
    assert "anyone who can reach the API can read jobs" in (sandbox.path / "n1.log").read_text()

    def check(api):
        node.config.write_text(json.dumps({"auth": auth, "api": api}))
        return node.cli("config", "check", node.config, check=False)

    refused = check({"cors_origins": ["https://a.example"]})
    assert refused.returncode and '"core_reads" cannot be combined with api.cors_origins' in refused.stderr
    assert "may read all jobs and their results without a key" in check({"listen": "0.0.0.0:8082"}).stderr
