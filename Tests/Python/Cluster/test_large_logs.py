"""Logs that are too large for memory, and what attempts consume. HERO_LOG_MB sets the size; `-s` shows the growth."""

import contextlib
import json
import os
import re
import sys
from pathlib import Path

from harness import Cluster, error_code, settled
from live_nodes import BINARY, KEY, job, wait_for

MIB = 1 << 20
# Lines of 1,000 bytes. One copy of the large log exceeds the bound on memory.
LARGE = int(os.environ.get("HERO_LOG_MB", "40")) * 1000
SMALL = LARGE if "HERO_LOG_MB" in os.environ else 1500
CONFIG = {"jobs": {"max_output_bytes": 1 << 30}}
if SMALL < LARGE:
    CONFIG["api"] = {"max_response_bytes": MIB}


def printing(lines):
    return f"seq -f %0999.0f {lines}"


def text(last, first=1):
    return "".join(f"{number:0999}\n" for number in range(first, last + 1))


def check_log(node, job_id, lines, **params):
    expected, offset = text(lines), 0
    while True:
        part = settled(node, "job.logs", job_id=job_id, offset=offset, limit=700_001, wait_seconds=10, **params)
        matches = expected.startswith(part["data"], offset)
        assert matches and part["offset"] == offset + len(part["data"]), offset
        offset = part["offset"]
        if part["eof"]:
            break
    assert offset == len(expected)


@contextlib.contextmanager
def bounded(step, *processes):
    def peak(process):
        return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1]) / 1024

    before = [peak(process) for process in processes]
    yield
    growth = [round(peak(process) - start, 1) for process, start in zip(processes, before, strict=True)]
    print(f"{step}: {growth} MiB above {[round(start) for start in before]}")
    assert max(growth) <= 32, step


def test_a_large_log_takes_little_memory(sandbox, store):
    cluster = Cluster(sandbox, store, size=2, config={"jobs": CONFIG["jobs"]})
    n1, n2 = cluster.nodes
    cluster.runner("r", n1)
    n2.call("job.run", job=job("warm", "r", "true"))
    with bounded("all steps", n1.process, n2.process):
        with bounded("write", n1.process):
            assert error_code(n2, "job.run", job=job("j", "r", printing(LARGE))) == -32008
        details = n2.call("job.get", job_id="j")
        assert (details["status"], details["result_in_log"], details["truncated"]) == ("completed", True, False)
        assert details["result"]["success"].startswith(f"[output too large for a result: {LARGE * 1000} bytes")
        n1.call("runner.pause", name="r")
        n1.call("job.retry", job_id="j")
        with bounded("move", n1.process, n2.process):
            cluster.move("r", n2)
            wait_for("the move", lambda: settled(n2, "job.get", job_id="j")["node"] == "n2")
            # This store has free pages now.
            cluster.move("r", n1)
            wait_for("the return", lambda: settled(n1, "job.get", job_id="j")["node"] == "n1")
        assert n1.call("job.logs", job_id="j", tail=700, limit=MIB)["data"] == text(LARGE, LARGE - 699)
        assert n1.call("job.logs", job_id="j", offset=1 << 40)["offset"] == LARGE * 1000
        n1.call("job.delete", job_id="j")


