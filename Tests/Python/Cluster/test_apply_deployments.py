"""`apply` succeeds only if its file is in force, can undo a failure, and hands definitions on."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Cluster, error_code, settled
from hero_supervisor import App
from live_nodes import KEY, Sandbox, wait_for
from service_probes import wait_for_state
from test_apply import apply

IDLE = "exec sleep 600"


@pytest.fixture(scope="module")
def shared():
    with Sandbox() as sandbox:
        config = {"secrets": {"keys": ["5a" * 32]}, "log": {"audit_file": str(sandbox.path / "audit")}}
        yield Cluster(sandbox, sandbox.store("sqlite"), 1, config).nodes[0]


@pytest.fixture
def node(shared):
    yield shared
    for entry in shared.call("schedule.list"):
        shared.call("schedule.delete", name=entry["name"])
    shared.respond("template.delete", {"name": "report"})
    for name in shared.call("list_runners"):
        settled(shared, "stop_runner", actor_id=name, force=True)
        settled(shared, "remove_runner", actor_id=name)


def shop(version, start=IDLE):
    common = {"runner": "shop", "env": {"V": str(version)}}
    return {
        "name": "shop",
        "runners": {"shop": {"concurrency": version}},
        "templates": {"report": common | {"command": "true"}},
        "schedules": {"nightly": common | {"cron": "@yearly", "command": "true"}},
        "services": {"web": common | {"command": start, "count": 2}, "bg": common | {"command": start}},
    }


def pids(node, name):
    return [copy["pid"] for copy in node.call("service.get", name=name)["copies"]]


def test_a_kept_failure_names_all_that_has_changed(node):
    apply(node, shop(1))
    done = apply(node, shop(2, "exit 1"), "--keep-on-failure", check=False)
    for change in "runner shop", "template report", "schedule nightly", "service web", "service bg":
        assert f"update {change}\n" in done.stdout
    assert done.returncode == 1 and "applied" not in done.stdout
    assert "apply the file again, or undo it" in done.stderr and "service logs" in done.stderr
    assert [service["payload"] for service in node.call("service.list")] == ["exit 1"] * 2
    assert "bg is running" in apply(node, shop(1)).stdout


def test_a_failed_deployment_is_undone(node):
    old = shop(1)
    old["schedules"]["old"] = {"runner": "shop", "cron": "@yearly", "command": "true"}
    apply(node, old)
    kept, new = pids(node, "web")[1], shop(2, "exit 1")
    new["runners"]["extra"], new["runner_defaults"] = {}, {"concurrency": 3}
    new["services"] |= {"fine": {"runner": "extra", "command": IDLE}}
    done = apply(node, new, "--prune", check=False)
    assert done.returncode == 1
    for line in (
        "restored: runner shop, service web, service bg",
        "deleted again: runner_defaults cluster, service fine",
        "not applied: template report, schedule nightly, schedule old",
        "not restored: runner extra",
    ):
        assert f"  {line}" in done.stderr
    assert apply(node, old, "--dry-run").stdout == "no changes\n"
    assert [service["state"] for service in node.call("service.list")] == ["running"] * 2
    assert pids(node, "web")[1] == kept

    out = apply(node, shop(3), "--undo-on-failure", "--prune").stdout
    assert out.index("update schedule nightly") < out.index("delete schedule old") < out.index("applied 7 changes")
    assert "web is running: 2 of 2 ready" in out
    assert apply(node, shop(3), "--dry-run", "--prune").stdout == "no changes\n"


def test_an_undo_does_not_wait_for_slower_services(node):
    apply(node, shop(1))
    new = shop(2, "exit 1")
    new["services"]["web"] |= {"command": IDLE, "healthy_after": 600}
    assert "restored: runner shop, service web" in apply(node, new, check=False).stderr


@pytest.mark.parametrize(
    ("command", "meanwhile", "status"),
    [
        ("apply", "rollback", 1),
        ("apply", "update", 1),
        ("update", "rollback", 1),
        ("apply", "restart", 0),
        ("apply", "scale", 0),
    ],
)
def test_a_command_fails_if_its_program_is_replaced(node, tmp_path, command, meanwhile, status):
    def file(version):
        check = {"command": f"test $V != 2 -o -e {tmp_path}/open", "start_period": 600}
        service = {"runner": "r", "command": IDLE, "env": {"V": version}, "check": check}
        return {"name": "race", "runners": {"r": {}}, "services": {"web": service}}

    apply(node, file("1"))
    with ThreadPoolExecutor() as pool:
        if command == "update":
            running = pool.submit(node.cli, "service", "update", "web", "--env", "V=2", check=False)
        else:
            running = pool.submit(apply, node, file("2"), check=False)
        wait_for_state(node, "web", "updating")
        fields = {"update": {"env_vars": {"V": "3"}}, "scale": {"count": 2}}.get(meanwhile, {})
        node.call(f"service.{meanwhile}", name="web", **fields)
        (tmp_path / "open").touch()
        done = running.result()
    assert (done.returncode, "replaced" in done.stderr) == (status, bool(status)), done.stderr
    if meanwhile == "update":
        assert "changed by someone else" in done.stderr
        assert node.call("service.get", name="web")["env_vars"] == {"V": "3"}


def test_a_dry_run_announces_restarts(node):
    file = shop(1)
    apply(node, file)
    file["services"]["web"]["stop_grace"] = 5
    file["services"]["bg"]["count"] = 2
    notes = apply(node, file, "--dry-run").stderr
    assert "would restart service web" in notes and "service bg" not in notes


def test_definitions_change_their_owner(node):
    file = shop(1)
    apply(node, file)
    node.call("secret.set", runner="shop", name="token", value="a long secret")
    before = pids(node, "web")
    renamed = file | {"name": "store"}
    assert "--adopt shop" in apply(node, renamed, check=False).stderr
    assert apply(node, renamed, "--adopt", "other", check=False).returncode == 4
    assert error_code(node, "config.apply", name="store", adopt="shop", prune=True) == -32602
    assert apply(node, renamed, "--adopt", "shop").stdout.count("adopt ") == 5
    assert apply(node, {"name": "shop"}, "--prune").stdout == "no changes\n"
    assert pids(node, "web") == before and node.call("service.get", name="web")["owner"] == "store"
    assert len(node.call("secret.list", runner="shop")) == 1
    wait_for("the audit", lambda: (node.sandbox.path / "audit").read_text().count("former_owner") == 5)

    renamed["schedules"] = {}
    assert apply(node, renamed, "--disown").stdout == "disown schedule nightly\napplied 1 change\n"
    assert apply(node, renamed, "--prune").stdout == "no changes\n"
    assert not node.call("schedule.get", name="nightly").get("owner")


def test_an_adoption_with_new_entries_causes_no_warning(node):
    file = shop(1)
    apply(node, file | {"templates": {}, "schedules": {}})
    done = apply(node, file | {"name": "store"}, "--adopt", "shop")
    assert "create schedule nightly" in done.stdout and "was applied under" not in done.stderr


def test_an_application_keeps_its_schedules(node):
    node.call("register_runner", name="mail", queue="mail", workers="remote")
    app = App("mail", endpoint=node.address, key=KEY)
    digest = app.task(name="digest")(lambda customer: None)
    for customer in 7, 8:
        app.set_schedule(f"digest-{customer}", digest, [customer], cron="@yearly")
    exported = node.cli("export", "--json")
    assert "an application has created the schedules digest-7, digest-8" in exported.stderr
    assert "skipped the schedules digest-7, digest-8" in apply(node, exported.stdout).stderr
    app.set_schedule("digest-7", digest, [7], cron="@monthly")
    assert app.delete_schedule("digest-8")
    for file in exported.stdout, {"name": "exported", "runners": {"mail": {"workers": "remote"}}}:
        apply(node, file, "--prune")
        assert [(row["name"], row["cron"]) for row in node.call("schedule.list")] == [("digest-7", "@monthly")]
    apply(node, json.loads(exported.stdout), "--adopt", "application")
    assert [row["owner"] for row in node.call("schedule.list")] == ["exported"] * 2
