"""`log.output_file`, shipped by Debian's rsyslog."""

import contextlib
import ctypes
import json
import os
import re
import signal
import struct
import sys
from pathlib import Path

import pytest
from harness import Cluster, settled, submit
from live_nodes import BINARY, KEY, ROOT, Node, Sandbox, job, wait_for
from shell_app import shell
from shipping import Printer, Rsyslog, check_lines, parse, select, texts
from test_confinement import ABI, succeeding
from volumes import Volume

SMALLEST_FILE = 65536
SECRET = 'a "secret" with a \\ in it'
FORGED = dict(
    time="2026-01-01T00:00:00.000Z", node="n9", job="forged", runner="r", attempt=1, stream="stdout", text="x"
)


def output_path(sandbox, name):
    (sandbox.path / name).mkdir()
    return sandbox.path / name / "output.jsonl"


def single_node(sandbox, log, **config):
    return Node(sandbox, BINARY, "n1", {"runners": [{"name": "r", "concurrency": 4}], "log": log} | config)


def counters(node):
    """The written and the lost lines."""
    metrics = node.http("GET", "/metrics")[1]
    return [
        int(re.search(rf"^hero_output_file_{name}_total (\d+)", metrics, re.M)[1]) for name in ("lines", "lost_lines")
    ]


def complete(node, job_id, runner, payload, **fields):
    submit(node, job(job_id, runner, payload, **fields))
    wait_for_completion(node, job_id)


def wait_for_completion(node, job_id):
    def ending():
        status = settled(node, "job.status", job_id=job_id)["status"]
        return status in ("completed", "failed") and status

    assert wait_for(f"the end of {job_id}", ending) == "completed"


def restart_in_place(node):
    report = node.call("node.restart", node=node.name)

    def is_done():
        with contextlib.suppress(ConnectionError):
            last = settled(node, "node.status", node=node.name)["restart"]
            return (last["id"], last["state"]) == (report["id"], "done")

    wait_for("the restart", is_done)


class Scene:
    """Two nodes, each with its own rsyslog. The file of n1 is as small as allowed.

    The runners `n1` and `n2` run jobs on their owner. `peer` belongs to n2 and runs them on n1.
    """

    def __init__(self, sandbox):
        self.sandbox, self.files = sandbox, [output_path(sandbox, f"logs{number}") for number in (1, 2)]
        config = {"jobs": {"slots": 16, "max_output_bytes": 1 << 20}, "secrets": {"keys": ["ab" * 32]}}
        self.cluster = cluster = Cluster(sandbox, sandbox.store("sqlite"), 0, config)
        small = {"output_file": str(self.files[0]), "output_file_max_bytes": SMALLEST_FILE}
        self.n1 = cluster.add(config={"log": small, "cluster": {"labels": ["first"]}})
        self.n2 = cluster.add(config={"log": {"output_file": str(self.files[1])}})
        # As under the systemd unit.
        self.n1.start(["sh", "-c", 'umask 077; exec "$@"', "sh"])
        cluster.start(self.n2)
        self.first, self.second = (Rsyslog(sandbox, file) for file in self.files)
        cluster.runner("n1", self.n1, concurrency=4)
        cluster.runner("n2", self.n2, concurrency=4)
        cluster.runner("peer", self.n2, workers="cluster", require=["first"])

    def flush(self, node, name):
        """Returns what a node has shipped, including all that it has queued so far."""
        complete(node, f"{name}-{node.name}", node.name, "echo flushed")
        return (self.first if node is self.n1 else self.second).wait_for("flushed", job=f"{name}-{node.name}")


@pytest.fixture(scope="module")
def scene():
    with Sandbox() as sandbox:
        yield Scene(sandbox)


