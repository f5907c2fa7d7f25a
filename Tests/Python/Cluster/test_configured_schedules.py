"""A schedule fires only while some node's configuration lists it."""

import json

from harness import Cluster
from live_nodes import wait_for


def configure(node, *names):
    schedules = [{"name": name, "cron": "@yearly", "job": {"runner": "r", "payload": "true"}} for name in names]
    node.config.write_text(json.dumps(json.loads(node.config.read_text()) | {"schedules": schedules}))


def test_a_schedule_that_no_configuration_lists_is_paused(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), size=0, config={"runners": [{"name": "r"}]})
    n1, n2 = cluster.add(), cluster.add()

    def restart(node, *names):
        cluster.stop(node)
        configure(node, *names)
        cluster.start(node)

    def expect(*wanted):
        def paused():
            return [[each["name"] for each in node.call("schedule.list") if each["paused"]] for node in cluster.running]

        wait_for(lambda: f"{wanted} to be paused: {paused()}", lambda: all(row == [*wanted] for row in paused()))

    configure(n1, "back", "held", "kept", "shared")
    configure(n2, "shared")
    cluster.start(n1, n2)
    n1.call("schedule.pause", name="held")
    cluster.stop(n1)
    restart(n2, "shared")
    expect("held")

    configure(n1)
    cluster.start(n1)
    expect("back", "held", "kept")
    assert "so it is paused" in n1.call("schedule.get", name="back")["warnings"][0]
    n1.call("schedule.resume", name="kept")
    restart(n2, "back", "held")
    expect("held", "shared")
    assert n2.call("schedule.get", name="kept")["source"] == "api"
