"""What happens to the cluster. An event may return a function that waits for its end once no job is running."""

from harness import Cluster, members, settled
from live_nodes import KEY, PATIENCE, job, wait_for
from volumes import disk, low_disks


def kill(scene):
    scene.kill(scene.owner)
    wait_for("the failure", lambda: members(scene.node)["n1"] == "failed")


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


EVENTS = {
    "Kill": kill,
    "Move": move,
    "Sick node": sick_node,
    "Drain": drain,
    "Decommission": decommission,
    "Restart": restart,
    "Rolling restart": rolling_restart,
    "Full restart": full_restart,
    "Full disk": full_disk,
    "Lost disk": lost_disk,
    "Restore": restore,
}