def test_every_line_arrives_once_through_rotations_and_a_restart_in_place(scene):
    n1, n2, sandbox = scene.n1, scene.n2, scene.sandbox
    sources = {
        "forwarded": {"job": "forwarded", "runner": "n1", "attempt": 1},
        "lent": {"job": "lent", "runner": "peer", "attempt": 1},
        "task": {"job": "task", "runner": "shell", "attempt": 1},
        "web": {"service": "web", "runner": "n1", "replica": 0},
    }
    printers = {name: Printer(sandbox, name) for name in sources}
    scene.cluster.runner("shell", n1, workers="remote", lease_seconds=600)
    variables = dict(
        HERO_ENDPOINTS=n2.address, HERO_SECRET=KEY, PYTHONPATH=f"{Path(__file__).parent}:{ROOT}/clients/python"
    )
    command = [sys.executable, "-B", "-m", "hero_supervisor", "worker", "shell_app:app", "-c", "1"]
    sandbox.spawn("worker", command, **variables)
    call = json.dumps({"task": shell.name, "args": [printers["task"].payload]})
    submit(n2, job("forwarded", "n1", printers["forwarded"].payload), job("task", "shell", call, executor="task"))
    submit(n1, job("lent", "peer", printers["lent"].payload))
    n2.call("service.create", name="web", runner="n1", node="n1", payload=printers["web"].payload)

    # A step is smaller than the file: rsyslog would miss a file if two rotations passed while it is not scheduled.
    for step in range(9):
        for name, printer in printers.items():
            lines = "".join(f"{name} {step}.{number} {'x' * 40}\n" for number in range(60))
            printer.print(f"{lines}{name} ends step {step}\nhalf of a line, and ")
        for name, fields in sources.items():
            scene.first.wait_for(f"{name} ends step {step}", **fields)
        if step == 4:
            restart_in_place(n1)
    for name in ("forwarded", "lent", "task"):
        printers[name].end()
        wait_for_completion(n2, name)
    n2.call("service.stop", name="web")

    shipped, elsewhere = scene.flush(n1, "rotation"), scene.flush(n2, "rotation")
    for name, fields in sources.items():
        text = printers[name].text
        if name == "task":
            # As the reference says, a restart of the owner splits the unfinished line of a remote worker.
            text = text.replace("and task 5.0 ", "and \ntask 5.0 ")
        # The last line has no line feed.
        check_lines(texts(shipped, node="n1", **fields), text.split("\n"))
        assert not select(elsewhere, **fields)
    stored = n1.call("service.logs", name="web", tail=10_000)["lines"]
    events = texts(stored, stream="event")
    assert events and texts(shipped, service="web", stream="event") == events

    files = [Path(f"{scene.files[0]}{suffix}") for suffix in (".4", ".3", ".2", ".1", "")]
    assert set(scene.files[0].parent.iterdir()) == set(files)
    assert all(file.stat().st_size <= SMALLEST_FILE and file.stat().st_mode & 0o777 == 0o640 for file in files)
    kept = [parse(line) for file in files for line in file.read_bytes().splitlines()]
    assert len(kept) < len(shipped)
    check_lines(kept, shipped[-len(kept) :])
    assert counters(n1)[1] == 0


def test_any_text_stays_inside_its_string(scene):
    same = [
        '"quoted" \\ \\n \\u0041 \\',
        '","node":"n9"}',
        json.dumps(FORGED),
        "",
        " é 日本 😀 \u2028 \x85",
        "%msg% #012",
    ]
    same.append("".join(chr(code) for code in [*range(32), 127] if code != 10) + ".")
    cases = {text.encode(): text for text in same} | {b"a\xffb\xc3": "a\ufffdb\ufffd", b'\xe2\x82"': '\ufffd"'}
    # The first grows sixfold in JSON. The characters of the second straddle every limit.
    long_lines = ["\x01" * 150_000, "a" + "😀" * 70_000]
    data = scene.sandbox.path / "texts"
    data.write_bytes(b"\n".join([*cases, *map(str.encode, long_lines), b"the end\n"]))
    complete(scene.n2, "texts", "n2", f"cat {data}; cat {data} >&2")
    scene.n2.call("service.create", name="texts", runner="n2", node="n2", payload=f"cat {data}; exec sleep 600")

    for fields in ({"job": "texts"}, {"job": "texts", "stream": "stderr"}, {"service": "texts"}):
        lines = texts(scene.second.wait_for("the end", **{"stream": "stdout"} | fields), node="n2", **fields)
        check_lines(lines[: len(cases)], cases.values())
        parts = lines[len(cases) : -1]
        assert max(len(part.encode()) for part in parts) <= 128 << 10
        check_lines("".join(parts), "".join(long_lines))
    assert not select(scene.second.entries(), node="n9")
    scene.n2.call("service.delete", name="texts")


