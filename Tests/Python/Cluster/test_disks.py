"""Stores on small volumes: the reserve, retention by size, and compaction."""

import contextlib
import fcntl
import json
import re
import secrets
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from guarantees.loop_volume import LoopVolume
from harness import Cluster, error_code, patient, settled, sql
from live_nodes import BINARY, Node, job, postgres_program, wait_for
from volumes import MIB, Volume, disk, low_disks

RUNNERS = {"runners": [{"name": "r", "concurrency": 4}]}
NO_GRACE = {"drain_seconds": 0, "kill_grace_seconds": 0}


def on_volume(sandbox, mebibytes, **config):
    node = Node(sandbox, BINARY, "n1", RUNNERS | config)
    volume = Volume(sandbox, node.data, mebibytes)
    return node.start(), volume


def submit(node, new):
    return node.call("jobs.submit", jobs=[new])[0].get("error")


def bulky(name, runner="r"):
    """A job that takes 800 kB, as its payload and its result."""
    return job(name, runner, secrets.token_urlsafe(300_000), executor="echo")


def status(node, name):
    return node.call("job.status", job_id=name)["status"]


def complete(node, new):
    assert submit(node, new) is None
    wait_for(f"{new['id']} to complete", lambda: status(node, new["id"]) == "completed")


def fill_with_jobs(node):
    for number in range(100):
        if error := submit(node, bulky(f"j{number}")):
            return number, error
    raise AssertionError("no job was refused")


def ids(node):
    return {found["id"] for found in node.jobs()}


def gauge(node, name):
    return float(re.search(rf"^{name} (\S+)", node.http("GET", "/metrics")[1], re.M)[1])


def test_a_store_that_fills_its_volume_can_be_shrunk(sandbox):
    node, volume = on_volume(sandbox, 16)
    count, error = fill_with_jobs(node)
    assert count > 12 and error["code"] == -32009 and "the disk is full on node n1" in error["message"]
    wait_for("the problem", lambda: low_disks(node) == ["n1"])
    assert re.search(r"disk +n1: store 1\d.\d MiB, .* of 16.0 MiB free; refuses", node.cli("cluster", "status").stdout)
    assert gauge(node, "hero_store_size_bytes") > 11 * MIB
    wait_for("the metric", lambda: gauge(node, "hero_disk_free_bytes") < 2 * MIB)
    assert "in use by a node" in node.cli("store", "compact", check=False).stderr
    node.stop()
    refused = node.cli("store", "compact", check=False)
    assert refused.returncode == 1 and "MiB of free space" in refused.stderr

    node.launch()
    wait_for("the node", lambda: node.cli("job", "delete", "j1", check=False).returncode == 0)
    for number in range(2, count):
        node.call("job.delete", job_id=f"j{number}")
    complete(node, job("again", "r", "true"))
    wait_for("the advice", lambda: "store compact" in str(node.call("cluster.problems")))
    kept = node.call("job.result", job_id="j0")
    node.stop()
    sizes = json.loads(node.cli("store", "compact", "--json").stdout)
    assert sizes["bytes_after"] < 2 * MIB < sizes["bytes_before"] and volume.free_bytes > 14 * MIB
    assert node.start().call("job.result", job_id="j0") == kept


def end_without_room(node, gates, *names):
    failures = gauge(node, "hero_store_failed_commits_total")
    gates.open(*names)
    wait_for("failed commits", lambda: gauge(node, "hero_store_failed_commits_total") > failures + 1)


def test_the_reserve_records_ends_and_deletions_when_others_fill_the_disk(sandbox, gates):
    node, volume = on_volume(sandbox, 8, jobs=NO_GRACE)
    complete(node, job("old", "r", "true"))
    jobs = {name: gates.job(name, "r") for name in ("small", "large")}
    jobs["small"]["payload"] += "; seq 20000"
    jobs["large"]["payload"] += "; seq 130000"
    jobs["file"] = gates.job("file", "r", artifacts=["out"])
    jobs["file"]["payload"] = "head -c 1000000 /dev/urandom >out; " + jobs["file"]["payload"]
    for name, new in jobs.items():
        assert submit(node, new) is None
        gates.wait_for_start(name)

    volume.fill()
    wait_for("the refusal", lambda: disk(node)["full"])
    refusal = node.cli("job", "create", "--runner", "r", "true", check=False).stderr
    assert "the disk is full" in refusal and "(-32009)" in refusal
    assert submit(node, job("new", "r"))["code"] == -32009
    assert submit(node, jobs["small"]) is None, "a repeated call is no new work"
    gates.open("small")
    wait_for("the end", lambda: status(node, "small") == "completed")
    end_without_room(node, gates, "file", "large")
    node.call("job.delete", job_id="old")
    assert status(node, "file") == status(node, "large") == "running"
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(node.cli, "job", "result", "file")
        volume.free()
        assert waiting.result().stdout == "file\n"
    wait_for("the results", lambda: status(node, "file") == status(node, "large") == "completed")
    assert sorted(gates.starts()) == sorted(jobs)
    wait_for("the end of the refusal", lambda: not disk(node)["full"])
    complete(node, job("again", "r", "true"))
    node.stop()


