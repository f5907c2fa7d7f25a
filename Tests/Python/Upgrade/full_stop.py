"""A cluster that is two releases behind upgrades by stopping all nodes, while one member stays down."""

from live_nodes import BINARY, Sandbox, job, wait_for

from . import inventory
from .calls import expect
from .cluster import OLDER_BINARY, Cluster

UNREACHABLE = -32005
APPLIED = """
name: site
runners:
  gate: {workers: remote, lease_seconds: 3600}
templates:
  deploy:
    runner: n1
    steps:
      build: {command: echo built >out, artifacts: [out]}
      approve: {runner: gate, command: ask, after: [build]}
      ship: {runner: n2, input_from: [build, approve], command: cat build/artifacts/out approve/stdout}
schedules:
  nightly: {cron: 0 3 29 2 *, runner: n2, command: "echo ${#S}", secret_env: {S: s}}
services:
  web: {runner: n1, nodes: all, command: exec sleep 6000}
"""


def states(node):
    return {member["name"]: member["state"] for member in node.call("cluster.members")}


def settled(node, method, /, **params):
    """Repeats a call while runners look for their owners."""
    responses = []

    def succeeds():
        responses.append(node.respond(method, params))
        return "result" in responses[-1]

    wait_for(lambda: f"{method} {params} to succeed: {responses[-1]}", succeeds)
    return responses[-1]["result"]


def fill(nodes):
    """Gives each node a runner of its name, with a finished and a waiting job. Returns an API key."""
    first = nodes[0]
    for node in nodes:
        node.call("register_runner", name=node.name, queue=node.name)
        settled(node, "runner.move", name=node.name, node=node.name)
        node.call("job.run", job=job(f"finished-{node.name}", node.name, "echo before | tee out", artifacts=["out"]))
        waiting = job(f"waiting-{node.name}", node.name, "echo after", run_at="2090-01-01T00:00:00Z")
        expect(node.call("jobs.submit", jobs=[waiting]), [{"id": waiting["id"]}])
    first.call("secret.set", runner="n2", name="s", value="correct-horse")
    (first.sandbox.path / "site.yaml").write_text(APPLIED)
    first.cli("apply", "-f", "site.yaml")
    settled(first, "runner.move", name="gate", node=first.name)
    first.call("template.run", name="deploy", id="deploy:1")
    first.call("job.result", job_id="deploy:1.build")
    return first.call("key.create", name="reader", scopes=["read"])["key"]


def read(node, holders):
    names = ["deploy:1.build", *(f"finished-{holder.name}" for holder in holders)]
    return {*inventory.definitions(node), *inventory.jobs(node, names)}


def expect_facts(node, holders, facts):
    runners = {"gate", "n1", "n2", "n3"}
    wait_for(f"the runners at {node.name}", lambda: set(node.respond("list_runners", {}).get("result", ())) == runners)
    lost = facts - read(node, holders)
    assert not lost, "\n  ".join([f"no longer true at {node.name}:", *sorted(lost)[:40]])


def expect_absent(node, absent, is_shared, job_ids):
    """With PostgreSQL, no member holds jobs, so a node restores no members when it starts."""
    responses = [node.respond("job.get", {"job_id": name}) for name in job_ids]
    if is_shared:
        assert all("result" in response for response in responses), responses
    else:
        expect(sorted(states(node)), ["n1", "n2", "n3"])
        assert all(response.get("error", {}).get("code") == UNREACHABLE for response in responses), responses
    assert states(node).get(absent.name) != "alive", states(node)


def start_waiting_job(node, holder):
    settled(node, "job.start", job_id=f"waiting-{holder.name}", now=True)
    expect(settled(node, "job.result", job_id=f"waiting-{holder.name}"), {"success": "after\n"})


def wait_for_copies(node, count):
    wait_for(f"{count} copies of the service", lambda: settled(node, "service.get", name="web")["ready"] == count)


def continue_work(nodes, key):
    entry = nodes[-1]
    for node in nodes:
        assert "result" in node.respond("key.current", {}, key)
        start_waiting_job(entry, node)
    expect(settled(entry, "job.result", job_id=settled(entry, "schedule.trigger", name="nightly")), {"success": "13\n"})
    [leased] = settled(entry, "work.fetch", runner="gate", worker="w", wait_seconds=60)
    entry.call("work.finish", lease=leased["lease"], success="approved\n")
    expect(settled(entry, "job.result", job_id="deploy:1.ship"), {"success": "built\napproved\n"})
    wait_for_copies(entry, len(nodes))


def upgrade(store, state):
    """`state` is how the last member goes down, before the others stop."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store), binary=OLDER_BINARY)
        *others, absent = cluster.nodes
        first, is_shared = others[0], store == "postgres"
        key = fill(cluster.nodes)
        of_others, of_all = read(first, others), read(first, cluster.nodes)
        # A node that stops hands its waiting jobs to its peers.
        held = [f"finished-{absent.name}"] + ([f"waiting-{absent.name}"] if state == "failed" else [])
        if state == "failed":
            absent.process.kill()
            absent.process.wait()
        else:
            absent.stop()
        wait_for(f"{absent.name} to be {state}", lambda: all(states(node)[absent.name] == state for node in others))
        for node in reversed(others):
            node.stop()

        for node in others:
            node.install(BINARY)
            node.start()
            expect_absent(node, absent, is_shared, held)
        wait_for("two members", lambda: all(list(states(node).values()).count("alive") == 2 for node in others))
        for node in others:
            expect_facts(node, cluster.nodes if is_shared else others, of_all if is_shared else of_others)
        continue_work(others, key)
        for node in others:
            expect_absent(node, absent, is_shared, held)

        absent.install(BINARY)
        absent.start()
        cluster.wait_until_whole()
        for node in cluster.nodes:
            settled(node, "job.get", job_id=held[0])
            expect_facts(node, cluster.nodes, of_all)
        start_waiting_job(first, absent)
        wait_for_copies(first, 3)
        print(f"ok: {store}: a full stop kept {len(of_all)} facts, and a member that had {state}", flush=True)


def check(store):
    for state in ("left", "failed"):
        upgrade(store, state)
