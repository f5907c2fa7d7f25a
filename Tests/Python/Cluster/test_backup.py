"""Exports of live clusters, and their restores."""

import concurrent.futures
import contextlib
import gzip
import json
import os
import pty
import subprocess

import pytest
import sealed_exports
from harness import Cluster, error_code, members, settled
from hero_supervisor import Client, Unauthorized
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, ROOT, Node, job, wait_for


def lines(text, kind):
    return [line[kind] for line in map(json.loads, text.splitlines()) if kind in line]


def chunks(nodes, first):
    """Reads the rest of an export, with each call at the next node, as behind a load balancer."""
    found = [first]
    while cursor := found[-1]["cursor"]:
        found.append(nodes[len(found) % len(nodes)].call("store.export", cursor=cursor))
    return "".join(chunk["data"] for chunk in found)


def restored(sandbox, store, name, *arguments, config=None):
    cluster = Cluster(sandbox, store, size=0, config=config)
    cluster.add(name).cli("store", "import", *arguments)
    cluster.start(*cluster.nodes)
    return cluster.nodes[0]


def stored(node):
    found = [node.call("key.list"), node.call("schedule.get", name="large")["job"]]
    for job_id in ("twice", "remote", "created"):
        found += [node.call("job.get", job_id=job_id) | {"node": None}, node.call("job.history", job_id=job_id)]
    logs = [("twice", 1), ("twice", 2), ("remote", 1)]
    return found + [node.call("job.logs", job_id=job_id, attempt=attempt) for job_id, attempt in logs]


@pytest.mark.parametrize("kinds", [("sqlite", "postgres", "postgres"), ("postgres", "sqlite", "sqlite")], ids="-".join)
def test_everything_survives_two_restores(sandbox, new_store, gates, receiver, kinds):
    cluster = Cluster(sandbox, new_store(kinds[0]), size=2, config=receiver.config)
    n1, n2 = cluster.nodes
    cluster.runner("r", n2, concurrency=1)
    cluster.runner("remote", n1, workers="remote")
    cluster.runner("paused", n1)
    cluster.runner("ticks", n1, workers="remote")
    n1.call("runner.pause", name="paused")
    keys = {name: n1.call("key.create", name=name, scopes=["user"])["key"] for name in ("kept", "revoked")}
    n1.call("key.revoke", name="revoked")
    n1.call("schedule.create", name="large", cron="0 0 29 2 *", job={"runner": "paused", "payload": "é" * 6000})
    n1.call("schedule.create", name="tick", every_seconds=1, overlap="allow", job={"runner": "ticks", "payload": "x"})
    n1.call("job.run", job=job("twice", "r", "printf 'out \\377 %s' $$; echo error >&2; exit 3"))
    n1.call("job.retry", job_id="twice")
    n1.call("job.result", job_id="twice")
    n1.call("jobs.create", job=job("created", "r", "true"))
    waiting = [gates.job("long", "r"), gates.job("next", "r", held=False), gates.job("parked", "paused", held=False)]
    n1.call("jobs.submit", jobs=[*waiting, job("remote", "remote")])
    lease = n1.call("work.fetch", runner="remote", worker="w", executors=["shell"])[0]["lease"]
    n1.call("work.output", lease=lease, number=0, stdout="log")
    n1.call("work.finish", lease=lease, success="done")
    gates.wait_for_start("long")
    first_try = wait_for("a refused message", lambda: receiver.refused.get("remote"))
    before, settings = stored(n1), [n1.call("runner.get", name=name) for name in ("r", "remote", "paused")]
    assert n1.respond("store.export", {}, key=keys["kept"])["error"]["code"] == -32001
    n1.cli("store", "export", "--cluster", "--output", "first")
    refusal = n1.cli("store", "export", "--cluster", "--output", "first", check=False).stderr
    assert "first already exists" in refusal and "--resume" not in refusal
    limited = f"trap '' XFSZ; ulimit -f 1; {BINARY} store export --cluster --output large"
    full = n1.cli("-c", limited, binary="/bin/sh", check=False).stderr
    assert "cannot write large" in full and "--resume" not in full
    assert (sandbox.path / "first").stat().st_mode & 0o777 == 0o600
    cluster.kill(n1, n2)

    trial = restored(sandbox, new_store(kinds[1]), "trial", "--paused", "first", config=receiver.config)
    receiver.is_up = True
    wait_for("the held messages", lambda: sum(hook["waiting"] for hook in trial.call("webhook.list")) == 3)
    assert stored(trial) == before
    assert error_code(trial, "runner.resume", name="paused") == -32003
    trial.stop()
    trial.cli("store", "export", "--output", "second")
    exported = [lines((sandbox.path / name).read_text(), "job") for name in ("first", "second")]
    assert len(exported[0]) == len(exported[1])
    assert (gates.starts(), receiver.accepted) == (["long"], {})

    node = restored(sandbox, new_store(kinds[2]), "final", "--paused", "second", config=receiver.config)
    gates.open("long")
    assert node.cli("store", "resume").stdout == "resumed runners, schedules, services and webhooks\n"
    wait_for("the messages", lambda: receiver.accepted.keys() == {"twice", "remote", "long", "next"})
    wait_for("a firing", lambda: len(node.jobs()) > len(exported[0]))
    assert receiver.accepted["remote"] == first_try
    assert gates.starts() == ["long", "long", "next"]
    assert [attempt["node"] for attempt in node.call("job.get", job_id="long")["attempts"]] == ["n2", "final"]
    assert stored(node) == before
    assert [settled(node, "runner.get", name=name) for name in ("r", "remote", "paused")] == settings
    assert ["result" in node.respond("key.current", {}, key=key) for key in keys.values()] == [True, False]
    assert node.cli("store", "resume").stdout == "the store is not paused\n"


