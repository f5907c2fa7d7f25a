"""Options of commands: --retries, the filters that select jobs, sizes with units, and refused combinations."""

import json

import pytest
import test_notes
from hero_supervisor import Client
from live_nodes import KEY, wait_for
from test_notes import shell, write

node = test_notes.node


def test_retries_sets_attempts_and_conditions(node):
    for name, flags, attempts in [("r1", "--retries 2", 3), ("r2", "--retries 2 --retry-on 75", 1), ("r3", "", 1)]:
        shell(node, f"hero job run --id {name} {flags} --backoff 1ms false", check=False)
        assert node.call("job.get", job_id=name)["attempt"] == attempts
        assert node.cli("job", "show", name).stdout.splitlines()[-1].startswith("not retried:") == (not flags)
    settings = json.loads(shell(node, "hero runner register r4 >&2; hero runner set r4 --retries 1 --json").stdout)
    assert (settings["max_attempts"], settings["retry_on"]) == (2, ["failed", "timeout", "signal"])


@pytest.mark.parametrize(
    "command, text",
    [
        ("job run --retries 1 --max-attempts 2 true", "not both"),
        ("job run --retries 1000 true", "0 to 999"),
        ("job run --retries 1 --template t", "--retries cannot be combined"),
        ("schedule create x --cron @daily --template t --retries 1", "cannot be combined"),
        ("schedule update refusing --unset cron", "expected one of"),
        ("schedule update refusing --unset env.A", 'sets no "env.A"'),
        ("job list --status failed,timout", 'unknown status "timout"'),
        ("job retry --status , --all", "unknown status"),
        ("job stop --status queued,failed --all", "cannot stop jobs with status failed"),
    ],
)
def test_refusals(node, command, text):
    node.cli("schedule", "create", "refusing", "--cron", "@yearly", "true")
    done = shell(node, f"hero {command}", check=False)
    assert done.returncode == 2 and text in done.stderr


def ended_jobs(node, context):
    """Jobs that failed, timed out, and were stopped before and after their start, from the oldest to the newest."""
    flags = f"--context {context} --id {context}"
    shell(
        node, f"hero job run {flags}-failed 'echo disk >&2; false'; hero job run {flags}-slow -t 0.05 'sleep 9'", False
    )
    shell(node, f"hero job submit {flags}-early --run-at +1h true; hero job submit {flags}-late 'sleep 600'")
    wait_for("the start", lambda: node.call("job.status", job_id=f"{context}-late")["status"] == "running")
    node.cli("job", "stop", f"{context}-early", f"{context}-late")


def test_filters_select_the_same_jobs_in_every_command(node):
    ended_jobs(node, "f")
    for flags, names in [
        ("--status timeout,failed", "late early slow failed"),
        ("--search disk --since 1h", "failed"),
        ("--node n1 --status failed", "late failed"),
        ("--node n2", ""),
        ("--since 2999-01-01T00:00Z", ""),
    ]:
        expected = [f"f-{name}" for name in names.split()]
        assert shell(node, f"hero job list --context f {flags} -q").stdout.split() == expected
        counts = json.loads(shell(node, f"hero job count --context f {flags} --json").stdout)["counts"]
        assert sum(counts.values()) == len(expected)
        for verb in "retry", "delete":
            found = json.loads(shell(node, f"hero job {verb} --context f {flags} --dry-run --json").stdout)
            assert sorted(entry["id"] for entry in found) == sorted(expected)
    cut = shell(node, "hero job list --context f --status failed,timeout --limit 3 -q")
    assert cut.stdout.split() == ["f-late", "f-early", "f-slow"] and "newest 3" in cut.stderr
    for command in "list", "retry --dry-run":
        assert "1 more timed out" in shell(node, f"hero job {command} --context f --status failed").stderr
    assert shell(node, "hero job list --context f --status failed --search disk").stderr == ""
    shell(node, 'for n in 1 2; do hero job create --context f --id f-$n "echo word$n"; done')
    assert shell(node, "hero job stop --status created,queued --search word2 --all").stdout == "stopped f-2\n"


def test_a_retry_counts_stopped_jobs_or_skips_them(node):
    ended_jobs(node, "s")
    assert "2 selected jobs were stopped on purpose" in shell(node, "hero job retry --context s -n").stderr
    assert shell(node, "hero job retry s-early -n").stderr == ""
    with Client(node.address, key=KEY) as client:
        assert client.retry_matching({"context_id": "s"}, dry_run=True, skip_stopped=True)["ids"] == [
            "s-failed",
            "s-slow",
        ]
        assert client.retry_many(["s-late", "s-slow"], dry_run=True, skip_stopped=True)["ids"] == ["s-slow"]
    done = shell(node, "hero job retry --context s --skip-stopped --all")
    assert sorted(done.stdout.split()[1::2]) == ["s-failed", "s-slow"] and "skipping 2 stopped jobs" in done.stderr
    assert "2 of the selected had been stopped" in shell(node, "hero job retry --context s --all").stderr
    shell(node, "hero job stop --context s --all")


def test_a_run_does_not_bring_back_a_skipped_step(node):
    steps = {"broken": {"payload": "false"}, "held": {"payload": "sleep 600", "runner": "retrying", "after": []}}
    node.call("template.set", name="mixed", steps=steps)
    node.call("template.run", name="mixed", id="mixed")
    node.call("job.stop", job_id="mixed.held")
    node.call("job.result", job_id="mixed")
    for selector, ids in [({"filter": {"context_id": "mixed"}}, ["mixed.broken"]), ({"ids": ["mixed"]}, [])]:
        assert node.call("jobs.retry", **selector, dry_run=True, skip_stopped=True)["ids"] == ids


@pytest.mark.parametrize(
    "text, size", [("10GiB", 10 << 30), ("1.5 MB", 1500000), ("2048", 2048), ("2048.5", None), ("1XB", None)]
)
def test_sizes_in_the_configuration(node, text, size):
    write(node, "sized.json", {"retention": {"max_bytes": text}})
    for command in "hero config show --config sized.json", f"HERO_RETENTION_MAX_BYTES='{text}' hero config show":
        done = shell(node, f"HERO_DATA_DIR=sized {command}", check=False)
        shown = [line.split() for line in done.stdout.splitlines() if "retention.max_bytes" in line]
        assert str(size) in shown[0] if size else done.returncode == 2 and "64MiB" in done.stderr