def test_a_node_stops_although_an_end_does_not_fit(sandbox, gates):
    # The log of a new store has no space that it could use again.
    node, volume = on_volume(sandbox, 8, jobs=NO_GRACE)
    stuck = gates.job("stuck", "r")
    stuck["payload"] += "; seq 130000; seq 130000 >&2"
    assert submit(node, stuck) is None
    gates.wait_for_start("stuck")
    volume.fill()
    end_without_room(node, gates, "stuck")
    node.stop()


def test_retention_needs_little_space(sandbox):
    node, volume = on_volume(sandbox, 16)
    for number in range(12):
        complete(node, bulky(f"j{number}"))
    node.stop()
    volume.fill()
    node.config.write_text(json.dumps(json.loads(node.config.read_text()) | {"retention": {"max_jobs": 2}}))
    node.start()
    assert ids(node) == {"j10", "j11"}
    complete(node, job("again", "r", "true"))


def test_max_bytes_deletes_the_oldest_jobs_that_nothing_depends_on(sandbox, store):
    cluster = Cluster(sandbox, store, size=2, config={"retention": {"max_bytes": 2_700_000}})
    node, peer = cluster.nodes
    cluster.runner("r", node)
    cluster.runner("later", peer)
    complete(node, bulky("needed"))
    assert submit(peer, job("dependent", "later", after=["needed"], run_at="2099-01-01T00:00:00Z")) is None
    complete(node, job("file", "r", "head -c 800000 /dev/urandom >out", artifacts=["out"]))
    complete(node, job("log", "r", "head -c 800000 /dev/urandom >&2"))
    complete(node, bulky("a"))
    wait_for(lambda: ids(node), lambda: ids(node) == {"needed", "dependent", "log", "a"})
    if "postgres" in store:
        wait_for("the file to go", lambda: sql(store["postgres"]["url"], "SELECT hash FROM hero_file_chunks") == "")
    else:
        wait_for("the file to go", lambda: disk(node)["reusable_bytes"] > 750_000)
    wait_for("the note", lambda: "history_deleted" in str(peer.call("cluster.attention").get("notes")))
    peer.call("job.delete", job_id="dependent")
    complete(node, bulky("b"))
    wait_for(lambda: ids(node), lambda: ids(node) == {"log", "a", "b"})


def test_history_does_not_fill_the_disk_by_default(sandbox):
    node, _ = on_volume(sandbox, 300)
    assert "notes" not in node.call("cluster.attention")
    for number in range(30):
        new = job(f"j{number}", "r", "head -c 10000000 /dev/urandom >out", artifacts=["out"])
        complete(node, new)
        wait_for("room for the next job", lambda: disk(node)["store_bytes"] - disk(node)["reusable_bytes"] < 215 * MIB)
    kept = sorted(int(name[1:]) for name in ids(node))
    assert len(kept) > 15 and kept[0] > 0 and kept == list(range(kept[0], 30))
    assert re.search(r"note: n1 has deleted \d+ finished jobs for space", node.cli("status", check=False).stdout)
    [note] = node.call("cluster.attention")["notes"]
    assert note["kind"] == "history_deleted" and "retention.max_bytes" in note["detail"]


def test_a_drain_avoids_a_node_that_refuses_work(sandbox):
    volume = Volume(sandbox, sandbox.path / "n3", 16)
    cluster = Cluster(sandbox, {"sqlite": {}})
    n1, n2, n3 = cluster.nodes
    for number in range(6):
        cluster.runner(f"r{number}", n1)
    volume.filler.write_bytes(bytes(volume.free_bytes - MIB))
    wait_for("the refusal", lambda: disk(n3)["full"])
    n1.cli("cluster", "drain", "n1")
    assert n2.call("cluster.status")["runners"]["owned"] == 6


def test_a_queue_leaves_a_hung_disk_that_cannot_be_read_either(sandbox):
    volume = LoopVolume(sandbox, sandbox.path / "n1", 64)
    cluster = Cluster(sandbox, {"sqlite": {}}, 2)
    n1, n2 = cluster.nodes
    volume.adopt(n1.process)
    cluster.runner("r", n1)
    [index] = n1.data.glob("*-shm")
    with index.open("r+b") as file:
        # SQLite's five read locks. A frozen file system blocks only the readers that must write to this index.
        fcntl.lockf(file, fcntl.LOCK_EX, 5, 123)
        with volume.frozen():
            wait_for("the move", lambda: n2.call("cluster.status")["runners"]["owned"])
            assert settled(n2, "job.run", job=job("j", "r", "echo $HERO_NODE")) == {"success": "n2\n"}
    wait_for("the warning", lambda: "the rate limits of queues restart" in (sandbox.path / "n1.log").read_text())