def test_secrets_are_masked(scene):
    # The pause lets the node read the secret in two chunks.
    payload = 'echo "<$T>"; echo "<$T>" >&2; printf "<%.9s" "$T"; sleep 0.2; echo "$T>" | tail -c +10; echo done'
    for runner in ("n2", "peer"):
        scene.n2.call("secret.set", runner=runner, name="token", value=SECRET)
        complete(scene.n2, f"secret-{runner}", runner, payload, secret_env={"T": "token"})
    service = dict(name="secret", runner="n2", node="n2", secret_env={"T": "token"})
    scene.n2.call("service.create", **service, payload=f"{payload}; exec sleep 600")
    sources = [(scene.second, {"job": "secret-n2"}), (scene.first, {"job": "secret-peer"})]
    for rsyslog, fields in [*sources, (scene.second, {"service": "secret"})]:
        rsyslog.wait_for(">", stream="stderr", **fields)
        entries = rsyslog.wait_for("done", stream="stdout", **fields)
        assert texts(entries, **fields) == ["<***>", "<***>", "done"]
        assert texts(entries, stream="stderr", **fields) == ["<***>"]
    scene.n2.call("service.delete", name="secret")


def test_attempts_repeated_uploads_and_output_beyond_the_stores_limit(scene):
    n1, n2 = scene.n1, scene.n2
    scene.cluster.runner("remote", n2, workers="remote")
    submit(n1, job("uploaded", "remote"))
    lease = wait_for("the job", lambda: n1.call("work.fetch", runner="remote", worker="w", wait_seconds=10))[0]["lease"]
    for number, chunk in [(0, "one\ntw"), (0, "one\ntw"), (1, "o\nthree"), (1, "o\nthree")]:
        n1.call("work.output", lease=lease, number=number, stdout=chunk)
    for _ in range(2):
        n1.call("work.finish", lease=lease, success="")

    mark = scene.sandbox.path / "failed-once"
    n2.call("job.run", job=job("twice", "n2", f"printf try; [ -e {mark} ] || ! touch {mark}"))
    n2.call("job.retry", job_id="twice")
    wait_for_completion(n2, "twice")
    complete(n2, "large", "n2", "seq -f %0999.0f 1500")
    assert n2.call("job.get", job_id="large")["truncated"]

    shipped = scene.flush(n2, "uploads")
    assert texts(shipped, job="uploaded") == ["one", "two", "three"]
    assert not select(scene.flush(n1, "uploads"), job="uploaded")
    assert [(entry["attempt"], entry["text"]) for entry in select(shipped, job="twice")] == [(1, "try"), (2, "try")]
    check_lines(texts(shipped, job="large"), [f"{number:0999}" for number in range(1, 1501)])


def test_a_worker_s_short_output_is_shipped_and_every_job_knows_its_attempt(scene):
    """Such a worker reports a short standard output only as the job's result."""
    n1, n2 = scene.n1, scene.n2
    scene.cluster.runner("outside", n2, workers="remote")
    retries = {"max_attempts": 2, "retry_on": ["failed"]}
    command = [BINARY, "worker", "--runner", "outside"]
    scene.sandbox.spawn("shell-worker", command, HERO_ENDPOINTS=n1.address, HERO_SECRET=KEY)
    for runner, rsyslog in ("outside", scene.second), ("peer", scene.first), ("n2", scene.second):
        name = f"attempt-{runner}"
        complete(n1, name, runner, 'printf "attempt $HERO_ATTEMPT"; exit $((2 - HERO_ATTEMPT))', **retries)
        shipped = select(rsyslog.wait_for("attempt 2", job=name), job=name)
        assert [(entry["attempt"], entry["text"]) for entry in shipped] == [(1, "attempt 1"), (2, "attempt 2")]
    own = job("own-attempt", "n2", "printf $HERO_ATTEMPT", env_vars={"HERO_ATTEMPT": "mine"})
    assert n2.call("job.run", job=own) == {"success": "mine"}


