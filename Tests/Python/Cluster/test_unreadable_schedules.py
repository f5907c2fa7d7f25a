"""A schedule whose record cannot be read is protected and deleted like any other."""

from harness import error_code
from live_nodes import BINARY, Node, wait_for
from sealed_exports import damaged, rewrite

SCHEDULE = {"name": "s", "cron": "@yearly", "job": {"runner": "r", "payload": "true"}}
SCHEDULE_RECORD = 5


def test_a_limited_key_cannot_replace_it_and_its_deletion_leaves_no_notes(sandbox, new_store):
    # Only a shared store lets an import change the records of a running node.
    config = {"runners": [{"name": "r"}], "schedules": [SCHEDULE], "store": new_store("postgres")}
    node = Node(sandbox, BINARY, "n1", config).start()
    wait_for("the schedule", lambda: [each["source"] for each in node.call("schedule.list")] == ["config"])
    node.cli("store", "export", "--output", "backup")
    rewrite(sandbox.path / "backup", lambda each: damaged(each) if each["kind"] == SCHEDULE_RECORD else None)
    node.cli("store", "import", "backup")
    wait_for("the damage", lambda: not node.call("schedule.list"))

    key = node.call("key.create", name="k", scopes=["user"], runners=["r"])["key"]
    assert error_code(node, "config.apply", secret=key, name="app", schedules=[SCHEDULE]) == -32004

    node.call("schedule.delete", name="s")
    node.cli("store", "export", "--output", "rest")
    records = []
    rewrite(sandbox.path / "rest", records.append)
    assert [each["kind"] for each in records if each["name"] == "s" and not each["removed"]] == []
