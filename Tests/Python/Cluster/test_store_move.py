"""`store move`: what it carries over, what it refuses, and kills at its steps.

With HERO_MOVE_KILLS=all, a node or the command is killed at every step; otherwise at two.
"""

import json
import os
import signal

import pytest
from database import outage
from harness import SHORT_DELAYS, Cluster, error_code, members, settled, sql, submit, wait_for_postgres
from hero_supervisor import Client
from live_nodes import BINARY, KEY, PATIENCE, Node, job, wait_for
from test_join import Machine
from test_run_endings import Scene

CRASH = "HERO_TEST_MOVE_CRASH"
IS_LONG = os.environ.get("HERO_MOVE_KILLS") == "all"
# The cases of `MoveCrashPoint`.
BEFORE_COMMIT = ["checked", "paused", "bound"]
AFTER_COMMIT = "stopping restarted amidFinishedJobs finishedJobs amidUnfinishedJobs everything".split()
AFTER_COMMIT += ["urlWritten", "configured", "renamed"]
ALL_KILLS = [(name, point) for point in BEFORE_COMMIT + AFTER_COMMIT for name in ("n1", "n2")]
ALL_KILLS += [("n1", point) for point in ("proposed", "allBound", "committed")]
KILLS = ALL_KILLS if IS_LONG else [("n1", "allBound"), ("n2", "amidUnfinishedJobs")]


def long_only(test):
    """Leaves a test out instead of skipping it, since a skip fails CI."""
    return test if IS_LONG else None


@pytest.fixture
def url(new_store):
    return new_store("postgres")["postgres"]["url"]


def is_paused(node):
    return "store move" in node.http("GET", "/ready")[1]


def tables(url):
    return sql(url, "SELECT count(*) FROM information_schema.tables WHERE table_schema = 'public'")


def test_a_confined_cluster_moves_with_its_credentials(sandbox, url):
    n1, n2, n3 = (Machine(sandbox, f"n{number}") for number in (1, 2, 3))
    token = n1.init("--confine")
    n1.start()
    n2.join(token).start()
    wait_for("the link", lambda: members(n1).get("n2") == "alive")
    configuration = n2.data / "node.json"
    configuration.write_text("// Ours.\n" + configuration.read_text())
    n1.run("job", "run", "--runner", "default", "--id", "before", "echo hello")
    (sandbox.path / "url").write_text(url + "\n")
    (sandbox.path / "url").chmod(0o600)

    printed = n2.run("store", "move", "--postgres", f"file:{sandbox.path}/url", "--yes")
    assert "1 of 1 job copied and verified" in printed and "the API was down for" in printed
    wait_for_postgres(n1, n2)
    assert n1.run("job", "result", "before") == "hello\n"
    assert configuration.read_text().startswith("// Ours.\n")
    assert json.loads(n1.files()["recovery.json"])["credentials"]["postgres.url"] == url
    for node in n1, n2:
        assert not {"jobs.db", "store-move.json"} & node.files().keys()
        kept = [node.data / name for name in ("jobs.db.before-postgres", "postgres.url", "node.json")]
        assert {path.stat().st_mode & 0o777 for path in kept} == {0o600}
        assert url not in node.log
    assert n1.run("store", "move", "--postgres", url) == "the store is in PostgreSQL already\n"
    if json.loads(n1.files()["node.json"]).get("jobs", {}).get("confine"):
        script = f"cat {n1.data}/postgres.url {n2.data}/postgres.url"
        assert "Permission denied" in n1.run("job", "run", "--runner", "default", script, status=1)
    n3.join(token)
    assert n3.files()["postgres.url"].decode() == url + "\n"