def test_lines_have_a_priority_only_in_the_journal(sandbox):
    """systemd names the journal's device and inode in `JOURNAL_STREAM`."""
    node = single_node(sandbox, {})
    node.start(["sh", "-c", 'JOURNAL_STREAM=$(stat -Lc %d:%i /proc/$$/fd/2) exec "$@"', "sh"]).stop()
    lines = (sandbox.path / "n1.log").read_text().splitlines()
    assert all(re.match(r"<6>\S+ info |<5>\S+ notice |<4>\S+ warning ", line) for line in lines) and lines
    node.start(["env", "JOURNAL_STREAM=1:1"]).stop()
    assert not (sandbox.path / "n1.log").read_text().splitlines()[-1].startswith("<")


def test_sighup_reopens_the_file(scene):
    scene.flush(scene.n2, "before-sighup")
    moved = scene.files[1].rename(scene.sandbox.path / "moved")
    scene.n2.process.send_signal(signal.SIGHUP)
    wait_for("a new file", scene.files[1].exists)

    def is_in_new_file():
        scene.n2.cli("job", "run", "--runner=n2", "echo reopened")
        return b"reopened" in scene.files[1].read_bytes()

    wait_for("a line in the new file", is_in_new_file)
    assert b"before-sighup" in moved.read_bytes()


def test_a_file_has_its_mode_when_it_gets_its_name(sandbox):
    file, libc = output_path(sandbox, "logs"), ctypes.CDLL(None)
    events, in_attrib, in_create = libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC), 0x4, 0x100
    sandbox.callback(os.close, events)
    assert libc.inotify_add_watch(events, bytes(file.parent), in_attrib | in_create) >= 0
    node = single_node(sandbox, {"output_file": str(file), "output_file_max_bytes": SMALLEST_FILE})
    node.start(["sh", "-c", 'umask 077; exec "$@"', "sh"])
    complete(node, "rotates", "r", "seq -f %0200.0f 300")
    wait_for("the lines", lambda: counters(node) == [300, 0])

    data, masks = os.read(events, 1 << 16), []
    while data:
        _, mask, _, length = struct.unpack_from("iIII", data)
        if data[16 : 16 + length].rstrip(b"\0") == file.name.encode():
            masks.append(mask)
        data = data[16 + length :]
    assert masks == [in_create] * 2
    assert [each.stat().st_mode & 0o777 for each in file.parent.iterdir()] == [0o640] * 2


def test_a_full_disk_drops_and_counts_lines_and_fails_no_job(sandbox):
    volume = Volume(sandbox, sandbox.path / "logs", 1)
    node = single_node(sandbox, {"output_file": str(volume.path / "output.jsonl")}).start()
    rsyslog = Rsyslog(sandbox, volume.path / "output.jsonl")
    complete(node, "before", "r", "echo before")
    rsyslog.wait_for("before")

    # The file's last page has room for a few of these lines, and for a part of the next.
    volume.fill()
    lines = [f"{number:0200}" for number in range(1, 501)]
    assert node.call("job.run", job=job("full", "r", "seq -f %0200.0f 500")) == {"success": "\n".join(lines) + "\n"}
    wait_for(lambda: f"the lines to be counted: {counters(node)}", lambda: sum(counters(node)) == 501)
    wait_for("the error", lambda: "no space left on device" in (sandbox.path / "n1.log").read_text())

    volume.free()
    complete(node, "after", "r", "seq 100; echo after")
    shipped = rsyslog.wait_for("after")
    check_lines(texts(shipped, job="after"), [*map(str, range(1, 101)), "after"])
    kept = texts(shipped, job="full")
    assert len(kept) < 100 and kept == sorted(set(kept) & set(lines))
    expected = [len(shipped), 500 - len(kept)]
    wait_for(lambda: f"the counters {expected}, not {counters(node)}", lambda: counters(node) == expected)
    note = f"note: n1 has dropped {expected[1]} lines of log.output_file"
    wait_for("the note", lambda: note in node.cli("status", check=False).stdout)


