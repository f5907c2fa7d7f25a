"""No request and no job keeps a node from its other work, and a busy node loses no output."""

import contextlib
import fcntl
import json
import os
import time
from pathlib import Path

import pytest
from harness import paused, submit
from large_requests import JOB, METHODS, LargeRequests, arrays, fields, ordinary
from live_nodes import BINARY, KEY, PATIENCE, Node, Sandbox, job, wait_for

SEED = int(os.environ.get("HERO_SEED", "1"), 0)


@pytest.fixture(scope="module")
def node():
    config = {"runners": [{"name": "r", "concurrency": 8}], "jobs": {"slots": 8, "max_output_bytes": 2 << 20}}
    with Sandbox() as sandbox:
        yield Node(sandbox, BINARY, "n1", config | {"secrets": {"keys": ["5a" * 32]}}).start()


def threads(node, name):
    found = []
    for task in Path(f"/proc/{node.process.pid}/task").iterdir():
        with contextlib.suppress(OSError):
            if (task / "comm").read_text() == name + "\n":
                found.append(task)
    return found


def cpu_seconds(node):
    """Returns the CPU time of the node's event loop, and of all its threads."""
    loop = int((threads(node, "hero-loop")[0] / "schedstat").read_text().split()[0]) / 1e9
    return loop, time.clock_gettime((~node.process.pid << 3) | 2)


def cost(node, body):
    before = cpu_seconds(node)
    with contextlib.closing(node.connect(node.address, timeout=PATIENCE)) as connection:
        connection.request("POST", "/", body, {"Authorization": f"Bearer {KEY}", "Content-Type": "application/json"})
        response = json.loads(connection.getresponse().read())
    assert response["id"] == 1, f"the request did not reach its method: {response}"
    return [after - start for after, start in zip(cpu_seconds(node), before, strict=True)]


def test_large_input_costs_no_more_than_ordinary_jobs_of_its_size(sandbox):
    node, size = Node(sandbox, BINARY, "n1", {"secrets": {"keys": ["5a" * 32]}}).start(), 50_000
    url = f"http://127.0.0.1:{sandbox.port()}/"
    requests = LargeRequests(lambda method, params: node.call(method, **params), url, size, SEED)
    usual = max(cost(node, ordinary(size))[1] for _ in range(3))
    tried = set()
    for label, body in requests:
        loop, total = cost(node, body)
        # Most of `usual` is JSON, which a debug build optimises. The methods that are compared with it are not.
        assert loop < 20 * usual and total < 25 * usual, f"{label} (HERO_SEED={SEED})"
        tried.add(json.loads(body)["method"])
    assert tried >= {name for name in METHODS if "properties" in fields(name)}


def test_combining_marks_in_empty_fields_and_scripts_cost_no_more_than_ordinary_jobs(node):
    marks = "a" + "\u0301\u0316" * 25_000
    plain = JOB | {"runner": "r", "executor": "shell"}
    elsewhere = plain | {"directory": "/tmp", "artifacts": ["out"]}
    jobs = {
        "null": plain | {marks: None},
        "empty": plain | {marks: []},
        "path": elsewhere | {"payload": f"cat {marks}"},
        "workspace": elsewhere | {"payload": f"cat $HERO_WORKSPACE/{marks}"},
        "first line": plain | {"strict": True, "payload": f"#!{marks}\necho \\t"},
    }
    calls = {label: ("template.set", {"name": "marks", "job": fields}) for label, fields in jobs.items()}
    calls["job.run"] = ("job.run", {"job": job("marks", "r") | {marks: None}})
    usual = max(cost(node, ordinary(100_000))[1] for _ in range(3))
    for label, (method, params) in calls.items():
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        assert cost(node, body)[1] < 5 * usual, label


def test_a_mistyped_step_among_many_is_named(node):
    steps = {f"compile-the-module-number-{n}-of-the-project": JOB for n in range(999)}
    steps["z"] = JOB | {"after": "compile-the-module-nubmer-900-of-the-project"}
    error = node.respond("template.set", {"name": "typo", "steps": steps})["error"]
    assert error["code"] == -32602
    assert 'did you mean "compile-the-module-number-900-of-the-project"?' in error["message"]


def test_a_pattern_matches_characters_unless_that_takes_too_long(node):
    params = {"TEXT": {"pattern": r"\X{1,2000}"}, "SLOW": {"pattern": r"(?:\X*+x|.)*", "default": ""}}
    node.call("template.set", name="characters", params=params, job=JOB | {"runner": "r"})
    node.call("template.run", name="characters", params={"TEXT": "e\u0301 \U0001f1e9\U0001f1ea" * 600}, dry_run=True)
    values = {"TEXT": "a", "SLOW": "\U0001f1e9" * 8000}
    assert "too long" in node.respond("template.run", {"name": "characters", "params": values})["error"]["message"]


