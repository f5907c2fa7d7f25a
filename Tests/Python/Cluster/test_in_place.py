"""A node replaces its program while its jobs and services keep running."""

import contextlib
import hashlib
import json
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import Cluster, Gates, members, merged, settled, submit
from live_nodes import BINARY, KEY, PATIENCE, ROOT, Node, job, wait_for
from service_probes import wait_for_state

from hero_supervisor import Client

SECRET = "a first line of the secret\nshort\nend"


class Installation:
    """A link to the program, which a test can replace with a script that acts between the two programs."""

    def __init__(self, sandbox):
        self.path = sandbox.path / "installed"
        self.gap = sandbox.path / "gap"
        self.reset()

    def reset(self):
        self.path.unlink(missing_ok=True)
        self.path.symlink_to(BINARY)

    def script(self, start="pass", check="pass"):
        self.path.unlink()
        self.path.write_text(
            "#!/usr/bin/python3 -IS\nimport os, sys, time\n"
            f"exec({check!r} if '--check-restart' in sys.argv else {start!r})\nos.execv({str(BINARY)!r}, sys.argv)\n"
        )
        self.path.chmod(0o755)


class Scene:
    """n1 is the node that restarts. It owns the runner `own`, and executes the jobs of n2's runner `peer`."""

    def __init__(self, sandbox, store, size=2):
        self.sandbox, self.gates, self.installed = sandbox, Gates(sandbox), Installation(sandbox)
        jobs = {"slots": 32, "max_output_bytes": 8 << 20, "kill_grace_seconds": 600, "resources": {"gpus": 2}}
        config = {"jobs": jobs, "secrets": {"keys": ["ab" * 32]}}
        self.cluster = Cluster(sandbox, store, 0, config)
        if size == 1:
            self.node = self.other = Node(sandbox, self.installed.path, "n1", config | {"store": store}).start()
            self.node.call("register_runner", name="own", queue="own")
            self.node.call("runner.update", name="own", concurrency=16)
        else:
            self.node = self.cluster.add(config={"cluster": {"labels": ["first"]}}, binary=self.installed.path)
            self.other = self.cluster.add()
            self.cluster.start(self.node, self.other)
            self.cluster.runner("own", self.node, concurrency=16)
            self.cluster.runner("peer", self.other, concurrency=16, workers="cluster", require=["first"])
        self.node.binary = BINARY

    def call(self, method, /, **params):
        return settled(self.other, method, **params)

    def payload(self, name, before="true", after="true"):
        path = self.gates.path / name
        wait = f"until [ -e {path}.open ]; do sleep 0.3; done"
        return f"{before}; echo $$ >{path}.pid; echo {name} >>{self.gates.log}; {wait}; {after}"

    def begin(self, name, runner="own", before="true", after="true", **fields):
        submit(self.other, job(name, runner, self.payload(name, before, after), **fields))
        self.gates.wait_for_start(name)

    def begin_with_timeout(self, name, timeout):
        """Replaces a job whose timeout passes before its program starts."""

        def has_started():
            submit(self.other, job(name, "own", self.payload(name), timeout=timeout))
            has_ended = self.call("job.status", job_id=name)["status"] not in ("queued", "running")
            if has_ended and name not in self.gates.starts():
                assert self.result(name)["error"].startswith("timed out")
                self.call("job.delete", job_id=name)
            return name in self.gates.starts()

        wait_for(f"the start of {name}", has_started)

    def pid(self, name):
        return int((self.gates.path / f"{name}.pid").read_text())

    def result(self, name):
        return self.call("job.result", job_id=name)

    def restart(self):
        self.await_restart(self.node.call("node.restart", node="n1"))

    def await_restart(self, report):
        def is_done():
            with contextlib.suppress(ConnectionError):
                last = settled(self.node, "node.status", node="n1")["restart"]
                return (last["id"], last["state"]) == (report["id"], "done")

        wait_for("the restart", is_done)

    @contextlib.contextmanager
    def gap(self):
        """Runs the block while the node has neither program."""
        mark = repr(str(self.installed.gap))
        self.installed.script(f"open({mark}, 'w').close()\nwhile os.path.exists({mark}): time.sleep(0.05)")
        report = self.other.call("node.restart", node="n1")
        wait_for("the gap", self.installed.gap.exists)
        yield
        self.installed.gap.unlink()
        self.installed.reset()
        self.await_restart(report)

    def configure(self, changes):
        self.node.config.write_text(json.dumps(merged(json.loads(self.node.config.read_text()), changes)))