def test_logs_and_usage_from_every_site_survive_a_restore(sandbox, store, new_store):
    cluster = Cluster(sandbox, store, size=1, config=CONFIG)
    n1, n2 = cluster.nodes[0], cluster.add(config={"cluster": {"labels": ["far"]}})
    cluster.start(n2)
    sites = {"local": {}, "peer": {"workers": "cluster", "require": ["far"]}, "remote": {"workers": "remote"}}
    for name, settings in sites.items():
        cluster.runner(name, n1, **settings)
    config = sandbox.path / "worker.json"
    config.write_text(json.dumps({"jobs": CONFIG["jobs"]}))
    command = [BINARY, "worker", "--runner", "remote", "--endpoint", n2.address, "--config", str(config)]
    worker = sandbox.spawn("worker", command, HERO_SECRET=KEY, TMPDIR=str(sandbox.path))

    hungry = f"{sys.executable} -c 'import time\nb = b\"x\" * (50 << 20)\nwhile time.process_time() < 0.1: pass'"
    for name in sites:
        n2.call("job.run", job=job(f"{name}-hungry", name, f"{hungry}; exit 1"))
        [attempt] = n2.call("job.get", job_id=f"{name}-hungry")["attempts"]
        assert attempt["cpu_seconds"] >= 0.09 and 50 * MIB < attempt["peak_memory_bytes"] < 100 * MIB
        with bounded(f"follow {name}", n1.process, n2.process, worker):
            n2.call("jobs.submit", jobs=[job(name, name, printing(SMALL))])
            check_log(n2, name, SMALL)
        assert error_code(n2, "job.result", job_id=name) == -32008
        # The launcher is reused, but its figures are not.
        assert n2.call("job.get", job_id=name)["attempts"][0]["peak_memory_bytes"] < 50 * MIB
    assert n2.call("job.get", job_id="peer")["attempts"][0]["node"] == "n2"
    assert re.search(r"\d s +\d+\.\d MiB +failed", n1.cli("job", "show", "peer-hungry").stdout)
    assert n1.call("job.run", job=job("errors", "local", f"{printing(1500)} >&2; echo ok")) == {"success": "ok\n"}

    with bounded("export", n1.process, n2.process):
        n2.cli("store", "export", "--cluster", "--output", "all.jsonl")
    copy = Cluster(sandbox, new_store("sqlite" if "postgres" in store else "postgres"), size=0, config=CONFIG)
    restored = copy.add("copy")
    with (sandbox.path / "all.jsonl").open() as whole, (sandbox.path / "cut.jsonl").open("w") as cut:
        for line in whole:
            cut.write(line)
            if line.startswith('{"output"'):
                break
    assert restored.cli("store", "import", "cut.jsonl", check=False).returncode != 0
    copy.start(restored)
    assert "not been copied completely" in str(restored.respond("job.logs", {"job_id": "local"}))
    assert restored.call("job.get", job_id="local")["status"] == "completed"
    copy.stop(restored)
    restored.cli("store", "import", "all.jsonl")
    copy.start(restored)
    for name in sites:
        check_log(restored, name, SMALL)
        assert restored.call("job.get", job_id=name)["attempts"] == n2.call("job.get", job_id=name)["attempts"]
    check_log(restored, "errors", 1500, stream="stderr")


def test_results_gaps_and_uploads(sandbox, store):
    config = {"jobs": {"max_output_bytes": 3_000_000, "drain_seconds": 0}, "api": {"max_response_bytes": 1_300_000}}
    cluster = Cluster(sandbox, store, size=1, config=config)
    [node] = cluster.nodes
    cluster.runner("r", node)
    assert node.call("job.run", job=job("fits", "r", printing(1200))) == {"success": text(1200)}
    assert error_code(node, "job.run", job=job("large", "r", printing(1400))) == -32008
    assert node.cli("job", "result", "large").stdout == text(1400)
    notice = node.call("job.get", job_id="large")["result"]
    assert node.call("job.run", job=job("quote", "r", notice["success"], executor="echo")) == notice

    assert error_code(node, "job.run", job=job("cut", "r", printing(5000))) == -32008
    assert node.call("job.get", job_id="cut")["truncated"]
    end = node.call("job.logs", job_id="cut", offset=3_000_000)
    assert (end["data"], end["offset"], end["dropped"]) == (text(5000)[-65536:], 5_000_000, 2_000_000)
    failure = node.call("job.run", job=job("fails", "r", f"({printing(2500)}; echo why) >&2; exit 3"))["error"]
    assert failure.startswith("exit status 3: … 0") and failure.endswith("2500\nwhy")

    cluster.runner("w", node, workers="remote")
    node.call("jobs.submit", jobs=[job("w", "w")])
    lease = node.call("work.fetch", runner="w", worker="w", wait_seconds=30)[0]["lease"]
    for chunk in ({"stdout": "a"}, {"stdout": "b"}, {"stdout": "c", "number": 7}):
        node.call("work.output", lease=lease, **chunk)
    cluster.stop(node)
    cluster.start(node)
    settled(node, "work.output", lease=lease, stdout="d")
    for bad in ({"cpu_seconds": -1}, {"cpu_seconds": 1e300}, {"cpu_seconds": "1"}, {"peak_memory_bytes": 0.5}):
        assert error_code(node, "work.finish", lease=lease, success="", **bad) == -32602
    node.call("work.finish", lease=lease, success="", cpu_seconds=1.25)
    assert node.call("job.logs", job_id="w")["data"] == "abcd"
    [attempt] = node.call("job.get", job_id="w")["attempts"]
    assert attempt["cpu_seconds"] == 1.25 and "peak_memory_bytes" not in attempt
