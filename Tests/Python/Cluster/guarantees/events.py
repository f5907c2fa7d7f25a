"""What happens to the cluster. An event may return a function that waits for its end once no job is running."""

import signal
import time

from database import outage
from harness import SAFE_LEASE, Cluster, members, settled, wait_for_postgres
from live_nodes import KEY, PATIENCE, job, wait_for
from service_probes import wait_for_state
from volumes import disk, low_disks


def kill(scene):
    scene.kill(scene.owner)
    scene.end_job()
    wait_for("the failure", lambda: members(scene.node)["n1"] == "failed")


def long_absence(scene):
    scene.kill(scene.owner)
    back = time.monotonic() + SAFE_LEASE + 1
    scene.end_job()
    time.sleep(max(back - time.monotonic(), 0))
    scene.cluster.start(scene.owner)


def silent_host(scene):
    def owners():
        return {scene.call("get_runner_status", actor_id=name)["node"] for name in scene.runners}

    scene.owner.process.send_signal(signal.SIGSTOP)
    scene.end_job()
    wait_for("the failure", lambda: members(scene.node)["n1"] == "failed")
    wait_for("the takeover", lambda: owners() <= {"n2", "n3"})
    scene.owner.process.send_signal(signal.SIGCONT)
    scene.cluster.start()


def database_outage(scene):
    with outage(scene.cluster.config["store"]):
        scene.end_job()
        time.sleep(SAFE_LEASE + 1)
    for node in scene.cluster.nodes:
        wait_for(f"{node.name} to recover", node.is_ready)


def move(scene):
    for node in scene.cluster.nodes[1:]:
        for runner in scene.runners:
            scene.cluster.move(runner, node)


def sick_node(scene):
    (scene.owner.data / "work").rename(scene.owner.data / "misplaced")
    scene.cluster.runner("sick", scene.owner)
    assert scene.call("job.run", job=job("sick", "sick", "echo $HERO_NODE"))["success"] != "n1\n"


def empty_owner(scene, *arguments):
    command = [scene.node.binary, "cluster", *arguments]
    process = scene.sandbox.spawn("command", command, HERO_ENDPOINTS=scene.node.address, HERO_SECRET=KEY)
    wait_for("the runners to move", lambda: scene.owner.call("cluster.status")["runners"]["owned"] == 0)
    assert process.poll() is None, "the command ended while jobs were running"
    return process


def drain(scene):
    process = empty_owner(scene, "drain", "n1", "--wait")

    def finish():
        assert process.wait(PATIENCE) == 0

    return finish


def decommission(scene):
    process = empty_owner(scene, "decommission", "n1")

    def finish():
        assert process.wait(PATIENCE) == 0
        assert scene.owner.process.wait(PATIENCE) == 0
        assert "n1" not in members(scene.node)

    return finish


def restart(scene):
    scene.cluster.stop(scene.owner)
    scene.cluster.start(scene.owner)


def restart_in_place(scene):
    def pinned_pids():
        return [copy["pid"] for copy in wait_for_state(scene.node, "pinned")["copies"]]

    before = pinned_pids()
    scene.node.cli("cluster", "restart", "--all")
    scene.cluster.start()
    assert pinned_pids() == before


def rolling_restart(scene):
    for node in scene.cluster.nodes:
        scene.cluster.stop(node)
        scene.cluster.start(node)


def full_restart(scene):
    # The owner stops last, so it cannot hand anything over.
    scene.cluster.stop(*reversed(scene.cluster.nodes))
    scene.cluster.start(*scene.cluster.nodes[1:])


def full_disk(scene):
    scene.cluster.runner("spare", scene.owner)
    scene.volume.fill()
    wait_for("the problem", lambda: "n1" in low_disks(scene.node))
    wait_for("the refusal", lambda: scene.is_shared or disk(scene.owner)["full"])
    assert scene.call("job.run", job=job("spare", "spare", "echo $HERO_NODE"))["success"] != "n1\n"
    scene.volume.free()
    wait_for("the recovery", scene.owner.is_ready)


def lost_disk(scene):
    cluster = scene.cluster
    lost = cluster.running if scene.is_shared else [scene.owner]
    scene.kill(*lost)
    cluster.wipe(*lost)
    cluster.start(scene.owner, *[cluster.add() for _ in lost[1:]])


def restore(scene):
    backup, old = str(scene.sandbox.path / "backup"), scene.cluster
    # Firings after a backup are rightly repeated by its restore.
    settled(scene.node, "schedule.pause", name="firings")
    scene.node.cli("store", "export", *([] if scene.is_shared else ["--cluster"]), "-o", backup)
    scene.kill(*old.nodes)
    scene.cluster = Cluster(scene.sandbox, {}, size=0, config=old.config | {"store": scene.new_store()})
    nodes = [scene.cluster.add(f"restored{number}") for number in (1, 2)]
    nodes[0].cli("store", "import", backup)
    scene.cluster.start(*nodes)
    settled(scene.node, "schedule.resume", name="firings")


def move_to_postgres(scene):
    store, nodes = scene.new_database(), scene.cluster.nodes
    url = store["postgres"]["url"]
    assert scene.call("store.move", postgres=url)["state"] == "waiting"
    assert scene.call("store.move", cancel=True)["state"] == "cancelled"

    def finish():
        scene.node.cli("store", "move", "--postgres", url, "--yes")
        wait_for_postgres(*nodes)
        scene.cluster.start()

    return finish


EVENTS = {
    "Kill": kill,
    "Owner down longer than the lease": long_absence,
    "Silent host": silent_host,
    "Database outage": database_outage,
    "Move": move,
    "Sick node": sick_node,
    "Drain": drain,
    "Decommission": decommission,
    "Restart": restart,
    "Restart in place": restart_in_place,
    "Rolling restart": rolling_restart,
    "Full restart": full_restart,
    "Full disk": full_disk,
    "Lost disk": lost_disk,
    "Restore": restore,
    "Move to PostgreSQL": move_to_postgres,
}
# The events that call `scene.end_job` once their fault is in effect.
OUTAGES = (kill, long_absence, silent_host, database_outage)
# The arguments of `Scene` for the events that need their own.
SETTINGS = {
    long_absence: {"job_lease": SAFE_LEASE},
    silent_host: {"job_lease": 600, "node_lease": SAFE_LEASE, "detects_quickly": True},
    database_outage: {"job_lease": SAFE_LEASE, "node_lease": 120},
    # Nothing renews a lease while the new program starts.
    restart_in_place: {"job_lease": 600},
    # With PostgreSQL, no node is left to see that the others have died, so the new ones wait for their leases.
    lost_disk: {"node_lease": SAFE_LEASE},
}