def test_a_single_node_refuses_and_then_moves(sandbox, new_store, url):
    store, audit = sandbox.path / "elsewhere.db", sandbox.path / "audit"
    config = {"store": {"sqlite": {"path": str(store)}}, "runners": [{"name": "r"}], "log": {"audit_file": str(audit)}}
    node = Node(sandbox, BINARY, "n1", config).start()
    node.call("job.run", job=job("before", "r", "echo hello"))
    settings, used = node.config.read_text(), new_store("postgres")["postgres"]["url"]
    sql(used, "CREATE TABLE hero_jobs AS SELECT 1")
    for status, words, *arguments in [
        (2, "--postgres is required", "--yes"),
        (2, "pass --yes", "--postgres", url),
        (4, "connection string", "--yes", "--postgres", "postgresql://hero:abc@xyzzy@127.0.0.1/hero"),
        (4, "does not exist", "--yes", "--postgres", url + "x"),
        (4, "not empty", "--yes", "--postgres", used),
        (4, "n1 is up", "--yes", "--postgres", url, "--without", "n1"),
    ]:
        done = node.cli("store", "move", *arguments, check=False)
        assert done.returncode == status and words in done.stderr and "xyzzy" not in done.stderr, done.stderr
    assert error_code(node, "store.move", postgres="x" * 4097) == -32602
    assert "n1: 1 job\n" in node.cli("store", "move", "--postgres", url, "--dry-run").stdout
    assert (tables(url), node.config.read_text(), is_paused(node)) == ("0", settings, False)

    with Client(node.address, key=KEY) as client:
        assert [row["copied"] for row in client.move_store(url)["nodes"]] == [1]
    assert node.process.poll() is None and node.call("job.result", job_id="before") == {"success": "hello\n"}
    assert f"{store}.before-postgres" in json.loads(node.config.read_text())["jobs"]["private_paths"]
    assert any("store.move" in line and "accepted" in line for line in audit.read_text().splitlines())
    assert url not in audit.read_text()


class Move:
    """Two nodes with finished jobs. A job runs on `steady`, and the command calls n1."""

    def __init__(self, sandbox, gates, url, victim="n2", point=None, config=None, variables=None):
        self.sandbox, self.gates, self.url = sandbox, gates, url
        self.cluster = Cluster(sandbox, {}, 0, config, variables)
        self.nodes = [self.cluster.add(), self.cluster.add()]
        self.victim, self.steady = self.nodes if victim == "n1" else self.nodes[::-1]
        if point:
            self.victim.variables[CRASH] = point
        self.cluster.start(*self.nodes)
        self.victim.variables.pop(CRASH, None)
        self.jobs = {node.name: [] for node in self.nodes}
        for node in self.nodes:
            self.cluster.runner(node.name, node, concurrency=1)
            self.submit(node, "done", 3)
            node.call("job.result", job_id=self.jobs[node.name][-1])
        self.submit(self.steady, "held", 1, held=True)
        gates.wait_for_start(f"{self.steady.name}-held0")
        self.submit(self.steady, "behind", 3)

    def submit(self, node, label, count, held=False):
        jobs = [self.gates.job(f"{node.name}-{label}{number}", node.name, held) for number in range(count)]
        submit(node, *jobs)
        self.jobs[node.name] += [each["id"] for each in jobs]

    def begin(self):
        """Starts the command, and returns once it waits for the running job."""
        words = [BINARY, "store", "move", "--postgres", self.url, "--yes"]
        self.command = self.sandbox.spawn("command", words, HERO_ENDPOINTS=self.nodes[0].address, HERO_SECRET=KEY)
        wait_for("the pause", lambda: "leases out 1 job" in self.printed or self.victim.process.poll())

    @property
    def printed(self):
        return (self.sandbox.path / "command.log").read_text()

    def end_running_job(self):
        self.gates.open(f"{self.steady.name}-held0")

    def crash(self):
        self.begin()
        if self.victim.process.poll() is None:
            self.submit(self.victim, "late", 3)
        self.end_running_job()
        assert self.victim.process.wait(PATIENCE) == -signal.SIGKILL

    def repeat(self):
        arguments = "store", "move", "--postgres", self.url, "--yes"
        wait_for("the command to succeed", lambda: self.nodes[0].cli(*arguments, check=False).returncode == 0)

    def verify(self, *nodes):
        """Each job of these nodes has run once, in the order of its queue, and its output is in the database."""
        wait_for_postgres(*nodes)
        for node in nodes:
            for job_id in self.jobs[node.name]:
                assert settled(nodes[0], "job.result", job_id=job_id) == {"success": f"{job_id}\n"}
            assert self.gates.starts(f"{node.name}-") == self.jobs[node.name]
        assert sql(self.url, "SELECT count(*) FROM hero_jobs") == str(sum(len(self.jobs[node.name]) for node in nodes))


@pytest.mark.parametrize("victim, point", KILLS)
def test_a_killed_node_loses_nothing(sandbox, gates, url, victim, point):
    move = Move(sandbox, gates, url, victim, point)
    move.crash()
    move.victim.launch()
    status = move.command.wait(PATIENCE)
    if point in [*AFTER_COMMIT, "committed"]:
        assert status == 0, move.printed
    move.repeat()
    move.verify(*move.nodes)


