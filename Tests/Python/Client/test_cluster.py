"""All methods, by both clients, against a cluster of three nodes."""

import datetime
import functools
import unittest
from typing import Any, Callable

from both import CLIENTS
from cluster import Cluster, eventually

from hero_supervisor import Conflict, InvalidParams, Job, JobFailed, NotFinished, NotFound, RequestTooBig, Unauthorized

cluster: Cluster


def setUpModule() -> None:
    global cluster
    cluster = Cluster()


def tearDownModule() -> None:
    cluster.stop()


def by_each_client(test: Callable[[Any, Any, str], None]) -> Callable[[Any], None]:
    """Runs a test by both clients, each with a runner of its own at the second node, while the first one is asked."""

    @functools.wraps(test)
    def run(self: unittest.TestCase) -> None:
        for name, make in CLIENTS.items():
            runner = f"{name}-{test.__name__}"
            with self.subTest(name), make(cluster.endpoints, cluster.key) as client:
                with make(cluster.nodes[1].endpoint, cluster.key) as second:
                    second.register_runner(runner)
                test(self, client, runner)

    return run


class ClusterTests(unittest.TestCase):
    @by_each_client
    def test_runs_jobs_and_tells_of_them(self, client: Any, runner: str) -> None:
        before = client.list_events().cursor
        job = Job(runner, 'echo "$WHO"; echo oops >&2', env_vars={"WHO": "wörld"}, timeout=300.5, context_id="docs")
        self.assertEqual(client.run(job), "wörld\n")
        self.assertEqual(client.run(job), "wörld\n")
        self.assertEqual(client.result(job.id), "wörld\n")
        self.assertEqual(client.submit(job), job.id)

        self.assertTrue(client.status(job.id).has_ended)
        details = client.get(job.id)
        self.assertEqual((details.node, details.attempt, details.timeout), ("n2", 1, 300.5))
        self.assertEqual([attempt.outcome for attempt in details.attempts], ["completed"])
        self.assertLess(details.started_at, details.completed_at)
        kinds = ["job.created", "job.queued", "job.started", "job.completed"]
        self.assertEqual([event.event for event in client.history(job.id)], kinds)
        page = client.list_events(after=before, job=job.id)
        self.assertEqual([event.event for event in page.events], kinds)
        self.assertEqual([event.cursor for event in page.events], [None, None, None, page.cursor])
        self.assertEqual(b"".join(client.logs(job.id)), "wörld\n".encode())
        self.assertEqual(client.read_logs(job.id, stream="stderr", offset=1).data, b"ops\n")
        self.assertIn(
            job, [Job(**{**vars(found), "created_at": None, "updated_at": None}) for found in client.list_jobs()]
        )

    @by_each_client
    def test_a_job_that_fails_raises(self, client: Any, runner: str) -> None:
        with self.assertRaises(JobFailed) as failure:
            client.run(job := Job(runner, "echo no >&2; exit 3"))
        self.assertRegex(failure.exception.reason, "exit status 3: no")
        # One that is queued again before its runner is done with it stays queued (`Backlog.insert`).
        eventually(lambda: client.runner_status(runner).running == 0, "the runner is done with it")
        client.retry(job.id)
        eventually(lambda: client.status(job.id).has_ended, "it has ended again")
        details = client.get(job.id)
        self.assertEqual((details.attempt, details.cause, details.attempts[0].cause), (2, "exit", "exit"))
        client.delete(job.id)
        with self.assertRaises(NotFound):
            client.status(job.id)

    @by_each_client
    def test_a_job_can_be_created_started_and_stopped(self, client: Any, runner: str) -> None:
        client.create(job := Job(runner, "sleep 600"))
        self.assertEqual(client.status(job.id).status, "created")
        self.assertEqual(client.submit(job), job.id)
        with self.assertRaises(NotFinished) as wait:
            client.result(job.id, wait_seconds=0)
        self.assertIn(wait.exception.data["status"], ["queued", "running"])
        client.stop(job.id)
        with self.assertRaisesRegex(JobFailed, "stopped"):
            client.result(job.id)

    @by_each_client
    def test_output_comes_as_it_is_written(self, client: Any, runner: str) -> None:
        # The job goes on when its first line was read, so that both cannot come at once.
        gate = cluster.directory / runner
        payload = f'printf "a\\377\\n"; until [ -e "{gate}" ]; do sleep 0.05; done; echo b'
        pieces = client.logs(client.submit(Job(runner, payload)), follow=True)
        first = next(pieces)
        while len(first) < 3:
            first += next(pieces)
        self.assertEqual(first, b"a\xff\n")
        gate.touch()
        self.assertEqual(b"".join(pieces), b"b\n")

    @by_each_client
    def test_reads_many_jobs_page_by_page(self, client: Any, runner: str) -> None:
        start = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(days=1)
        ids = [client.create(Job(runner, str(number), executor="echo")) for number in range(5)]
        page = client.query(runner=runner, limit=2, view="full", created_from=start)
        self.assertEqual([job.payload for job in page.jobs], ["4", "3"])
        self.assertEqual(client.query(runner=runner, cursor=page.next).jobs[0].id, ids[2])
        self.assertEqual([job.id for job in client.jobs(runner=runner, fields=["status"])], ids[::-1])
        self.assertEqual(list(client.jobs(runner=runner, created_before=start)), [])

    @by_each_client
    def test_errors_have_a_class_a_code_a_message_and_data(self, client: Any, runner: str) -> None:
        with self.assertRaises(InvalidParams) as invalid:
            client.run(Job(runner, timeout=-1))
        self.assertEqual((invalid.exception.code, invalid.exception.data["field"]), (-32602, "params.job.timeout"))
        with self.assertRaises(NotFound) as unknown:
            client.call("job.status", ["nope"])
        self.assertEqual((unknown.exception.message, unknown.exception.data["job"]), ('No job "nope"', "nope"))
        self.assertEqual(unknown.exception.cause, "not_found")
        client.create(job := Job(runner, "a"))
        with self.assertRaises(Conflict):
            client.create(Job(runner, "b", id=job.id))
        with self.assertRaises(RequestTooBig):
            client.run(Job(runner, "#" * 11_000_000))
        with self.assertRaises(UnicodeEncodeError):
            client.run(Job(runner, "\ud800"))

    @by_each_client
    def test_manages_runners(self, client: Any, runner: str) -> None:
        self.assertIn(runner, client.list_runners())
        client.stop_runner(runner, force=True)
        self.assertEqual(client.runner_status(runner).state, "stopped")
        client.start_runner(runner)
        self.assertEqual(client.runner_states()[runner], "running")
        client.move_runner(runner, "n3")
        self.assertEqual({status.name: status.node for status in client.runner_statuses()}[runner], "n3")
        self.assertEqual(client.stop_all_runners()[runner], "success")
        self.assertEqual(client.start_all_runners()[runner], "success")
        client.remove_runner(runner)
        self.assertNotIn(runner, client.list_runners())

    @by_each_client
    def test_manages_the_cluster(self, client: Any, runner: str) -> None:
        # A node that has stalled is suspect for a while.
        alive = dict.fromkeys(["n1", "n2", "n3"], "alive")
        eventually(lambda: {member.name: member.state for member in client.members()} == alive, "all are alive")
        client.drain_node("n3")
        eventually(lambda: [member.draining for member in client.members()] == [False, False, True], "n3 drains")
        client.drain_node("n3", undo=True)
        eventually(lambda: not any(member.draining for member in client.members()), "n3 takes runners again")
        with self.assertRaises(NotFound):
            client.forget_node("n9")
        self.assertEqual(client.confirm_clock(), 0)
        self.assertEqual(client.discover()["openrpc"], "1.3.2")

    @by_each_client
    def test_manages_keys(self, client: Any, runner: str) -> None:
        tomorrow = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=1)
        key = client.create_key(runner, ["user"], runners=[runner], expires_at=tomorrow)
        self.assertNotIn(str(key.key), repr(key))
        with type(client)(cluster.endpoints, key.key, patience=60) as limited:
            self.assertEqual(limited.current_key().runners, (runner,))
            self.assertEqual(limited.run(Job(runner, "a", executor="echo")), "a")
            self.assertEqual({key.name: key.state for key in client.list_keys()}[runner], "valid")
            client.revoke_key(runner)
            with self.assertRaises(Unauthorized):
                limited.list_runners()

    def test_a_node_of_this_machine_is_called_by_its_socket(self) -> None:
        directory = cluster.nodes[0].directory
        # A path that is too long for connect(2).
        long = directory.with_name("n" * 200)
        long.symlink_to(directory)
        for name, make in CLIENTS.items():
            for path in (directory, long):
                with self.subTest(name, path=path), make(f"unix:{path}/api.sock", cluster.key) as client:
                    self.assertEqual(client.cluster_status().node, "n1")
