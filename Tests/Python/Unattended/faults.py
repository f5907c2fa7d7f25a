"""Each fault begins, yields the problems that it must raise, and ends. The cluster gets no help with recovery."""

import signal
import time
import uuid

from episode import OF_OUTAGE
from live_nodes import job, wait_for
from machines import DATABASE, OFFICE

SQUARE = '{"task": "shop.square", "args": [0]}'


def kill(scene):
    machine = scene.choose(to_stop=True)
    machine.kill()
    yield [("node_down", machine.name)]
    machine.start()


def crash(scene):
    """The service manager restarts the node immediately."""
    machine = scene.choose(to_stop=True)
    machine.kill()
    machine.start()
    yield []


def restart(scene):
    scene.choose(to_stop=True)
    for machine in scene.mortals:
        machine.stop()
        machine.start()
    yield []


def restart_in_place(scene):
    def pids():
        services = [scene.survivor.ask("service.get", name=name) for name in ("workers", "clock")]
        return {copy.get("pid") for service in services for copy in service["copies"]}

    scene.choose(to_stop=True)
    scene.expect_recovery()
    before = pids()
    for machine in scene.mortals:
        scene.random.choice(scene.site.machines).hero("cluster", "restart", machine.name)
    yield []
    scene.expect_recovery()
    assert pids() == before, "a service has started again"


def isolate(machine, also):
    machine.site.episode.isolated.add(machine.name)
    machine.cut_off([DATABASE, *also, *[peer.address for peer in machine.site.machines if peer is not machine]])


def silent_host(scene):
    """The node freezes and its network is dead, but its jobs continue."""
    machine = scene.choose()
    machine.process.send_signal(signal.SIGSTOP)
    isolate(machine, also=[OFFICE])
    yield [("node_down", machine.name)]
    machine.reconnect()
    machine.process.send_signal(signal.SIGCONT)


def split(scene, also=()):
    machine = scene.choose()
    isolate(machine, also)
    yield [("node_down", machine.name)]
    machine.reconnect()


def mail_at_each_node(scene):
    ids = {uuid.uuid4().hex: machine for machine in scene.site.machines}
    for job_id, machine in ids.items():
        machine.ask("jobs.submit", jobs=[job(job_id, "mail", SQUARE, executor="task")])
    return set(ids)


def partition(scene):
    """Clients and the receiver reach both sides. With SQLite, the only worker serves one, and the other says so."""
    if scene.store == "postgres":
        return (yield from split(scene))
    for problems in split(scene):
        scene.expect_alerts(problems)
        ids = mail_at_each_node(scene)
        wait_for("a job on the worker's side", lambda ids=ids: ids & scene.receiver.completed())
        yield [*problems, ("queue_unserved", "mail")]
    wait_for("the jobs of both sides", lambda: ids <= scene.receiver.completed())


def unplugged(scene):
    earlier = len(scene.receiver.events("problem.opened"))
    for problems in split(scene, also=[OFFICE]):
        scene.expect_alerts(problems)
        # A request that has yet to time out would complete when the network returns.
        time.sleep(25)
        yield problems
    scene.expect_recovery()
    for event in scene.receiver.events("problem.opened")[earlier:]:
        if event["kind"] == "node_down" and ("node_down", event["subject"]) not in problems:
            scene.false_alarms.append(event)


def network_outage(scene):
    """No machine reaches anything for 15 s. Requests that began meanwhile arrive afterwards."""
    earlier = len(scene.receiver.events("problem.opened"))
    for machine in scene.site.machines:
        isolate(machine, also=[OFFICE])
    time.sleep(15)
    for machine in scene.site.machines:
        machine.reconnect()
    yield []
    # Alerts that were held back would have left by then.
    time.sleep(60)
    scene.expect_recovery()
    outdated = {"node_down", "database_unavailable", "schedule_failing"}
    scene.false_alarms += [e for e in scene.receiver.events("problem.opened")[earlier:] if e["kind"] in outdated]


def sick_node(scene):
    machine = scene.choose()
    machine.tool.unlink()
    yield [("node_unhealthy", machine.name)]
    machine.install_tool()


def full_disk(scene):
    machine = scene.choose()
    with scene.filling(machine):
        yield [("disk_low", machine.name), ("node_unhealthy", machine.name)]


def restart_on_full_disk(scene):
    machine = scene.choose(to_stop=True)
    problems = [("disk_low", machine.name)]
    with scene.filling(machine):
        scene.expect_alerts([*problems, ("node_unhealthy", machine.name)])
        # The node cannot write the script of its worker service.
        scene.site.episode.true_problems.add(("service_failing", "workers"))
        machine.stop()
        machine.start()
        yield problems


def absent_worker(scene):
    scene.workload.kill_worker()
    yield [("queue_unserved", "mail")]
    scene.workload.start_worker()


def absent_worker_in_partition(scene):
    """With SQLite, both sides announce the same problem."""
    unserved = ("queue_unserved", "mail")
    for problems in split(scene):
        scene.workload.kill_worker()
        scene.expect_alerts([*problems, unserved])
        mail_at_each_node(scene)
        if scene.store == "sqlite":
            wait_for("an alert from each side", lambda: scene.receiver.open_problems().count(unserved) == 2)
        yield [*problems, unserved]
    scene.workload.start_worker()


def receiver_unreachable(scene):
    """The first node, which normally sends the alerts, has no route to the receiver."""
    machine = scene.site.machines[0]
    scene.site.episode.true_problems.add("webhook_failing")
    machine.cut_off([OFFICE], port=scene.receiver.server_port)
    yield from absent_worker(scene)
    machine.reconnect()


def database_outage(scene):
    """The database is silent for longer than every lease."""
    scene.site.episode.true_problems.update(OF_OUTAGE)
    for machine in scene.site.machines:
        machine.cut_off([DATABASE])
    scene.expect_alerts([("database_unavailable", "database")])
    time.sleep(60)
    for machine in scene.site.machines:
        machine.reconnect()
    yield []


def database_crash(scene):
    scene.site.episode.true_problems.update(OF_OUTAGE)
    scene.site.database("kill")
    scene.expect_alerts([("database_unavailable", "database")])
    time.sleep(scene.random.uniform(0, 20))
    scene.site.start_database()
    yield []


COMMON = [
    kill, crash, restart, restart_in_place, partition, unplugged, sick_node, full_disk, restart_on_full_disk,
    absent_worker, absent_worker_in_partition, silent_host, receiver_unreachable, network_outage,
]
FAULTS = {"sqlite": COMMON, "postgres": [*COMMON, database_crash, database_outage]}
