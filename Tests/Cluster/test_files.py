"""Arguments, standard input, inputs, artifacts and input_from. All tests of a store share one cluster."""

import base64
import contextlib
import hashlib
import os
import sqlite3
import urllib.request

import pytest
from harness import Cluster, error_code, sql
from live_nodes import BINARY, KEY, STORES, Sandbox, job, wait_for


@pytest.fixture(scope="module", params=STORES)
def cluster(request, new_store):
    config = {
        "jobs": {"max_file_bytes": 4_000_000, "max_files": 20},
        "executors": {"cat": {"command": ["cat"], "payload": "stdin"}},
    }
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, new_store(request.param), 0, config)
        # The first node has no slots, so the second executes the jobs of "peer".
        first, second = cluster.add(config={"jobs": {"slots": 0}}), cluster.add()
        cluster.start(first, second)
        cluster.runner("local", second, concurrency=4)
        cluster.runner("peer", first, workers="cluster")
        cluster.runner("worker", second, workers="remote")
        cluster.runner("manual", second, workers="remote")
        variables = {"HERO_ENDPOINTS": first.address, "HERO_SECRET": KEY, "TMPDIR": str(sandbox.path)}
        sandbox.spawn("worker", [BINARY, "worker", "--runner", "worker"], **variables)
        yield cluster


@pytest.fixture
def node(cluster):
    return cluster.nodes[0]


def entry(path, data):
    return {"path": path, "size": len(data), "chunks": [hashlib.sha256(data).hexdigest()]}


def upload(node, data, path="f", **target):
    node.call("files.put", chunks=[base64.b64encode(data).decode()], **target)
    return node.call("files.commit", files=[entry(path, data)], **target)["id"]


def run(node, job_id, payload, **fields):
    return node.call("job.run", job=job(job_id, "local", payload, **fields))


@pytest.mark.parametrize("runner", ["local", "peer", "worker"])
def test_files_reach_a_job_and_return(node, runner):
    home, data = node.sandbox.path, os.urandom(600_000)
    (home / runner / "empty").mkdir(parents=True)
    (home / runner / "data").write_bytes(data)
    (home / runner / "zero é").touch(0o755)
    (home / runner / "link").symlink_to("data")
    out = f"{runner}.out"
    script = f'cp -R {runner} {out}; cat >{out}/stdin; printf "[%s]" "$@"'
    flags = ["--input", runner, "--stdin", f"{runner}/data", "--artifact", f"./{out}/"]
    arguments = ["--arg", "-v", "--arg", "$(id) *", "--arg", ""]
    assert node.cli("job", "run", "-r", runner, "--id", runner, *flags, *arguments, script).stdout == "[-v][$(id) *][]"
    assert {(home / out / name).read_bytes() for name in ("data", "link", "stdin")} == {data}
    assert (home / out / "empty").is_dir() and os.access(home / out / "zero é", os.X_OK)

    # The output of the second job is binary, and has two chunks.
    script = f"cat a/stdout a/artifacts/{out}/data"
    node.call("jobs.submit", jobs=[job(f"{runner}-2", runner, script, input_from={"a": runner})])
    last = job(f"{runner}-3", runner, "ls b/artifacts && sha256sum b/stdout", input_from={"b": f"{runner}-2"})
    assert node.call("job.run", job=last)["success"].split()[0] == hashlib.sha256(b"[-v][$(id) *][]" + data).hexdigest()

    url = f"http://{node.address}/artifacts?job={runner}&path={out}%2Fdata"
    with urllib.request.urlopen(urllib.request.Request(url, headers={"Authorization": f"Bearer {KEY}"})) as response:
        assert response.read() == data
        assert response.headers["Content-Type"] == "application/octet-stream"
        assert response.headers["Content-Disposition"].startswith("attachment")