def test_an_import_keeps_revocations_and_both_duplicates(sandbox, store):
    [node] = Cluster(sandbox, store, size=1, config={"runners": [{"name": "r"}]}).nodes
    key = node.call("key.create", name="leaked", scopes=["user"])["key"]
    node.call("job.run", job=job("j", "r", "old", executor="echo"))
    with Client(node.address, KEY) as client:
        (sandbox.path / "backup").write_bytes(b"".join(client.export_store()))
        assert not client.resume_store()
    node.call("key.revoke", name="leaked")
    node.call("job.delete", job_id="j")
    node.call("job.run", job=job("j", "r", "new", executor="echo"))
    node.stop()
    for _ in range(2):
        done = node.cli("store", "import", "--json", "backup", check=False)
        assert done.returncode == 1 and "leaked" in done.stderr
    [derived] = json.loads(done.stdout)["first_renamed"]
    node.start()
    assert node.respond("key.current", {}, key=key)["error"]["code"] == -32001
    assert {found["id"]: found["payload"] for found in node.jobs()} == {"j": "new", derived: "old"}
    assert sum(derived in str(event) for event in node.call("events.list")["events"]) == 1


def test_an_export_is_a_snapshot(sandbox, store):
    [node] = Cluster(sandbox, store, size=1, config={"runners": [{"name": "r"}]}).nodes
    # The line is longer than a chunk, which must not end within a character.
    payload = "日本" * 200_000
    node.call("job.run", job=job("deleted", "r", payload, executor="echo"))
    first = node.call("store.export")
    node.call("job.delete", job_id="deleted")
    node.call("job.run", job=job("later", "r", executor="echo"))
    assert node.call("store.export", cursor=first["cursor"]) == node.call("store.export", cursor=first["cursor"])
    assert [(found["id"], found["success"]) for found in lines(chunks([node], first), "job")] == [("deleted", payload)]
    assert error_code(node, "store.export", cursor=first["cursor"]) == -32003
    assert error_code(node, "store.export", cursor="nonsense") == -32602
    # An abandoned export does not keep the node from stopping.
    node.call("store.export")
    node.stop()