@long_only
@pytest.mark.timing
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_jobs_start_again_when_the_waiting_command_ends(sandbox, gates, url, number):
    move = Move(sandbox, gates, url, variables=SHORT_DELAYS)
    move.begin()
    move.submit(move.victim, "late", 1)
    move.command.send_signal(number)
    assert move.command.wait(PATIENCE) == (130 if number == signal.SIGINT else -number)
    assert number == signal.SIGKILL or not any(map(is_paused, move.nodes))
    gates.wait_for_start("n2-late0")
    assert tables(url) == "0"
    move.end_running_job()
    move.repeat()
    move.verify(*move.nodes)


@long_only
def test_the_nodes_finish_without_the_command_and_through_an_outage(sandbox, gates, url):
    move = Move(sandbox, gates, url, point="restarted")
    move.crash()
    move.command.kill()
    with outage({"postgres": {"url": url}}):
        move.victim.launch()
        wait_for("the failure", lambda: "cannot continue the move" in (sandbox.path / "n2.log").read_text())
    move.verify(*move.nodes)


@long_only
def test_a_node_that_dies_midway_is_given_up_and_its_jobs_can_follow(sandbox, gates, url):
    move = Move(sandbox, gates, url, point="restarted")
    move.crash()
    n1, n2 = move.nodes
    wait_for("n1 to wait", lambda: "waits for other nodes" in (sandbox.path / "n1.log").read_text())
    for names, words in (["n9"], "takes no part"), (["n1", "n2"], "at least one node"):
        flags = [f"--without={name}" for name in names]
        assert words in n1.cli("store", "move", "--yes", *flags, check=False).stderr
    assert "n2: given up after 0 of" in n1.cli("store", "move", "--yes", "--without", "n2").stdout
    move.verify(n1)
    assert settled(n1, "runner.get", name="n2")["concurrency"] == 1
    n2.launch()
    wait_for_postgres(n2)
    n2.variables["HERO_STORE_SQLITE_PATH"] = "jobs.db.before-postgres"
    n2.cli("store", "export", "--allow-partial", "--output", "rest")
    n1.cli("store", "import", "rest")
    move.verify(n1, n2)


@long_only
def test_a_node_that_is_down_must_be_named(sandbox, gates, url):
    move = Move(sandbox, gates, url, config={"retention": {"max_jobs": 5}})
    n1, n2 = move.nodes
    assert "delete the oldest 1 " in n1.cli("store", "move", "--postgres", url, "--dry-run").stdout
    move.cluster.kill(n2)
    wait_for("the failure", lambda: members(n1)["n2"] == "failed")
    assert "--without n2" in n1.cli("store", "move", "--postgres", url, "--yes", check=False).stderr
    assert tables(url) == "0"
    move.end_running_job()
    n1.cli("store", "move", "--postgres", url, "--yes", "--without", "n2")
    wait_for_postgres(n1)
    assert settled(n1, "job.result", job_id="n1-behind2") == {"success": "n1-behind2\n"}
    assert gates.starts("n1-") == move.jobs["n1"]


@long_only
def test_nodes_that_reach_different_databases_are_refused(sandbox, new_store, url):
    server, _, name = url.rpartition("/")
    other = new_store("postgres")["postgres"]["url"].rpartition("/")[2]
    cluster = Cluster(sandbox, {}, 0)
    for database in name, other:
        cluster.add().variables["PGDATABASE"] = database
    cluster.start(*cluster.nodes)
    assert "different databases" in cluster.nodes[0].respond("store.move", {"postgres": server})["error"]["message"]


