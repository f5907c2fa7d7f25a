"""Secrets: delivery, masking, encryption at rest, and the life of their key."""

import base64
import hashlib
import json
import signal
import subprocess
import uuid

from harness import Cluster, error_code, sql
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, Node, job, wait_for

VALUE = "correct-horse-battery"
LARGEST = "\n".join(hashlib.sha256(b"%d" % number).hexdigest() for number in range(500))[:30720]
DIGEST = 'printf %s "$S" | sha256sum'


def digest(value):
    return {"success": f"{hashlib.sha256(value.encode()).hexdigest()}  -\n"}


def submit(node, payload=DIGEST, name="password", runner="r", **fields):
    job_id = str(uuid.uuid4())
    [outcome] = node.call("jobs.submit", jobs=[job(job_id, runner, payload, secret_env={"S": name}, **fields)])
    assert "error" not in outcome, outcome
    return job_id


def run(node, *arguments, **options):
    return node.call("job.result", job_id=submit(node, *arguments, **options), allow_partial=True)


def set_secret(node, value, *flags, status=0):
    command = [BINARY, "secret", "set", "password", "--runner", "r", "--endpoint", node.address, *flags]
    environment = ENVIRONMENT | {"HERO_SECRET": KEY}
    done = subprocess.run(command, input=value, env=environment, capture_output=True, timeout=PATIENCE)
    assert done.returncode == status, done.stderr
    return done.stderr.decode()


def readable(node):
    return [secret["readable"] for secret in node.call("secret.list")]


def check_execution(node, gates, receiver, site):
    assert run(node, 'echo "$HERO_NODE $S"') == {"success": f"{site} ***\n"}
    assert run(node) == digest(VALUE)
    assert run(node, name="largest") == digest(LARGEST)
    assert run(node, 'echo "$S"; echo "$S" | sed -n 7p', "largest") == {"success": "***\n***\n"}
    assert run(node, 'printf %.4s "$S"') == {"success": VALUE[:4]}

    # The second half is written only after the first chunk has reached the log.
    wait = f"until [ -e {gates.path}/{site}.open ]; do sleep 0.05; done"
    split = submit(node, f'printf "begun %.7s" "$S"; {wait}; echo "${{S#???????}}"; echo "bad $S" >&2; exit 3')
    wait_for("the first chunk", lambda: "begun" in json.dumps(node.call("job.logs", job_id=split)))
    gates.open(site)
    assert node.call("job.result", job_id=split) == {"error": "exit status 3: bad ***"}
    assert node.cli("job", "logs", split).stdout == "begun ***\n"
    assert "bad ***" in json.dumps(wait_for("the webhook", lambda: receiver.accepted.get(split)))

    # It exists, but for another runner.
    missing = submit(node, f"echo missing >>{gates.log}", "foreign", max_attempts=3, retry_on=["failed"])
    assert 'runner "r" has no secret "foreign"' in node.call("job.result", job_id=missing)["error"]
    assert node.call("job.get", job_id=missing)["attempt"] == 1
    assert gates.starts() == []


def test_secrets_reach_jobs_and_nothing_else(sandbox, store, gates, receiver):
    receiver.is_up = True
    key = hashlib.sha256(b"key").hexdigest()
    cluster = Cluster(sandbox, store, size=0, config=receiver.config | {"secrets": {"keys": [key]}})
    n1, n2 = cluster.add(config={"jobs": {"slots": 0}}), cluster.add()
    cluster.start(n1, n2)
    for runner in ("r", "other"):
        cluster.runner(runner, n2)
    for runner, name, value in [("r", "password", VALUE), ("r", "largest", LARGEST), ("other", "foreign", VALUE)]:
        wait_for(runner, lambda runner=runner: runner in n1.call("list_runners"))
        n1.call("secret.set", runner=runner, name=name, value=value)
    wait_for("the secrets to reach n2", lambda: readable(n2) == [True] * 3)
    check_execution(n1, gates, receiver, "n2")
    greedy = job("greedy", "r", "true", secret_env=dict.fromkeys("ABCDE", "largest"))
    assert "exceed 131072 bytes" in n1.call("job.run", job=greedy)["error"]
    template = {"runner": "r", "payload": DIGEST, "secret_env": {"S": "password"}}
    n1.call("schedule.create", name="nightly", every_seconds=86400, job=template)
    assert n1.call("job.result", job_id=n1.call("schedule.trigger", name="nightly")) == digest(VALUE)

    (gates.path / "n2.open").unlink()
    n1.call("runner.update", name="r", workers="cluster")
    cluster.move("r", n1)
    check_execution(n1, gates, receiver, "n2")

    n1.call("runner.update", name="r", workers="remote")
    waiting = submit(n2)
    assert n2.call("work.fetch", runner="r", worker="old") == []
    command = [BINARY, "worker", "--runner", "r", "--name", "w", "--endpoint", n2.address]
    worker = sandbox.spawn("worker", command, HERO_SECRET=KEY, TMPDIR=str(sandbox.path))
    assert n2.call("job.result", job_id=waiting) == digest(VALUE)
    check_execution(n2, gates, receiver, "w")
    worker.terminate()
    worker.wait(PATIENCE)

    seen = json.dumps([n2.jobs(), n2.call("secret.list"), receiver.accepted])
    seen += n2.cli("store", "export", "--cluster").stdout
    if "postgres" in store:
        seen += sql(store["postgres"]["url"], "SELECT body FROM hero_records")
    n2.call("remove_runner", actor_id="r")
    n2.call("register_runner", name="r", queue="r")
    assert "no secret" in run(n2)["error"]
    wait_for("the removal", lambda: [secret["name"] for secret in n1.call("secret.list")] == ["foreign"])
    cluster.stop(n1, n2)
    for path in [*sandbox.path.glob("*.log"), *n1.data.rglob("*"), *n2.data.rglob("*")]:
        seen += path.read_text("latin-1") if path.is_file() else ""
    encoded = [base64.b64encode(VALUE.encode()[shift : shift + 15]).decode() for shift in range(3)]
    assert [text for text in (VALUE, VALUE.encode().hex(), *encoded, key) if text in seen] == []


