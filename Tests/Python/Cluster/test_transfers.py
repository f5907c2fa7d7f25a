"""Transfers of files and logs: for other users, on terminals, and when they are slow or interrupted."""

import contextlib
import hashlib
import http.server
import json
import os
import pty
import signal
import subprocess
import threading
import time

import pytest
from harness import TRANSIENT, Cluster, error_code, settled, sql
from live_nodes import BINARY, ENVIRONMENT, KEY, PATIENCE, Node, Sandbox, job, wait_for

STREAMING = {"jobs": {"max_output_bytes": 1 << 30}, "api": {"max_response_bytes": 1 << 20}}
LARGE_LOG = "seq -f %0999.0f 1100"
# A shell's background commands inherit an ignored SIGINT.
INTERRUPTIBLE = ["env", "--default-signal=INT", BINARY]


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        node = Node(sandbox, BINARY, "n1", {}).start()
        node.call("register_runner", name="r", queue="r")
        yield node


@pytest.fixture
def proxy(node):
    """Forwards calls to the node, but keeps those that `holds` selects until `released` is set."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            request = self.rfile.read(int(self.headers["Content-Length"])).decode()
            if server.holds(request):
                server.holding.set()
                server.released.wait()
            with contextlib.suppress(OSError):
                status, text = node.http("POST", "/", request)
                self.send_response(status)
                self.send_header("Content-Length", len(text.encode()))
                self.end_headers()
                self.wfile.write(text.encode())

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.holding, server.released = threading.Event(), threading.Event()
        server.variables = {"HERO_ENDPOINTS": f"127.0.0.1:{server.server_port}", "HERO_SECRET": KEY}
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server
        server.released.set()
        server.shutdown()


def remote_runner(node, name, **settings):
    node.call("register_runner", name=name, queue=name)
    node.call("runner.update", name=name, workers="remote", lease_seconds=3600, **settings)


def lease(node, leased):
    assert settled(node, "jobs.submit", jobs=[leased]) == [{"id": leased["id"]}]
    [item] = settled(node, "work.fetch", runner=leased["runner"], worker="w", wait_seconds=60, features=["files"])
    return item["lease"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may change the user")
def test_another_user_owns_its_inputs_and_streams(sandbox):
    shell = {"command": ["/bin/sh", "-e", "{payload_file}"], "payload": "file", "user": "nobody"}
    node = Node(sandbox, BINARY, "n1", {"executors": {"shell": shell}}).start()
    node.call("register_runner", name="r", queue="r")
    node.call("secret.set", name="password", runner="r", value="correct-horse")
    (sandbox.path / "in").mkdir()
    (sandbox.path / "in/f").write_text("line\n")
    flags = ["--input", "in", "--stdin", "in/f", "--artifact", "out", "--secret-env", "S=password"]
    script = 'cat /dev/stdin >>in/f; mv in/f out; id -un >/dev/stdout; echo "$S" >/dev/stderr'
    done = node.cli("job", "run", "-r", "r", *flags, script)
    assert (done.stdout, done.stderr, (sandbox.path / "out").read_text()) == ("nobody\n", "***\n", "line\nline\n")


@pytest.mark.parametrize("flags", [[], ["--array", "1-1"]])
def test_progress_leaves_an_unfinished_line_alone(node, sandbox, flags):
    (sandbox.path / "f").write_bytes(os.urandom(16))
    ours, theirs = pty.openpty()
    command = [BINARY, "job", "run", "-r", "r", "--input", "f", "--artifact", "g", *flags, "cp f g; printf answer"]
    environment = ENVIRONMENT | {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY}
    process = subprocess.Popen(command, env=environment, cwd=sandbox.path, stdin=theirs, stdout=theirs, stderr=theirs)
    os.close(theirs)
    shown = b""
    with open(ours, "rb", buffering=0) as terminal:
        with contextlib.suppress(OSError):
            while data := terminal.read(4096):
                shown += data
        assert process.wait(PATIENCE) == 0
    assert b"\ruploading: " in shown and shown.endswith(b"answer")


def test_an_interrupted_download_leaves_nothing(sandbox, proxy):
    try:
        os.close(os.open(sandbox.path, os.O_TMPFILE | os.O_WRONLY))
    except OSError:
        pytest.skip("the file system has no unnamed files")
    proxy.holds = lambda request: "files.get" in request and hashlib.sha256(b"\0").hexdigest() in request
    command = [*INTERRUPTIBLE, "job", "run", "-r", "r", "--id", "two-chunks", "--artifact", "f", "truncate -s 524289 f"]
    process = sandbox.spawn("cli", command, **proxy.variables)
    assert proxy.holding.wait(PATIENCE)
    process.send_signal(signal.SIGINT)
    assert process.wait(PATIENCE) == 130
    assert os.listdir(sandbox.path) == ["cli.log"]
    assert "job artifacts two-chunks" in (sandbox.path / "cli.log").read_text()


def test_a_job_stopped_during_its_upload_keeps_its_log(node, sandbox, gates, proxy):
    remote_runner(node, "stopped", on_node_loss="fail", concurrency=2)
    uploading = job("uploading", "stopped", "echo log | tee f", artifacts=["f"])
    node.call("jobs.submit", jobs=[uploading, gates.job("witness", "stopped")])
    proxy.holds = lambda request: "files.commit" in request
    command = [*INTERRUPTIBLE, "worker", "--runner", "stopped", "--concurrency", "2"]
    worker = sandbox.spawn("worker", command, TMPDIR=str(sandbox.path), **proxy.variables)
    assert proxy.holding.wait(PATIENCE)
    gates.wait_for_start("witness")
    # Unlike job.stop, a second signal does not wait for a renewal.
    worker.send_signal(signal.SIGTERM)
    worker.send_signal(signal.SIGINT)
    assert "error" in node.call("job.result", job_id="witness")
    proxy.released.set()
    assert "error" in node.call("job.result", job_id="uploading")
    assert node.call("job.logs", job_id="uploading")["data"] == "log\n"
    assert node.call("job.artifacts", job_id="uploading")["files"] == []


def test_a_workers_transfers_do_not_count_against_the_timeout(node):
    remote_runner(node, "slow", concurrency=2)
    with_files = lease(node, job("with-files", "slow", timeout=0.01, artifacts=["f"]))
    plain = lease(node, job("plain", "slow", timeout=0.01))
    wait_for("the later job to time out", lambda: "'stop'" in str(node.call("work.renew", leases=[plain])))
    node.call("files.commit", lease=with_files, files=[{"path": "f"}])
    node.call("work.finish", lease=with_files, success="done")
    assert node.call("job.result", job_id="with-files") == {"success": "done"}


def test_file_calls_find_a_duplicate_and_wait_for_its_node(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), 2)
    n1, n2 = cluster.nodes
    cluster.runner("a", n1)
    n1.call("job.run", job=job("j", "a", "true"))
    cluster.lose(n1)
    remote_runner(n2, "b")
    held = lease(n2, job("j", "b", artifacts=["f"]))
    cluster.start(n1)
    assert settled(n1, "files.commit", lease=held, files=[{"path": "f"}])["id"]
    wait_for("another lease to be refused", lambda: error_code(n1, "work.inputs", lease="1:1:bj") == -32003)
    cluster.kill(n2)
    assert error_code(n1, "work.inputs", lease=held) in TRANSIENT


def test_a_half_copied_log_does_not_replace_the_whole_one(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), 0, STREAMING)
    giver, receiver = cluster.add("n2"), cluster.add("n1")
    cluster.start(giver)
    cluster.runner("r", giver)
    giver.call("job.run", job=job("copied", "r", "true"))
    assert error_code(giver, "job.run", job=job("large", "r", LARGE_LOG)) == -32008
    # A cut import leaves what an interrupted decommissioning does, here on the node that wins ties.
    giver.cli("store", "export", "--allow-partial", "--output", "all.jsonl")
    text = (sandbox.path / "all.jsonl").read_text()
    (sandbox.path / "cut.jsonl").write_text(text[: text.index("\n", text.index('{"output"')) + 1])
    assert receiver.cli("store", "import", "cut.jsonl", check=False).returncode != 0
    cluster.start(receiver)
    wait_for("the nodes to compare their ids", lambda: "a duplicate of a job" in (sandbox.path / "n2.log").read_text())
    receiver.cli("cluster", "decommission", "n2")
    assert receiver.call("job.logs", job_id="large", offset=1_099_995)["data"] == "1100\n"


def test_postgres_keeps_a_slow_imports_files_and_marks_streamed_logs(sandbox, new_store):
    stores = [new_store("postgres"), new_store("postgres")]
    source_url, url = (store["postgres"]["url"] for store in stores)
    source = Node(sandbox, BINARY, "source", STREAMING | {"store": stores[0]}).start()
    source.call("register_runner", name="r", queue="r")
    for name in "abc":
        source.call("job.run", job=job(name, "r", f"touch {name}", artifacts=[name]))
    assert error_code(source, "job.run", job=job("large", "r", LARGE_LOG)) == -32008
    source.cli("store", "export", "--output", "all.jsonl")

    target = Node(sandbox, BINARY, "target", {"store": stores[1], "jobs": {"upload_seconds": 1}})
    command, sets = [BINARY, "store", "import", "-"], []
    with subprocess.Popen(command, env=ENVIRONMENT | target.variables, stdin=subprocess.PIPE, text=True) as process:
        for line in (sandbox.path / "all.jsonl").read_text().splitlines():
            print(line, file=process.stdin, flush=True)
            if "set" not in json.loads(line).get("files", {}):
                continue
            sets.append(line)
            wait_for("the schema", lambda: sql(url, "SELECT to_regclass('hero_file_sets')"))
            wait_for("the set", lambda: int(sql(url, "SELECT count(*) FROM hero_file_sets")) == len(sets))
            if len(sets) == 1:
                sql(url, "UPDATE hero_file_sets SET touched_at = 0")
            if len(sets) == 2:
                time.sleep(0.3)  # At least a quarter of upload_seconds.
            if len(sets) == 3:
                wait_for("a renewal", lambda: sql(url, "SELECT min(touched_at) > 0 FROM hero_file_sets") == "t")
    assert (process.returncode, len(sets)) == (0, 3)
    # Only for these rows does 0.1.0 read a completed job's log from its pieces.
    for database in source_url, url:
        assert sql(database, "SELECT id FROM hero_jobs WHERE lease IS NOT NULL AND stderr IS NULL") == "large"