def test_a_download_overwrites_only_with_force_and_follows_no_link(node):
    home = node.sandbox.path
    flags = ["--id", "report", "--artifact", "d/r", "--artifact", "absent"]
    done = node.cli("job", "run", "-r", "local", *flags, "mkdir d; echo new >d/r; exit 3", check=False)
    assert "exit status 3" in done.stderr and (home / "d/r").read_text() == "new\n"
    (home / "d/r").write_text("mine")
    (home / "d/r").chmod(0o600)
    assert "already exists" in node.cli("job", "artifacts", "report", check=False).stderr
    (home / "linked").mkdir()
    (home / "linked/d").symlink_to(home / "d")
    assert "through the link" in node.cli("job", "artifacts", "report", "-o", "linked", "--force", check=False).stderr
    assert (home / "d/r").read_text() == "mine"
    assert node.cli("job", "artifacts", "report", "--force").stdout == "d/r\n"
    assert (home / "d/r").read_text() == "new\n" and (home / "d/r").stat().st_mode & 0o777 == 0o600
    assert node.cli("job", "artifacts", "report").stdout == "d/r\n"
    assert "leaves the input" in node.cli("job", "run", "-r", "local", "--input", "linked", "true", check=False).stderr


def test_a_bad_artifact_fails_its_job_and_keeps_the_log(node):
    problems = {
        "true": 'artifact "a" does not exist',
        f"ln -s {node.config} a": "leaves the workspace",
        "mkdir a; ln -s . a/loop": "a directory that contains it",
        "mkfifo a": "neither a regular file",
        "truncate -s 4000001 a": "jobs.max_file_bytes",
        "mkdir a; cd a; touch $(seq 21)": "jobs.max_files",
    }
    for number, (script, problem) in enumerate(problems.items()):
        result = node.call("job.run", job=job(f"bad-{number}", "worker", f"{script}; echo log", artifacts=["a"]))
        assert problem in result["error"]
    assert node.cli("job", "logs", "bad-0").stdout == "log\n"


def test_invalid_jobs_and_lists_are_rejected(node):
    files = upload(node, b"x", runner="local")
    for fields in (
        {"artifacts": ["../a"]},
        {"artifacts": ["/a"]},
        {"args": ["\0"]},
        {"args": ["a"], "executor": "echo"},
        {"stdin": files, "executor": "cat"},
        {"inputs": "0" * 64},
        {"input_from": {"a/b": "j"}},
    ):
        assert error_code(node, "jobs.create", job=job("invalid", "local", **fields)) == -32602, fields
    for paths in (["../a"], ["a", "a.b", "a/b"], ["a", "a"], map(str, range(21))):
        assert error_code(node, "files.commit", runner="local", files=[entry(path, b"x") for path in paths]) == -32602
    codes = [error_code(node, "jobs.create", job=job("same", "local", args=[word])) for word in "aab"]
    assert codes == [None, None, -32004]


def test_access_follows_the_runner(node):
    key = node.call("key.create", name="limited", scopes=["user"], runners=["peer"])["key"]
    reader = job("reader", "peer", "cat a/stdout", input_from={"a": "private"})
    assert node.respond("jobs.submit", {"jobs": [reader]}, key)["result"] == [{"id": "reader"}]
    files, listed = upload(node, b"private", runner="local"), entry("f", b"private")
    assert run(node, "private", "cat f", inputs=files, artifacts=["f"]) == {"success": "private"}
    assert "no access" in node.call("job.result", job_id="reader")["error"]
    assert node.http("GET", "/artifacts?job=private&path=f", key=key)[0] == 404
    assert node.call("files.commit", runner="peer", files=[listed]) == {"id": None, "missing": listed["chunks"]}
    assert error_code(node, "jobs.create", job=job("borrower", "peer", inputs=files)) == -32602
    run(node, "unrelated", "echo other >f", artifacts=["f"])
    assert error_code(node, "files.get", job_id="unrelated", chunks=listed["chunks"]) == -32003


