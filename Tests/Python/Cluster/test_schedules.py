"""Large schedules, and schedule rules while the runner changes its owner."""

from datetime import datetime

from harness import Cluster, error_code, settled
from live_nodes import wait_for


def test_a_large_schedule_reaches_all_nodes(sandbox, store):
    cluster = Cluster(sandbox, store, 2)
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    template = {"runner": "r", "executor": "echo", "payload": "é" * 8192}
    too_large = template | {"payload": "x" * 16385}
    assert error_code(n1, "schedule.create", name="s", every_seconds=1, job=too_large) == -32602
    n1.call("schedule.create", name="s", every_seconds=1, job=template)
    last = wait_for("a firing", lambda: n1.call("schedule.get", name="s")["last"])
    assert n1.call("job.result", job_id=last["job_id"]) == {"success": template["payload"]}
    n3 = cluster.add()
    cluster.start(n3)
    wait_for("the schedule at a new member", lambda: n3.call("schedule.list"))
    n2.stop()
    assert template["payload"].encode() in (n2.data / "records").read_bytes()
    n3.call("schedule.pause", name="s")
    cluster.start(n2)
    wait_for("the change that n2 missed", lambda: n2.call("schedule.get", name="s")["paused"])


def test_overlap_policies_and_single_firings_survive_moves(sandbox, store):
    cluster = Cluster(sandbox, store, 3)
    n1, n2, n3 = cluster.nodes
    cluster.runner("r", n1, concurrency=10)
    log = sandbox.path / "starts"
    log.touch()

    def starts(prefix):
        return [line for line in log.read_text().split() if line.startswith(prefix)]

    for overlap in ("queue", "skip", "replace", "allow"):
        hold = f"exec 9>{log}.{overlap}; flock -n 9 || echo overlap:$HERO_JOB_ID >>{log}; exec sleep 600"
        payload = f"echo $HERO_JOB_ID >>{log}; {'' if overlap == 'allow' else hold}"
        n1.call(
            "schedule.create", name=overlap, every_seconds=1, overlap=overlap, job=dict(runner="r", payload=payload)
        )
    wait_for("the first runs", lambda: starts("queue") and starts("skip") and starts("replace"))
    for owner in (n2, n3, n1):
        cluster.move("r", owner)
        count = len(starts("replace"))
        wait_for(f"a firing at {owner.name}", lambda count=count: len(starts("replace")) > count)
    settled(n1, "schedule.pause", name="allow")
    ids = [job["id"] for job in n1.jobs()]
    assert (starts("overlap"), len(starts("queue")), sum(id.startswith("skip") for id in ids)) == ([], 1, 1)

    def has_no_gap():
        times = sorted(int(datetime.fromisoformat(id[6:]).timestamp()) for id in starts("allow"))
        assert len(set(times)) == len(times)
        return times and times == list(range(times[0], times[-1] + 1))

    wait_for("a run of each firing", has_no_gap)