def test_an_idle_node_seldom_measures_postgres(sandbox, new_store):
    store = new_store("postgres")
    # This overload wins over the built-in function, so every measurement has another result.
    clock = "SELECT extract(epoch FROM now())::bigint"
    url = store["postgres"]["url"]
    sql(url, f"CREATE FUNCTION pg_total_relation_size(oid) RETURNS bigint LANGUAGE sql AS '{clock}'")
    node = Node(sandbox, BINARY, "n1", RUNNERS | {"store": store}).start()
    first_seen = {}

    def steady_size():
        size, now = disk(node)["store_bytes"], time.monotonic()
        return now - first_seen.setdefault(size, now) > 3.5 and size

    idle = wait_for("a pause in the measurements", steady_size)
    assert idle > 10**9
    complete(node, job("j", "r", "true"))
    wait_for("another measurement", lambda: disk(node)["store_bytes"] > idle)


def compact_beside_a_reader(node, url, volume):
    """The only room is that of deleted jobs, which a transaction can still see when the command first looks."""
    names = [f"seen{number}" for number in range(5)]
    for name in names:
        settled(node, "job.run", job=bulky(name))
    with contextlib.suppress(OSError):
        volume.filler.write_bytes(bytes(volume.free_bytes - MIB // 4))
    command = [postgres_program("psql"), "-qAt", url]
    with ThreadPoolExecutor() as pool:
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as reader:
            print("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1;", file=reader.stdin, flush=True)
            assert reader.stdout.readline() == "1\n"
            for name in names:
                settled(node, "job.delete", job_id=name)
            since = sql(url, "SELECT now()")
            compaction = pool.submit(node.cli, "store", "compact")
            trials = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND query = 'ROLLBACK'"
            trials += f" AND backend_start > '{since}'"
            wait_for("a trial", lambda: compaction.done() or sql(url, trials) != "0")
        compaction.result()


def test_a_full_postgres_volume_can_be_shrunk(sandbox):
    # A vacuum of the catalog removes a cache file, which the next connection must write. The test does that itself.
    url = sandbox.store("postgres", "autovacuum=off")["postgres"]["url"]
    volume = Volume(sandbox, sandbox.path / "tablespace", 20)
    shutil.chown(volume.path, "postgres")
    sql(url, f"CREATE TABLESPACE small LOCATION '{volume.path}'")
    sandbox.callback(sql, url, "DROP TABLESPACE small")
    sql(url, "CREATE DATABASE crowded TABLESPACE small")
    sandbox.callback(sql, url, "DROP DATABASE crowded WITH (FORCE)")
    store = patient({"postgres": {"url": url.rsplit("/", 1)[0] + "/crowded"}})
    node = Node(sandbox, BINARY, "n1", RUNNERS | {"store": store}).start()
    count, error = fill_with_jobs(node)
    assert error["code"] == -32009 and "No space left" in error["message"]

    def is_reported():
        # The server may reclaim what the refused job took, which lets writes resume.
        nonlocal count
        if not submit(node, bulky(f"j{count}")):
            count += 1
        return low_disks(node) == ["database"]

    wait_for("the problem", is_reported)
    wait_for("the size", lambda: disk(node)["store_bytes"] > 8 * MIB)
    for number in range(1, count):
        assert error_code(node, "job.delete", job_id=f"j{number}") is None
    kept = node.call("job.result", job_id="j0")
    assert "error" not in settled(node, "jobs.submit", jobs=[bulky("reused")])[0]
    # If it came before the vacuum, it took the reserve and ends the table. Then there is no room for a copy.
    settled(node, "job.result", job_id="reused")
    settled(node, "job.delete", job_id="reused")
    node.cli("store", "compact")
    assert volume.free_bytes > 7 * MIB
    # The server may take some of the space meanwhile.
    with contextlib.suppress(OSError):
        volume.filler.write_bytes(bytes(volume.free_bytes - MIB // 4))
    refused = node.cli("store", "compact", check=False)
    assert refused.returncode == 1 and "of free space on the server" in refused.stderr, refused.stderr
    assert node.call("job.result", job_id="j0") == kept
    [cache] = volume.path.glob("*/*/pg_internal.init")

    def fails_to_connect():
        # The node may free its reserve, or write the file again.
        cache.unlink(missing_ok=True)
        volume.fill()
        error = node.cli("store", "compact", check=False).stderr
        return "could not write init file" in error and error

    error = wait_for("a refused connection", fails_to_connect)
    assert "disk is probably full" in error and "store.postgres.url" not in error

    volume.filler.unlink()
    compact_beside_a_reader(node, store["postgres"]["url"], volume)
    assert node.call("job.result", job_id="j0") == kept