def test_truncated_input_is_an_error(node):
    node.call("jobs.submit", jobs=[job("long", "local", "yes | head -c 1100000")])
    assert "is truncated" in run(node, "after-long", "true", input_from={"a": "long"})["error"]


def test_a_worker_gets_only_the_jobs_that_it_supports(cluster, node):
    def fetch(**fields):
        [leased] = node.call("work.fetch", runner="manual", worker="w", wait_seconds=60, **fields)
        return leased["job"]["id"], leased["lease"]

    run(node, "source", "true")
    jobs = {"files": {"artifacts": ["f"], "input_from": {"a": "source"}}, "args": {"args": ["a"]}, "plain": {}}
    node.call("runner.update", name="manual", concurrency=3)
    node.call("jobs.submit", jobs=[job(name, "manual", **fields) for name, fields in jobs.items()])
    cluster.move("manual", node)
    assert [fetch()[0], fetch(features=["args", "future"])[0]] == ["plain", "args"]
    _, lease = fetch(features=["files"])
    node.call("job.delete", job_id="source")
    assert "was deleted" in node.respond("work.inputs", {"lease": lease})["error"]["message"]
    assert error_code(node, "files.commit", lease=lease, files=[{"path": "undeclared"}]) == -32003
    node.call("work.finish", lease=lease, success="")
    assert error_code(node, "files.commit", lease=lease, files=[{"path": "f"}]) == -32003


def test_a_schedule_passes_arguments_and_artifacts_on(node):
    template = {"runner": "local", "payload": 'echo "$1" >f', "args": ["a b"], "artifacts": ["f"]}
    node.call("schedule.create", name="yearly", cron="@yearly", job=template)
    job_id = node.call("schedule.trigger", name="yearly")
    node.call("job.result", job_id=job_id)
    assert node.call("job.artifacts", job_id=job_id)["files"] == [entry("f", b"a b\n")]


def test_contents_are_kept_once_and_go_with_their_last_job(sandbox, store):
    cluster = Cluster(sandbox, store, 1)
    [node] = cluster.nodes

    def chunks():
        if "postgres" in store:
            return int(sql(store["postgres"]["url"], "SELECT count(*) FROM hero_file_chunks"))
        with contextlib.closing(sqlite3.connect(node.data / "jobs.db")) as database:
            return database.execute("SELECT count(*) FROM file_chunks").fetchone()[0]

    cluster.runner("local", node)
    run(node, "first", "echo own >a", inputs=upload(node, b"shared", runner="local"), artifacts=["a"])
    run(node, "second", "printf shared >b", artifacts=["b"])
    upload(node, b"abandoned", runner="local")
    assert chunks() == 3
    node.stop()
    node.variables["HERO_JOBS_UPLOAD_SECONDS"] = "1"
    node.start()
    wait_for("the abandoned upload to go", lambda: chunks() == 2)
    node.call("job.delete", job_id="first")
    wait_for("the first job's artifact to go", lambda: chunks() == 1)
    assert node.http("GET", "/artifacts?job=second&path=b") == (200, "shared")
    node.call("job.delete", job_id="second")
    wait_for("the shared content to go", lambda: chunks() == 0)


def test_the_return_value_of_a_task_flows_on(cluster, node):
    cluster.runner("tasks", cluster.nodes[0], workers="remote")
    node.call("jobs.submit", jobs=[job("task", "tasks", executor="task")])
    [leased] = node.call("work.fetch", runner="tasks", worker="w", wait_seconds=60)
    value = str(list(range(100_000)))
    node.call("work.output", lease=leased["lease"], stdout="log\n")
    node.call("work.finish", lease=leased["lease"], success=value)
    for runner in "local", "worker":
        reader = job(f"after-task-{runner}", runner, "cat a/stdout a/result", input_from={"a": "task"})
        assert node.call("job.run", job=reader) == {"success": f"log\n{value}"}