@pytest.mark.parametrize("value", ["x" * 10_000, "\x01" * 2000], ids=["long", "escaped"])
def test_the_size_of_a_run_is_limited_wherever_its_values_come_from(node, value):
    template = {"name": "wide", "runner": "r", "params": {"V": {"default": ""}}, "steps": arrays(2, 999)}
    node.call("template.set", **template)
    run, schedule = {"name": "wide", "params": {"V": value}}, {"name": "wide", "cron": "@yearly", "template": "wide"}
    calls = [
        ("template.run", run | {"dry_run": True}),
        ("template.run", run),
        ("template.run", run | {"id": "resumed", "resume": True}),
        ("template.run", {"name": "wide", "params": {"V": "x" * 8000}, "caller_id": "c" * 1000}),
        ("template.set", template | {"params": {"V": {"default": value}}}),
        ("schedule.create", schedule | {"params": {"V": value}}),
        ("config.apply", {"name": "file", "schedules": [schedule | {"params": {"V": value}}]}),
    ]
    for method, params in calls:
        assert "16777216" in node.respond(method, params)["error"]["message"], method
    assert node.call("template.runs", name="wide")["runs"] == []


def test_a_template_cannot_outgrow_the_values_of_its_schedule(node):
    template = {"name": "grows", "runner": "r", "params": {"V": {}}}
    node.call("template.set", **template, steps=arrays(2, 2))
    node.call("schedule.create", name="grows", cron="@yearly", template="grows", params={"V": "x" * 10_000})
    message = node.respond("template.set", template | {"steps": arrays(2, 999)})["error"]["message"]
    assert 'would break schedule "grows"' in message and "16777216" in message


def test_a_parameter_that_may_choose_code_needs_choices(node):
    template = {"name": "loads", "job": JOB | {"runner": "r"}}
    for name in "PERL5LIB", "NODE_PATH", "RUBYLIB", "CLASSPATH", "GIT_SSH_COMMAND", "PYTHONUSERBASE":
        fields = template | {"params": {name: {}}}
        for method, params in ("template.set", fields), ("config.apply", {"name": "file", "templates": [fields]}):
            assert f"params.{name} may let callers choose" in node.respond(method, params)["error"]["message"]
    params = {"ENV": {}, "BRANCH": {}, "GEM_PATH": {"choices": ["/a", "/b"]}}
    [warning] = node.call("template.set", **template, params=params)["warnings"]
    assert " ENV " in warning


def artifacts(node, job_id):
    return sorted(file["path"] for file in node.call("job.artifacts", job_id=job_id)["files"])


def test_many_artifact_patterns_cost_one_walk(node):
    script = "seq -f f%g.x 3000 | xargs touch; mkdir d; seq -f d/a.%g 0 999 | xargs touch"
    costs = []
    for job_id, patterns in [("one", ["**/a.*"]), ("many", [f"**/*.{n}" for n in range(1000)])]:
        before = cpu_seconds(node)[1]
        submit(node, job(job_id, "r", script, artifacts=patterns))
        assert "success" in node.call("job.result", job_id=job_id)
        costs.append(cpu_seconds(node)[1] - before)
        assert artifacts(node, job_id) == sorted(f"d/a.{n}" for n in range(1000))
    assert costs[1] < 5 * costs[0]


def endless_search(node, job_id, **options):
    """A job whose patterns have no literal end and backtrack over each of its long names."""
    # Creating the files must not count against the job's timeout.
    files = node.sandbox.path / job_id
    files.mkdir()
    for number in range(2000):
        (files / f"{'a' * 240}{number}").touch()
    script = f"mv {files} d; echo made"
    return job(job_id, "r", script, artifacts=[f"d/*{'a' * 20}b{n}*" for n in range(1000)], **options)


def test_a_search_for_artifacts_delays_no_other_job_and_can_be_stopped(node):
    ids = [f"search-{n}" for n in range(4)]
    submit(node, *[endless_search(node, job_id) for job_id in ids])
    for job_id in ids:
        wait_for("the files", lambda job_id=job_id: node.call("job.logs", job_id=job_id)["data"])
    wait_for("the searches", lambda: len(threads(node, "hero-files")) >= len(ids))
    assert node.call("job.run", job=job("beside", "r", "echo out >a; cat a", artifacts=["*"])) == {"success": "out\n"}
    for job_id in ids:
        assert node.call("job.status", job_id=job_id)["status"] == "running"
        node.call("job.stop", job_id=job_id)
        assert node.call("job.result", job_id=job_id) == {"error": "stopped"}
    wait_for("the searches to end", lambda: not threads(node, "hero-files"))