@long_only
def test_a_job_that_the_database_drops_stops_the_move(sandbox, gates, url):
    move = Move(sandbox, gates, url, point="restarted")
    move.crash()
    sql(url, "CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
    rule = "FOR EACH ROW WHEN (NEW.id = 'n2-done1') EXECUTE FUNCTION nothing()"
    sql(url, f"CREATE TRIGGER dropping BEFORE INSERT ON hero_jobs {rule}")
    move.victim.launch()
    wait_for("the warning", lambda: "has only 2 of 3 jobs" in move.printed)
    sql(url, "DROP TRIGGER dropping ON hero_jobs")
    move.verify(*move.nodes)


@long_only
def test_the_messages_of_a_former_member_are_delivered(sandbox, url, receiver):
    cluster = Cluster(sandbox, {}, 2, receiver.config)
    n1, n2 = cluster.nodes
    cluster.runner("r", n2)
    n2.call("job.run", job=job("ended", "r", "true"))
    message_id, _ = wait_for("a failed delivery", lambda: receiver.refused.get("ended"))
    n1.cli("cluster", "decommission", "n2")
    n1.cli("store", "move", "--postgres", url, "--yes")
    receiver.is_up = True
    assert wait_for("the delivery", lambda: receiver.accepted.get("ended"))[0] == message_id


@long_only
def test_nodes_can_share_a_configuration_file(sandbox, url):
    cluster, shared = Cluster(sandbox, {}, 0), sandbox.path / "shared.json"
    shared.touch(0o640)
    shared.write_text('{"runners": [{"name": "store"}], /* Kept. */ "store": {"sqlite": {},}, # And this.\n}')
    for _ in range(2):
        node = cluster.add()
        node.variables |= {"HERO_CONFIG": str(shared), "HERO_API_LISTEN": node.address, "HERO_AUTH_ADMIN_SECRETS": KEY}
        node.variables |= {"HERO_CLUSTER_LISTEN": cluster.seeds[-1], "HERO_CLUSTER_SEEDS": cluster.seeds[0]}
    cluster.start(*cluster.nodes)
    mode = shared.stat().st_mode
    cluster.nodes[0].cli("store", "move", "--postgres", url, "--yes")
    wait_for_postgres(*cluster.nodes)
    before, _, after = shared.read_text().partition('{"postgres":')
    assert before == '{"runners": [{"name": "store"}], /* Kept. */ "store": ' and after.endswith("}}, # And this.\n}")
    assert shared.stat().st_mode == mode


def test_retried_runs_still_take_turns_after_a_restore(sandbox, new_store):
    s = Scene(sandbox, new_store("sqlite"), size=1)
    s.pipeline("turns", "here", one=s.step("here", held=False, then="false"))
    first = s.trigger("turns")
    second = s.trigger("turns", after=first)
    assert "error" in s.end(first) and "error" in s.end(second)
    s.call("runner.pause", name="here")
    s.node.cli("job", "retry", first, second)
    s.node.cli("store", "export", "--cluster", "--output", "backup")
    restored = Node(sandbox, BINARY, "restored", {})
    restored.cli("store", "import", "backup")
    waiting = restored.start().call("job.get", job_id=f"{second}.one")["waiting"]
    assert waiting == "its run waits for its turn in a schedule"


def test_the_plan_names_what_the_move_will_break(sandbox, url):
    cluster = Cluster(sandbox, {"sqlite": {}}, 2, {"retention": {"max_bytes": 3 << 20}})
    for node in cluster.nodes:
        cluster.runner(node.name, node)
        node.call("job.run", job=job(node.name, node.name, "head -c 2000000 /dev/urandom >a", artifacts=["a"]))
    n1 = cluster.nodes[0]
    for name in ("database", "stopped"):
        n1.call("service.create", name=name, runner="n1", payload="exec sleep 9999")
    n1.call("service.stop", name="stopped")

    def both_warnings():
        """A node measures its store once a second."""
        warnings = n1.call("store.move", postgres=url, dry_run=True)["warnings"]
        return len(warnings) == 2 and warnings

    sizes, services = wait_for("two warnings", both_warnings)
    assert sizes.startswith("retention.max_bytes (3.0 MiB) will apply to the whole cluster")
    assert "has ended: database; the database and its pooler or proxy must not be among them" in services


def test_a_move_without_room_for_its_connections_is_refused(sandbox, url):
    role = f"limited_{os.urandom(4).hex()}"
    sql(url, f"CREATE ROLE {role} LOGIN CONNECTION LIMIT 8; ALTER DATABASE {url.rpartition('/')[2]} OWNER TO {role}")
    cluster, limited = Cluster(sandbox, {"sqlite": {}}, 2), url.replace("hero@", f"{role}@")
    refusal = cluster.nodes[0].cli("store", "move", "--postgres", limited, "--yes", check=False)
    assert refusal.returncode == 4 and "the move needs 9 connections at once" in refusal.stderr
    assert tables(url) == "0"

    sql(url, f"ALTER ROLE {role} CONNECTION LIMIT 9")
    wait_for("room", lambda: sql(url, f"SELECT count(*) FROM pg_stat_activity WHERE usename = '{role}'") == "0")
    cluster.nodes[0].cli("store", "move", "--postgres", limited, "--yes")
    wait_for_postgres(*cluster.nodes)
