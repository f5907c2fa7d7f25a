"""Client commands while the database or the node is down."""

import socketserver
import threading

from database import outage
from harness import ENDLESS_LEASE, Cluster, settled, sql, with_lease
from live_nodes import BINARY, KEY, PATIENCE, Node, job, wait_for

RUNNERS = {"runners": [{"name": "default"}]}
UNREACHABLE, REFUSED = 3, 4
EVERYDAY = {"status": ["job", "status", "earlier"], "submit": ["job", "submit", "true"], "run": ["run", "true"]}
# Notes each job that a transaction leaves in the status `created`.
NOTE_UNQUEUED_JOBS = """
CREATE TABLE unqueued (id TEXT);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
  'BEGIN INSERT INTO unqueued SELECT id FROM hero_jobs WHERE id = NEW.id AND status = 0; RETURN NULL; END';
CREATE CONSTRAINT TRIGGER note AFTER INSERT ON hero_jobs INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note();
"""


class Command:
    def __init__(self, node, name, *arguments, **variables):
        self.log = node.sandbox.path / f"{name}.log"
        variables |= {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY}
        self.process = node.sandbox.spawn(name, [BINARY, *arguments], **variables)

    def expect(self, status, text=""):
        assert self.process.wait(PATIENCE) == status and text in self.log.read_text(), self.log.read_text()

    def wait_for_retry(self):
        # `run` reports that it waits by its job's id.
        wait_for(self.log.read_text, lambda: "warning: " in self.log.read_text())


def default(node):
    """The variables for the default patience, with a cache of the test's own."""
    return {"HERO_PATIENCE": "", "XDG_CACHE_HOME": str(node.sandbox.path)}


def test_job_submit_never_commits_a_job_without_queueing_it(sandbox, new_store):
    store = new_store("postgres")
    url, cluster = store["postgres"]["url"], Cluster(sandbox, store, 2)
    n1, n2 = cluster.nodes
    cluster.runner("default", n1)
    sql(url, NOTE_UNQUEUED_JOBS)
    settled(n1, "jobs.create", job=job("created", "default"))
    for node in n1, n2:
        node.cli("job", "submit", "--id", f"via-{node.name}", "--unique", node.name, "true")
    assert sql(url, "SELECT id FROM unqueued").split() == ["created"]

    cluster.kill(n1)
    n2.cli("job", "submit", "--id", "ownerless", "--unique", "ownerless", "--patience", "10m", "true")
    assert sql(url, "SELECT id FROM unqueued").split() == ["created"]


def test_patience_outlasts_the_database_and_the_node(sandbox, new_store):
    store = with_lease(new_store("postgres"), ENDLESS_LEASE)
    cluster = Cluster(sandbox, store, 1, RUNNERS)
    [node] = cluster.nodes
    node.cli("job", "run", "--id", "earlier", "true")
    status = "job", "status", "earlier"

    with outage(store):
        wait_for("the node to notice the outage", lambda: not node.is_ready())
        reading = Command(node, "reading", *status, HERO_PATIENCE="10m")
        submitting = Command(node, "submitting", "job", "submit", "--patience", "10m", "--unique", "sync", "true")
        running = Command(node, "running", "job", "run", "--patience", "10m", "echo hello")
        by_default = [Command(node, name, *words, **default(node)) for name, words in EVERYDAY.items()]
        impatient = Command(node, "impatient", *status, HERO_PATIENCE="0")
        Command(node, "diagnosis", "health", "--ready", **default(node)).expect(1)
        for command in by_default:
            command.wait_for_retry()
        # The flag overrides the variable.
        Command(node, "brief", *status, "--patience", "2s", HERO_PATIENCE="10m").expect(UNREACHABLE)
        impatient.expect(REFUSED)
    reading.expect(0, "completed")
    for command in by_default:
        command.expect(0)
    submitting.expect(0)
    running.expect(0, "hello\n")
    wait_for(node.jobs, lambda: [each["status"] for each in node.jobs()] == ["completed"] * 5)

    refusal = node.cli("job", "status", "absent", check=False).returncode
    Command(node, "absent", "job", "status", "absent", "--patience", "10m").expect(refusal, "absent")
    Command(node, "flag", *status, "--patience", "soon").expect(2, "--patience")
    Command(node, "variable", *status, HERO_PATIENCE="soon").expect(2, "HERO_PATIENCE")

    cluster.stop(node)
    waiting = Command(node, "waiting", *status, "--patience", "10m")
    Command(node, "down", *status, "--patience", "2s").expect(UNREACHABLE)
    cluster.start(node)
    waiting.expect(0, "completed")


def test_by_default_a_command_waits_only_where_a_node_has_answered(sandbox):
    node = Node(sandbox, BINARY, "n1", RUNNERS).start()
    node.cli("job", "run", "--id", "earlier", "true")
    status, variables = EVERYDAY["status"], default(node)
    socket = f"unix:{node.data}/api.sock"
    node.stop()
    never_asked = Command(node, "never-asked", *status, **variables)
    no_node = Command(node, "no-node", *status, f"--endpoint=unix:{sandbox.path}/api.sock", **variables)
    for command in never_asked, no_node:
        command.expect(UNREACHABLE)
        assert "retrying" not in command.log.read_text()

    node.start()
    Command(node, "first", *status, **variables).expect(0)
    node.stop()
    waiting = [Command(node, name, *words, **variables) for name, words in EVERYDAY.items()]
    waiting.append(Command(node, "local", *status, "--endpoint", socket, **variables))
    for words, code in (["status"], UNREACHABLE), (["cluster", "status"], UNREACHABLE), (["health"], 1):
        diagnosis = Command(node, f"diagnosis-{words[0]}", *words, **variables)
        diagnosis.expect(code)
        assert "retrying" not in diagnosis.log.read_text()
    for command in waiting:
        command.wait_for_retry()
    node.start()
    for command in waiting:
        command.expect(0, "retrying for up to 60 s")
    assert len(node.jobs()) == 3


def test_a_dropped_tls_handshake_counts_as_an_outage(sandbox):
    """A load balancer that passes TLS through does this while it has no node."""
    dropped = []

    class Balancer(socketserver.BaseRequestHandler):
        def handle(self):
            dropped.append(self.request.recv(65536))

    with socketserver.TCPServer(("127.0.0.1", 0), Balancer) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        command = [BINARY, "rpc", "list_runners", f"--endpoint=https://127.0.0.1:{server.server_address[1]}"]
        impatient = sandbox.spawn("impatient", command, HERO_SECRET=KEY)
        assert (impatient.wait(PATIENCE), len(dropped)) == (UNREACHABLE, 3)
        patient = sandbox.spawn("patient", [*command, "--patience=10m"], HERO_SECRET=KEY)
        wait_for("further tries", lambda: len(dropped) > 12 or patient.poll() is not None)
        assert patient.poll() is None
        server.shutdown()