def test_an_export_during_moves_has_each_job_once_and_in_order(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"))
    n1, n2, n3 = cluster.nodes
    cluster.runner("r", n1, workers="remote")
    ids = [f"j{number}" for number in range(1100)]
    n1.call("jobs.submit", jobs=[job(job_id, "r") for job_id in ids])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for owner in (n2, n1):
            move = pool.submit(cluster.move, "r", owner)
            for first in [n3.call("store.export") for _ in range(4)]:
                text = chunks(cluster.nodes, first)
                assert [found["id"] for found in lines(text, "job")] == ids
                assert [(found["name"], found.get("new_owner")) for found in lines(text, "runner")] == [("r", None)]
            move.result()

    screen, terminal = pty.openpty()
    command = [n3.binary, "store", "export", "--cluster", "--endpoint", n3.address, "--output", sandbox.path / "all"]
    subprocess.run(command, env=ENVIRONMENT | {"HERO_SECRET": KEY}, stderr=terminal, check=True, timeout=PATIENCE)
    os.close(terminal)
    with open(screen, "rb", buffering=0) as shown:
        wait_for("the progress line", lambda: b" jobs, 0 MiB" in shown.read(4096))


def test_an_export_says_which_member_is_missing(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), size=2)
    n1, n2 = cluster.nodes
    wait_for("the warning", lambda: "lacks the jobs on n2" in n1.cli("store", "export", "--allow-partial").stderr)
    done = n1.cli("store", "export", check=False)
    assert done.returncode == 1 and done.stdout and "--cluster exports all nodes" in done.stderr
    first = n1.call("store.export")
    cluster.stop(n2)
    assert "n2" in n1.respond("store.export", {"cursor": first["cursor"]})["error"]["message"]
    wait_for("n2 to leave", lambda: members(n1)["n2"] == "left")
    done = n1.cli("store", "export", "--cluster", "--output", "backup", check=False)
    assert done.returncode == 1 and "n2" in done.stderr and not (sandbox.path / "backup").exists()
    n1.call("cluster.forget", node="n2")
    n1.cli("store", "export", "--cluster", "--output", "backup")


def test_an_old_export_invents_no_node_names(sandbox, store):
    text = gzip.decompress((ROOT / "Tests/Python/Compatibility/releases/3b32deae/export.jsonl.gz").read_bytes())
    (sandbox.path / "old").write_bytes(text)
    node = Cluster(sandbox, store, size=0).add()
    assert "format 1 has no keys" in node.cli("store", "import", "old").stderr
    jobs = lines(node.cli("store", "export").stdout.encode(), "job")
    assert {found["id"] for found in jobs} == {found["id"] for found in lines(text, "job")}
    assert {event.split("\t")[3] for found in jobs for event in found["history"].split("\n") if event} == {"unknown"}


def test_an_api_that_a_created_key_closed_stays_closed(sandbox):
    def is_open(node):
        with Client(node.address, "") as client, contextlib.suppress(Unauthorized):
            return client.list_runners() == []
        return False

    config = {"auth": {}, "cluster": {"listen": "127.0.0.1:0", "keys": ["ab" * 32]}}
    origin, target = (Node(sandbox, BINARY, name, config) for name in ("origin", "target"))
    assert is_open(origin.start())
    admin = (origin.data / "admin.secret").read_text().strip()
    assert "result" in origin.respond("key.create", {"name": "k", "scopes": ["user"]}, key=admin)
    origin.cli("store", "export", "--output", "backup")
    target.cli("store", "import", "backup")
    assert not is_open(target.start())


def test_a_run_of_a_deleted_template_is_restored(sandbox, new_store):
    node = Node(sandbox, BINARY, "alone", {}).start()
    node.call("register_runner", name="r", queue="r")
    node.call("template.set", name="t", runner="r", job={"payload": "true"})
    node.call("job.result", job_id=node.call("template.run", name="t", id="run")["id"])
    node.call("template.delete", name="t")
    (sandbox.path / "marked").write_text(chunks([node], node.call("store.export")))
    copy = restored(sandbox, new_store("sqlite"), "copy", "marked")
    assert copy.call("job.get", job_id="run")["run"] == {"template": "t", "id": "run", "role": "job"}


def test_an_interrupted_export_of_an_older_version_starts_again(sandbox):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "r"}]}).start()
    node.call("jobs.create", job=job("early", "r", "true"))
    path = sandbox.path / "interrupted"
    text = node.cli("store", "export").stdout
    header, *rest, _ = text.splitlines()
    path.write_text("\n".join([json.dumps(json.loads(header) | {"version": 2}), *rest]))
    sealed_exports.rewrite(path, lambda record: record)
    node.call("jobs.create", job=job("late", "r", "true"))
    node.cli("store", "export", "--resume", "--output", "interrupted")
    resumed = path.read_text()
    assert json.loads(resumed.splitlines()[0])["version"] == 6
    assert [each["id"] for each in lines(resumed, "job")] == ["early", "late"]