def test_a_single_node_makes_its_key_only_once(sandbox, store):
    node = Node(sandbox, BINARY, "n1", {"store": store, "runners": [{"name": "r"}]}).start()
    file = node.data / "secrets.keys"
    set_secret(node, b"first\r\n")
    assert file.stat().st_mode & 0o777 == 0o600
    node.stop()
    first = file.read_text()
    file.unlink()
    node.start()
    assert "lacks the key" in run(node)["error"]
    assert "lacks the key" in set_secret(node, b"second", status=4)
    assert "missing" in node.cli("secret", "list").stdout
    assert not file.exists()

    def reload(keys):
        log = sandbox.path / "n1.log"
        before = log.read_text().count("reloaded secrets.keys")
        file.touch(0o600)
        file.write_text(keys)
        node.process.send_signal(signal.SIGHUP)
        wait_for("the reload", lambda: log.read_text().count("reloaded secrets.keys") > before)

    second = "ab" * 32 + "\n"
    reload(second)
    assert "lacks the key" in set_secret(node, b"second", status=4)
    reload(second + first)
    assert run(node) == digest("first")
    set_secret(node, "sécond\n".encode(), "--keep-newline")
    reload(second)
    assert run(node) == digest("sécond\n")
    node.cli("secret", "delete", "password", "--runner", "r")
    assert "no secret" in run(node)["error"]
    assert error_code(node, "secret.delete", runner="r", name="password") == -32002


def test_refusals(sandbox):
    [node] = Cluster(sandbox, {"sqlite": {}}, size=1).nodes
    node.call("register_runner", name="r", queue="r")
    assert "set secrets.keys on every node" in set_secret(node, b"value", status=4)
    assert not (node.data / "secrets.keys").exists()
    for value, message in [(b"\n", "empty"), (b"\xff", "UTF-8"), (b"a\0", "NUL"), (b"x" * 30721, "exceeds")]:
        assert message in set_secret(node, value, status=2)
    valid = {"runner": "r", "name": "password", "value": VALUE}
    for change in ({"value": 987654}, {"value": ""}, {"value": "987654" * 5121}, {"name": "a b"}, {"name": ""}):
        error = node.respond("secret.set", valid | change)["error"]
        assert error["code"] == -32602 and "987654" not in json.dumps(error)
    assert error_code(node, "secret.set", **valid | {"runner": "typo"}) == -32002
    assert error_code(node, "secret.list", runner="typo") == -32002


def test_removing_a_formerly_configured_runner_deletes_its_secrets(sandbox, store):
    node = Node(sandbox, BINARY, "n1", {"store": store, "runners": [{"name": "r"}]}).start()
    set_secret(node, b"first")
    node.stop()
    node.config.write_text(json.dumps(json.loads(node.config.read_text()) | {"runners": []}))
    node.start()
    assert len(node.call("secret.list")) == 1
    key, runner = node.call("key.create", name="k", scopes=["register"])["key"], {"name": "r", "queue": "r"}
    # In PostgreSQL, the runner itself remains.
    if "sqlite" in store:
        assert "has left secrets" in node.respond("register_runner", runner, key)["error"]["message"]
    node.call("remove_runner", actor_id="r")
    assert node.call("secret.list") == []
    assert error_code(node, "remove_runner", actor_id="r") == -32002
    assert "result" in node.respond("register_runner", runner, key)
