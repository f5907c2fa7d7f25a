"""A client of only the 19 core methods follows docs/guides/core-clients.md. Operators learn what a failure costs."""

import contextlib
import http.client
import json
import re
import shlex

from harness import TRAITS, TRANSIENT, merged, members
from live_nodes import BINARY, KEY, PATIENCE, ROOT, Node, job, wait_for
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


def configure(machine):
    path = machine.data / "node.json"
    settings = merged(json.loads(path.read_text()), {"jobs": {"slots": 1}})
    for block in blocks("json"):
        settings = merged(settings, json.loads(re.sub(r"10\.0\.0\.\d", "127.0.0.1", block)))
    path.write_text(json.dumps(settings))
    return machine


def start_balancer(sandbox, nodes):
    address, first = f"127.0.0.1:{sandbox.port()}", nodes[0].data
    (sandbox.path / "both.pem").write_text((first / "node.pem").read_text() + (first / "node.key").read_text())
    text = "".join((ROOT / "deploy/haproxy-https.cfg").read_text().splitlines(True)[:-1] + blocks("text"))
    replacements = {f"10.0.0.{number}:8082": node.address for number, node in enumerate(nodes, 1)} | {
        "bind :443": f"bind {address}",
        "/etc/haproxy/hero.example.pem": sandbox.path / "both.pem",
        "/etc/ssl/hero-cluster-ca.pem": first / "ca.pem",
    }
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, str(new))
    (sandbox.path / "haproxy.cfg").write_text(text)
    sandbox.spawn("haproxy", ["/usr/sbin/haproxy", "-db", "-n", "100", "-f", "haproxy.cfg"])
    return address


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

    client = CoreClient(n1.connect, start_balancer(sandbox, nodes))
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
