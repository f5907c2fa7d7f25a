"""Arguments, standard input, inputs, artifacts and input_from. All tests of a store share one cluster."""

import base64
import contextlib
import hashlib
import json
import os
import sqlite3
import subprocess
import urllib.request

import pytest
from harness import Cluster, error_code, sql
from live_nodes import BINARY, ENVIRONMENT, KEY, STORES, Sandbox, job, wait_for


@pytest.fixture(scope="module", params=STORES)
def cluster(request, new_store):
    config = {
        "jobs": {"max_file_bytes": 4_000_000, "max_files": 20},
        "secrets": {"keys": ["ab" * 32]},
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
        assert response.headers["Content-Length"] == str(len(data))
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
    assert "through the link" in node.cli("job", "artifacts", "report", "-o", "linked", check=False).stderr
    (home / "forced").mkdir()
    (home / "forced/d").symlink_to(home / "d")
    node.cli("job", "artifacts", "report", "-o", "forced", "--force")
    assert not (home / "forced/d").is_symlink() and (home / "forced/d/r").read_text() == "new\n"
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


@pytest.mark.parametrize("runner", ["local", "worker"])
def test_a_clean_up_starts_without_the_inputs_that_it_cannot_get(node, runner):
    scripts = {"a": "yes | head -c 1100000; false", "b": "touch $(seq 12)", "c": "touch $(seq 12)"}
    sources = {name: f"{runner}-{name}" for name in scripts}
    for name, script in scripts.items():
        run(node, sources[name], script, artifacts=[] if name == "a" else ["*"])
    script = "! cat a/stdout && cat b/artifacts/12 && ! cat c/stdout"
    clean_up = job(f"{runner}-clean-up", runner, script, input_from=sources, always=True)
    assert node.call("job.run", job=clean_up) == {"success": ""}
    warnings = node.cli("job", "logs", clean_up["id"]).stderr
    assert "is truncated" in warnings and "the results in c cannot be read: the files exceed" in warnings


def test_a_task_with_a_truncated_log_provides_its_result(cluster, node):
    cluster.runner("chatty", node, workers="remote")
    node.call("jobs.submit", jobs=[job("chatty", "chatty", executor="task")])
    [leased] = node.call("work.fetch", runner="chatty", worker="w", wait_seconds=60)
    node.call("work.output", lease=leased["lease"], stdout="end\n", stdout_dropped=5)
    node.call("work.finish", lease=leased["lease"], success="42")
    assert run(node, "after-chatty", "cat a/result", input_from={"a": "chatty"}) == {"success": "42"}
    run(node, "brief", "true")
    flags = ["--input-from", "a=chatty", "--input-from", "b=brief"]
    for script in "cat */stdout", "while read line; do :; done <a/stdout":
        done = node.cli("job", "run", "-r", "local", *flags, script, check=False)
        assert done.returncode == 1 and 'job "chatty" is truncated' in done.stderr


def test_a_masked_return_value_is_no_input(cluster, node):
    cluster.runner("leaky", node, workers="remote")
    node.call("secret.set", runner="leaky", name="s", value="postgres")
    for name, result in ("in-log", 0), ("in-result", 1):
        node.call("jobs.submit", jobs=[job(name, "leaky", executor="task", secret_env={"S": "s"})])
        [leased] = node.call("work.fetch", runner="leaky", worker="w", features=["secrets"], wait_seconds=60)
        masked = {"stdout": 1 - result, "stderr": 0, "result": result}
        node.call("work.finish", lease=leased["lease"], success='"***"', masked=masked)
    assert node.call("job.result", job_id="in-log") == {"success": '"***"'}
    assert run(node, "after-log", "cat a/result", input_from={"a": "in-log"}) == {"success": '"***"'}
    assert error_code(node, "job.result", job_id="in-result") == -32008
    assert "secret was replaced" in run(node, "after-result", "true", input_from={"a": "in-result"})["error"]


@pytest.mark.parametrize("cluster", STORES[:1], indirect=True)
def test_masked_output_is_an_error(cluster, node):
    cluster.nodes[1].call("secret.set", runner="local", name="s", value="postgres")
    command = ["job", "run", "-r", "local", "--secret-env", "S=s"]
    for arguments in (
        [*command, "--id", "dump", "echo OWNER TO postgres"],
        [*command, "--array", "1-1", "echo OWNER TO postgres"],
        ["job", "result", "dump"],
    ):
        failed, allowed = node.cli(*arguments, check=False), node.cli(*arguments, "--allow-partial")
        assert (failed.returncode, failed.stdout, allowed.stdout) == (1, "OWNER TO ***\n", "OWNER TO ***\n"), arguments
        assert all("completed, but a secret was replaced" in done.stderr for done in (failed, allowed)), arguments
    # So many results are fetched as one page.
    assert "20 of 20 jobs are incomplete" in node.cli(*command, "--array", "1-20", "echo postgres", check=False).stderr
    assert "(once); write data to an artifact" in node.cli("job", "logs", "dump").stderr
    assert node.cli("job", "wait", "dump").stdout == "dump  completed\n"
    error = node.respond("job.result", {"job_id": "dump"})["error"]
    facts = [error["data"][name] for name in ("cause", "status", "masked", "output")]
    assert (error["code"], facts) == (-32008, ["output_masked", "completed", 1, "OWNER TO ***\n"])
    assert node.call("job.result", job_id="dump", allow_partial=True) == {"success": "OWNER TO ***\n"}

    screen, terminal = os.openpty()
    environment = ENVIRONMENT | {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY}
    assert subprocess.run([BINARY, "job", "result", "dump"], env=environment, stdout=terminal).returncode == 0
    os.close(screen)
    os.close(terminal)

    loaded = node.cli("job", "run", "-r", "worker", "--input-from", "a=dump", "echo started", check=False)
    assert (loaded.returncode, loaded.stdout) == (1, "") and "write data to an artifact" in loaded.stderr
    node.cli(*command, "--detach", "--id", "logs-and-dumps", "--artifact", "f", "echo $S | tee f")
    script = "! cat a/stdout && wc -c <a/artifacts/f"
    assert run(node, "loads", script, input_from={"a": "logs-and-dumps"}) == {"success": "9\n"}

    assert json.loads(node.cli("job", "result", "dump", "--json", check=False).stdout)["masked"] == 1
    assert "(2 times)" in node.cli(*command, r"printf '\377postgres postgres'", "--json", check=False).stderr
    assert "(once)" in node.cli(*command, "echo postgres; false", check=False).stderr
    assert node.cli(*command, "echo '***'").stderr == ""


def test_make_sees_an_edit_and_a_repeated_submission_is_compared_by_content(node):
    project, tools = node.sandbox.path / "project", node.sandbox.path / "tools"
    project.mkdir()
    tools.mkdir()
    (tools / "x").symlink_to("../project/main")
    files = {"Makefile": "all: app zapp\napp zapp: main\n\tcp main $@\n", "app": "old", "zapp": "old", "main": "new"}
    for seconds, (name, text) in enumerate(files.items(), 1000):
        (project / name).write_text(text)
        os.utime(project / name, (0, seconds))
    command = ["job", "run", "-r", "peer", "--id", "make", "--input", "project", "--input", "tools"]
    script = "readlink tools/x; cd project; make -s; cat app zapp"
    for _ in range(2):
        assert node.cli(*command, script).stdout == "../project/main\nnewnew"
        (project / "app").touch()
    plain = [entry(f"project/{name}", text.encode()) for name, text in files.items()] + [entry("tools/x", b"new")]
    content_id = node.call("files.commit", runner="peer", files=plain)["id"]
    assert node.call("job.get", job_id="make")["inputs"].startswith(f"{content_id}.")
    (project / "main").write_text("newer")
    assert "different fields" in node.cli(*command, script, check=False).stderr


def test_a_download_creates_links_and_replaces_them_only_with_force(node):
    out = node.sandbox.path / "releases"
    script = "mkdir -p releases/1 releases/2; cd releases; echo 1 >1/f; touch -d @1000 1/f; ln -s {} latest"
    for number in "12":
        run(node, f"release-{number}", script.format(number), artifacts=["releases"])
    assert entry("releases/latest/f", b"1\n") in node.call("job.artifacts", job_id="release-1")["files"]
    for _ in range(2):
        node.cli("job", "artifacts", "release-1")
    assert "already exists" in node.cli("job", "artifacts", "release-2", check=False).stderr
    assert os.readlink(out / "latest") == "1" and (out / "1/f").stat().st_mtime == 1000
    node.cli("job", "artifacts", "release-2", "--force")
    assert os.readlink(out / "latest") == "2"


def test_metadata_must_stay_within_its_files(node):
    def commit(metadata):
        files = [{"path": path} for path in ("f", "d/l", "e/f")]
        return error_code(node, "files.commit", runner="local", files=files, metadata=metadata)

    assert commit({"links": {"d/l": "../f"}, "mtimes": {"d": -1}}) is None
    for text in "/f", "../../f", "../e/../f", "absent", "l", "..", "", "../f\0", 1:
        assert commit({"links": {"d/l": text}}) == -32602, text
    for metadata in [], {"x": {}}, {"mtimes": {"..": 1}}, {"mtimes": {"f": "1"}}, {"links": {"d": "e", "d/l": "../f"}}:
        assert commit(metadata) == -32602, metadata


def test_the_limits_hold_for_all_sources_together(node):
    scripts = {"max_file_bytes": "truncate -s 2100000 d", "max_files": "mkdir d; cd d; touch $(seq 11)"}
    for limit, script in scripts.items():
        run(node, limit, script, artifacts=["d"])
        assert run(node, f"{limit}-once", "true", input_from={"a": limit}) == {"success": ""}
        assert f"jobs.{limit}" in run(node, f"{limit}-twice", "true", input_from={"a": limit, "b": limit})["error"]


def test_a_source_that_is_retried_while_it_is_read_is_an_error(cluster, node):
    def fetch():
        return node.call("work.fetch", runner="reread", worker="w", wait_seconds=60, features=["files"])[0]["lease"]

    cluster.runner("reread", node, workers="remote", concurrency=2)
    node.call("jobs.submit", jobs=[job("twice", "reread"), job("rereader", "reread", input_from={"a": "twice"})])
    node.call("work.finish", lease=fetch(), success="one")
    lease = fetch()
    [listed] = node.call("work.inputs", lease=lease)[0]["files"]
    request = {"lease": lease, "source": "a/stdout", "chunks": listed["chunks"]}
    assert node.call("files.get", **request) == [base64.b64encode(b"one").decode()]
    node.call("job.retry", job_id="twice")
    assert "is queued again" in node.respond("files.get", request)["error"]["message"]
    node.call("work.finish", lease=fetch(), success="two")
    assert "was retried" in node.respond("files.get", request)["error"]["message"]
    node.call("work.finish", lease=lease, success="")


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


def write_files(home, *names):
    for name in names:
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        (home / name).write_text(name)


def test_each_member_gets_its_own_file_and_the_artifacts_are_gathered(node):
    home = node.sandbox.path
    # Together they exceed jobs.max_files, and so does the excluded directory.
    names = sorted(["pics [1]/sub/$(id) é.png", *(f"pics [1]/{number}.png" for number in range(20))])
    write_files(home, *names, "pics [1]/.hidden.png", "pics [1]/old/a.png", "pics [1]/folder.png/a")
    write_files(home, "kit/old", "kit/deep/key", "kit/deep/.a.o", *(f"kit/{number}.o" for number in range(21)))
    (home / "kit/away").symlink_to(home)
    flags = ["-r", "peer", "--id", "each", "--each-file", "./pics [1]/**/*.png", "--input", f"{home}/kit"]
    flags += [f"--exclude={pattern}" for pattern in ("old/", "*.o", "./kit/away", f"{home}/kit/deep/key")]
    flags += ["--artifact", "*.out", "--artifact", "same", "--output", "gathered", "--flatten"]
    done = node.cli("job", "run", *flags, 'find kit pics* -type f; cp "$HERO_ITEM" $HERO_INDEX.out; echo >same')
    assert done.stdout == "".join(f"kit/old\n{name}\n" for name in names)
    saved = {path.name: path.read_text() for path in (home / "gathered").iterdir()}
    assert saved == {"same": "\n"} | {f"{index}.out": name for index, name in enumerate(names, 1)}
    empty = node.cli("job", "run", "-r", "local", "--each-file", "*.none", "true", check=False)
    assert empty.returncode == 2 and "no file matches" in empty.stderr


def test_flatten_saves_nothing_if_artifacts_clash(node):
    target = ["--output", "clashing", "--flatten", "--force"]
    array = ["-r", "local", "--id", "clash", "--array", "1-2", "--artifact", "r*", "echo $HERO_INDEX >r; touch r$$"]
    run(node, "clash-folder", "mkdir r; touch r/a", artifacts=["r"])
    for command, other in (["run", *array], "clash.2"), (["artifacts", "clash.1", "clash-folder"], "clash-folder"):
        done = node.cli("job", *command, *target, check=False)
        assert done.returncode == 1 and f'clash.1 and {other} have different artifacts named "r"' in done.stderr
    assert not (node.sandbox.path / "clashing").exists()


def test_a_step_excludes_inputs(node):
    write_files(node.sandbox.path, "library/src/a.c", "library/src/a.o", "library/src/.git/HEAD")
    (node.sandbox.path / "library/p.yaml").write_text("steps: {a: {inputs: src, exclude: '*.o', payload: ls -A src}}")
    assert node.cli("job", "run", "-r", "local", "--pipeline", "library/p.yaml", "--exclude", ".git").stdout == "a.c\n"


def test_any_worker_gets_a_pattern_and_may_upload_only_its_matches(cluster, node):
    cluster.runner("aged", node, workers="remote")
    node.call("jobs.submit", jobs=[job("glob", "aged", artifacts=["*.a"])])
    # The next owner reads what the job needs from its store.
    node.call("runner.move", name="aged", node=cluster.nodes[1].name)
    (leased,) = node.call("work.fetch", runner="aged", worker="w", features=["files"], wait_seconds=30)
    assert upload(node, b"x", "x.a", lease=leased["lease"])
    for path in "x.b", ".x.a", "d/x.a":
        assert error_code(node, "files.commit", lease=leased["lease"], files=[entry(path, b"x")]) == -32003