def test_a_reader_of_standard_output_that_stalls_holds_up_nothing(sandbox):
    os.mkfifo(sandbox.path / "pipe")
    reader = os.open(sandbox.path / "pipe", os.O_RDONLY | os.O_NONBLOCK)
    sandbox.callback(os.close, reader)
    node = single_node(sandbox, {"output_file": "-"}).start(["sh", "-c", 'exec "$@" >pipe', "sh"])

    def overflow(job_id):
        complete(node, job_id, "r", "seq -f %04999.0f 2000")
        wait_for("dropped lines", lambda: counters(node)[1] > 0)

    overflow("first")
    [note] = wait_for("the note", lambda: node.call("cluster.attention").get("notes"))
    assert note["kind"] == "lines_dropped" and "too slow" in note["detail"]
    restart_in_place(node)
    complete(node, "resumed", "r", "echo resumed")
    received = bytearray()

    def has_resumed():
        with contextlib.suppress(BlockingIOError):
            received.extend(os.read(reader, 1 << 20))
        return b"resumed" in received and received.endswith(b"\n")

    wait_for("the new line", has_resumed)
    # The restart may have cut the line that filled the pipe, but that must not spoil the next one.
    first, *_, last = received.splitlines()
    assert (parse(first)["text"], parse(last)["text"]) == (f"{1:04999}", "resumed")

    overflow("second")
    node.stop()


@pytest.mark.skipif(ABI < 3, reason="needs Landlock with truncation")
def test_a_confined_job_can_neither_read_nor_write_the_files(sandbox, gates):
    file = output_path(sandbox, "logs")
    trusted = {"command": ["/bin/sh", "{payload_file}"], "payload": "file", "confine": False}
    log = {"output_file": str(file), "output_file_max_bytes": SMALLEST_FILE}
    node = single_node(sandbox, log, jobs={"confine": True}, executors={"trusted": trusted}).start()
    paths = [f"{file}{suffix}" for suffix in ("", ".1", ".2", ".3", ".4")]
    opens = [f"true {operator}{path}" for path in paths for operator in ("<", ">>")]
    changes = [f"{verb} {path}" for path in paths for verb in ("truncate -s0", "ln -sf /dev/null", "rm")]
    changes += [f"ln {file} link", f"mv {file} {file}.moved", f"mv {file.parent} {file.parent}.moved"]
    attempts = [*opens, *changes, "cat /etc/passwd"]
    assert succeeding(node, attempts, runner="r") == attempts[-1:]

    early = gates.job("early", "r")
    early["payload"] += (
        "".join(f"; ({command}) 2>/dev/null && echo '{command}'" for command in opens + changes) + "; true"
    )
    submit(node, early)
    gates.wait_for_start("early")
    complete(node, "loud", "r", "seq -f %0999.0f 400; echo last")

    def has_last_line():
        with contextlib.suppress(FileNotFoundError):
            return b'"last"' in file.read_bytes()

    wait_for("the last rotation", has_last_line)
    assert all(map(os.path.exists, paths))
    gates.open("early")
    assert node.call("job.result", job_id="early") == {"success": "early\n"}
    assert succeeding(node, attempts, runner="r") == attempts[-1:]
    # The files' modes allow this, so it is confinement that denies it.
    assert succeeding(node, opens, runner="r", executor="trusted") == opens


def test_a_path_is_relative_to_the_data_directory_and_a_bad_one_stops_the_start(sandbox):
    node = single_node(sandbox, {"output_file": "output.jsonl"})
    (node.data / "output.jsonl").mkdir(parents=True)
    node.data.chmod(0o700)
    refused = node.cli("node", check=False)
    assert refused.returncode == 2 and "log.output_file" in refused.stderr
    (node.data / "output.jsonl").rmdir()
    complete(node.start(), "j", "r", "echo hello")
    node.stop()
    assert texts(map(parse, (node.data / "output.jsonl").read_bytes().splitlines())) == ["hello"]


def test_the_checkers_reject_bad_output():
    good = json.dumps(FORGED).encode()
    assert parse(good) == FORGED
    for text in (b'"a\tb"', b'"\xff"', b'"a\\nb"', b'"x", "node": "n1"', b'"x", "more": 1', b'"x' + good):
        with pytest.raises(AssertionError):
            parse(good.replace(b'"x"', text))
    for lines in ("ab", "abbc", "acb", "abcc", "bc"):
        with pytest.raises(AssertionError):
            check_lines(lines, "abc")