@pytest.mark.timing
def test_a_search_for_artifacts_ends_with_the_timeout(node):
    submit(node, endless_search(node, "slow-search", timeout=6))
    assert "patterns exceeds the job's timeout" in node.call("job.result", job_id="slow-search")["error"]


def is_gone(pid):
    return not os.path.exists(f"/proc/{pid}")


def test_a_job_that_exits_while_the_node_is_paused_has_not_timed_out(node):
    def exits_in_a_pause(job_id, timeout):
        """Returns the job's PID, or None if the machine was too slow to pause the node before the timeout."""

        def output():
            return node.call("job.logs", job_id=job_id)["data"]

        gate, earliest = node.sandbox.path / job_id, time.monotonic() + timeout
        submit(node, job(job_id, "r", f"echo $$; until [ -e {gate} ]; do sleep 0.05; done", timeout=timeout))
        pid = wait_for("the job", lambda: output() or time.monotonic() > earliest)
        latest = time.monotonic() + timeout
        with paused(node.process):
            gate.touch()
            if time.monotonic() > earliest:
                return None
            wait_for("the job to exit", lambda: is_gone(int(pid)))
            wait_for("its timeout to pass", lambda: time.monotonic() > latest)
        return int(pid)

    for timeout in 2, 8, 32:
        if pid := exits_in_a_pause(f"within-{timeout}", timeout):
            break
    assert node.call("job.result", job_id=f"within-{timeout}") == {"success": f"{pid}\n"}


def test_output_is_complete_if_the_store_is_slow_and_the_reader_rarely_runs(node):
    """A worker reads the output, so that pausing the node is a store that does not respond."""
    size, ids, home = 1_100_000, [f"long-{n}" for n in range(8)], node.sandbox.path
    node.call("register_runner", name="far", queue="far")
    node.call("runner.update", name="far", workers="remote", concurrency=len(ids))
    (home / "worker.json").write_text(json.dumps({"jobs": {"max_output_bytes": 2 << 20}}))
    options = ["--concurrency", str(len(ids)), "--config", "worker.json", "--no-confine"]
    command = [BINARY, "worker", "--runner", "far", *options]
    worker = node.sandbox.spawn("worker", command, HERO_ENDPOINTS=node.address, HERO_SECRET=KEY, TMPDIR=str(home))
    pids, written = home / "pids", home / "written"
    script = f"""echo $$ >>{pids}; flock -s {home}/write true
        head -c {size} /dev/zero | tr '\\0' x; echo >>{written}; flock -s {home}/exit true"""
    with open(home / "write", "w") as may_write, open(home / "exit", "w") as may_exit:
        for gate in may_write, may_exit:
            fcntl.flock(gate, fcntl.LOCK_EX)
        submit(node, *[job(job_id, "far", script) for job_id in ids])
        wait_for("the jobs to start", lambda: pids.exists() and len(pids.read_text().split()) == len(ids))
        with paused(node.process):
            may_write.close()
            # The worker stops reading at 1 MiB, and the rest stays in the pipes.
            wait_for("the jobs to write", lambda: written.exists() and len(written.read_text()) == len(ids))
            with paused(worker):
                may_exit.close()
                wait_for("the jobs to exit", lambda: all(map(is_gone, pids.read_text().split())))
            for _ in range(30):
                with paused(worker):
                    time.sleep(0.055)
                time.sleep(0.0002)
    for job_id in ids:
        assert len(node.call("job.result", job_id=job_id)["success"]) == size
        end = node.call("job.logs", job_id=job_id, offset=size - 1)
        assert (end["data"], end["eof"], end["dropped"]) == ("x", True, 0)


def test_force_replaces_a_link_with_a_directory(node):
    site = node.sandbox.path / "site"
    run = ["job", "run", "-r", "r", "--force", "--artifact", "site"]
    node.cli(*run, "mkdir -p site/v1; echo old >site/v1/index; ln -s v1 site/current")
    assert (site / "current").is_symlink()
    node.cli(*run, "mkdir -p site/current; echo new >site/current/index; touch -d @1000000000 site/current")
    assert not (site / "current").is_symlink() and (site / "current").stat().st_mtime == 1_000_000_000
    assert [(site / name / "index").read_text() for name in ("current", "v1")] == ["new\n", "old\n"]