def is_alive(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    return False


@pytest.fixture
def background():
    pool = ThreadPoolExecutor(16)
    yield pool.submit
    pool.shutdown(wait=False)


@pytest.mark.timing
def test_jobs_keep_their_process_output_and_status(sandbox, store, background):
    s, runners = Scene(sandbox, store), ("own", "peer")
    data = "".join(f"{n}\n" for n in range(1, 300_001))
    (sandbox.path / "data").write_text(data)
    for r in runners:
        s.call("secret.set", runner=r, name="token", value=SECRET)
        s.begin(f"{r}-exits", r, "echo before", "echo during >&2; exit 7")
        s.begin(f"{r}-large", r, "seq 200000", "seq 200001 300000")
        s.begin(f"{r}-closed", r, "exec >&- 2>&-")
        halves = ('printf "<%s" "$T" | head -c 31', 'printf "%s>" "$T" | tail -c +31')
        s.begin(f"{r}-secret", r, *halves, secret_env={"T": "token"})
        s.call("secret.set", runner=r, name="token", value="a later value")
        s.begin(f"{r}-stopping", r, f"trap 'touch {s.gates.path}/{r}.term' TERM", max_attempts=3, retry_on=[])
        background(s.other.respond, "job.stop", {"job_id": f"{r}-stopping"})
        wait_for("the signal", (s.gates.path / f"{r}.term").exists)
        s.begin(f"{r}-stopped", r)
        reads = s.payload(f"{r}-files", "echo kept >out", "md5sum")
        s.other.cli("job", "submit", "-r", r, "--id", f"{r}-files", "--stdin", "data", "--artifact", "out", reads)
        s.gates.wait_for_start(f"{r}-files")
    through_peer = background(s.other.call, "job.run", job=job("run", "own", s.payload("run", after="echo ran")))
    command = background(s.node.cli, "job", "run", "-r", "own", s.payload("cli", "echo one", "echo two"))
    client = background(lambda: Client(s.node.address, KEY).result("own-large", wait_seconds=PATIENCE))
    for name in ("run", "cli"):
        s.gates.wait_for_start(name)
    followers = [background(node.cli, "job", "logs", "-f", "own-secret") for node in (s.node, s.other)]
    s.begin_with_timeout("late", 5)
    timeout_end = time.monotonic() + 5
    started = s.gates.starts()

    with s.gap():
        duplicate = background(s.call, "jobs.submit", jobs=[job("own-closed", "peer")])
        stops = [background(s.call, "job.stop", job_id=f"{r}-stopped") for r in runners]
        s.gates.open(*(f"{r}-{name}" for r in runners for name in ("exits", "large")))
        wait_for("the exits", lambda: not any(is_alive(s.pid(f"{r}-exits")) for r in runners))
        wait_for("the timeout to pass", lambda: time.monotonic() > timeout_end)
    assert s.result("late")["error"].startswith("timed out")
    assert duplicate.result()[0]["error"]["code"] == -32004
    for stop in stops:
        stop.result()
    s.restart()

    s.gates.open("run", "cli", *(f"{r}-{name}" for r in runners for name in ("secret", "files", "stopping")))
    for r in runners:
        assert s.result(f"{r}-exits") == {"error": "exit status 7: during"}
        assert s.other.cli("job", "logs", f"{r}-exits").stdout == "before\n"
        assert "success" in s.result(f"{r}-large")
        is_whole = s.other.cli("job", "logs", f"{r}-large").stdout == data
        assert is_whole
        assert s.call("job.result", job_id=f"{r}-secret", allow_partial=True) == {"success": "<***>"}
        assert s.result(f"{r}-files")["success"].split()[0] == hashlib.md5(data.encode()).hexdigest()
        assert "out" in s.other.cli("job", "artifacts", f"{r}-files").stdout
        assert is_alive(s.pid(f"{r}-closed"))
        s.call("job.stop", job_id=f"{r}-closed")
        for name in ("closed", "stopping", "stopped"):
            assert s.result(f"{r}-{name}") == {"error": "stopped"}
            assert not is_alive(s.pid(f"{r}-{name}"))
    assert "ran" in str(through_peer.result())
    assert command.result().stdout == "one\ntwo\n"
    client.result()
    assert [follower.result().stdout for follower in followers] == ["<***>"] * 2
    assert s.gates.starts() == started
    assert {s.call("job.get", job_id=row["id"])["attempt"] for row in s.other.jobs()} == {1}
    wait_for("the workspaces to go", lambda: not any((s.node.data / "work").iterdir()))
    s.cluster.stop(s.node, s.other)


def test_limits_services_and_a_drain_continue(sandbox, store):
    s = Scene(sandbox, store)
    s.cluster.runner("gpu", s.node, concurrency=4, resources={"gpus": 1}, require=["first"])
    for name in ("first", "second"):
        s.begin(name, "gpu", "echo $CUDA_VISIBLE_DEVICES")
    s.call("jobs.submit", jobs=[job("third", "gpu", "echo $CUDA_VISIBLE_DEVICES")])
    fields = {"all": {"nodes": "all", "runner": "peer"}, "pinned": {"node": "n1"}, "one": {"check": "test -e here"}}
    for name, more in fields.items():
        payload = s.payload(name, "touch here; printf half", "echo ' a line'; exec sleep 600")
        s.call("service.create", **{"name": name, "runner": "own", "payload": payload} | more)
    for name in fields:
        wait_for_state(s.node, name, "running")
    s.begin_with_timeout("slow", 8)

    assert s.other.cli("cluster", "restart", "--all").stdout.count("restarted") == 2
    assert s.result("slow")["error"].startswith("timed out")
    assert s.call("job.status", job_id="third")["status"] == "queued"
    s.gates.open("second", *fields)
    assert s.result("third") == s.result("second")
    for name in fields:
        wait_for("the line", lambda name=name: "half a line" in s.other.cli("service", "logs", name).stdout)
        (copy,) = s.call("service.get", name=name)["copies"]
        assert (copy["pid"], copy["restarts"], copy["state"]) == (s.pid(name), 0, "healthy")
    os.kill(s.pid("pinned"), 9)
    s.gates.wait_for_start("pinned", 2)
    s.call("service.stop", name="one")
    assert not is_alive(s.pid("one"))

    s.gates.open("first")
    s.result("first")
    s.call("remove_runner", actor_id="gpu")
    s.begin("left")
    s.call("node.drain", node="n1")
    s.restart()
    assert s.call("node.status", node="n1")["draining"]
    s.gates.open("left")
    assert s.result("left") == {"success": ""}
    assert s.gates.starts("left") == ["left"]
    s.cluster.stop(s.node)
    assert not any(is_alive(s.pid(name)) for name in fields)


def test_a_bad_program_or_configuration_changes_nothing(sandbox, store):
    s = Scene(sandbox, store, size=1)
    s.begin("kept")
    original = s.node.config.read_text()

    def refusal():
        done = s.node.cli("cluster", "restart", "--local", check=False)
        s.node.config.write_text(original)
        s.installed.reset()
        return f"{done.returncode} {done.stderr}"

    s.installed.script(check="os.abort()")
    assert re.match("1 .*failed its check \\(signal 6", refusal())
    s.configure({"jobs": {"slots": "many"}})
    assert re.match("1 .*jobs.slots", refusal())
    s.configure({"log": {"audit_file": "/missing/audit"}})
    assert re.match("1 .*audit_file", refusal())
    s.configure({"api": {"listen": "127.0.0.1:1"}})
    assert re.match("4 .*full restart: api.listen has changed", refusal())
    s.configure({"executors": {"shell": {"command": ["/bin/sh"], "wrapper": ["env"]}}})
    assert re.match("4 .*executor shell is in use", refusal())
    if "postgres" in store:
        s.configure({"store": {"postgres": {"url": store["postgres"]["url"].rpartition("/")[0] + "/postgres"}}})
        assert re.match("1 .*another database", refusal())
    assert "restart" not in s.call("node.status", node="n1")
    s.begin("later")
    s.installed.script(check="os.chmod(sys.argv[0], 0o644)")
    assert re.match("1 .*continues with its former program", refusal())

    s.configure({"executors": {"upper": {"command": ["tr", "a-z", "A-Z"]}}})
    assert "jobs kept: 2" in s.node.cli("cluster", "restart", "n1").stdout
    assert s.node.cli("job", "run", "-r", "own", "--executor", "upper", "new").stdout.strip() == "NEW"
    s.gates.open("kept")
    assert s.result("kept") == {"success": ""}
    assert s.gates.starts() == ["kept", "later"]


@pytest.mark.parametrize("kind, start", [("postgres", "os.abort()"), ("sqlite", "time.sleep(600)")])
def test_a_program_that_crashes_or_hangs_leaves_nothing(sandbox, new_store, kind, start):
    s = Scene(sandbox, new_store(kind))
    # A second process would not get the lock while the first one lives.
    lock = "exec 9>{0}; flock -n 9 || echo overlap >>{1}".format
    s.begin("job", before=lock(sandbox.path / "job", s.gates.log))
    payload = s.payload("one", lock(sandbox.path / "one", s.gates.log))
    s.call("service.create", name="one", runner="own", payload=payload)
    s.gates.wait_for_start("one")
    pids = [s.pid("job"), s.pid("one")]
    s.installed.script(start)
    done = s.other.cli("cluster", "restart", "--all", check=False)
    assert done.returncode == 1 and "not tried: n2" in done.stderr
    assert s.node.process.wait(PATIENCE) < 0
    wait_for("the processes to die", lambda: not any(map(is_alive, pids)))
    wait_for("the failure", lambda: members(s.other)["n1"] == "failed")
    s.cluster.start(s.node)
    for name in ("job", "one"):
        s.gates.wait_for_start(name, 2)
    assert "overlap" not in s.gates.starts()


def test_fifty_restarts_leak_nothing_and_a_signal_in_the_gap_stops_the_node(sandbox):
    s = Scene(sandbox, sandbox.store("sqlite"), size=1)
    s.configure({"jobs": {"drain_seconds": 0}})
    s.begin("job")
    s.call("service.create", name="one", runner="own", payload=s.payload("one"))
    s.gates.wait_for_start("one")
    process = Path(f"/proc/{s.node.process.pid}")

    def usage():
        children = sum(len(path.read_text().split()) for path in process.glob("task/*/children"))
        kibibytes = int(re.search(r"RssAnon:\s*(\d+)", (process / "status").read_text())[1])
        return len(os.listdir(process / "fd")), children, kibibytes

    s.restart()
    descriptors, _, memory = usage()
    # The node may not have opened all of its own yet. A leak at each restart would add fifty.
    descriptors += 8
    for _ in range(50):
        s.restart()
    # The children are the guard and two launchers.
    wait_for(lambda: f"{descriptors} descriptors: {usage()}", lambda: usage()[0] <= descriptors and usage()[1] == 3)
    assert usage()[2] < memory + 8192
    assert s.gates.starts() == ["job", "one"] and is_alive(s.pid("job")) and is_alive(s.pid("one"))

    s.installed.script("os.kill(os.getpid(), 1); os.kill(os.getpid(), 15)")
    s.call("node.restart", node="n1")
    assert s.node.process.wait(PATIENCE) == 0
    assert not is_alive(s.pid("job")) and not is_alive(s.pid("one"))


def test_the_handover_has_the_recorded_version(sandbox, new_store):
    """With HERO_RECORD_HANDOVER=FILE, this also writes the fixture of `HandoverTests`."""
    s = Scene(sandbox, new_store("postgres"))
    s.cluster.runner("gpu", s.node, resources={"gpus": 1})
    s.call("secret.set", runner="gpu", name="token", value="swordfish")
    s.begin("own", "gpu", "printf 'a sword'", secret_env={"T": "token"}, artifacts=["out"])
    s.begin("peer", "peer")
    s.call("service.create", name="web", runner="own", payload=s.payload("web", "printf half"), worker=True)
    wait_for_state(s.node, "web")
    path = Path(os.environ.get("HERO_RECORD_HANDOVER", sandbox.path / "handover"))
    descriptor = "int(os.environ['_HERO_HANDOVER'].split(':')[1])"
    s.installed.script(f"with open({str(path)!r}, 'w') as f: print(os.pread({descriptor}, 1 << 20, 0).hex(), file=f)")
    s.restart()
    assert (ROOT / f"Tests/OldData/handover-{int(path.read_text()[:16], 16)}.txt").exists()
