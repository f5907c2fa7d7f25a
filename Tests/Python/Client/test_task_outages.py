"""A task's own calls wait through an outage."""

from cluster import Cluster, eventually, free_port
from database import Database
from outage_app import app, call_everything, wait_in_a_thread
from relay import Relay
from task_case import TaskCase

from hero_supervisor import Client, Job


class OutageTests(TaskCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.connect(app)
        cls.start_worker("outage_app", "outage", "-c", "2")

    def test_every_call_outlasts_a_stopped_database_and_a_cut_connection(self):
        database = Database(self.addCleanup)
        url = f"postgresql://hero@127.0.0.1:{database.port}/hero"
        remote = Cluster(1, store={"postgres": {"url": url, "lease_seconds": 600}})
        self.addCleanup(remote.stop)
        client = Client(remote.endpoints, remote.key, patience=60)
        self.addCleanup(client.close)
        for runner in "local", "remote":
            client.register_runner(runner)
        client.update_runner("remote", workers="remote")
        client.run(Job("local", "1", "echo", id="done"))
        relay = Relay(int(remote.endpoints[0].rpartition(":")[2]))
        self.addCleanup(relay.close)

        database.stop()
        relay.is_cut = True
        endpoints = {"direct": remote.endpoints[0], "cut": relay.endpoint}
        calls = {name: call_everything.submit(endpoint, remote.key, name) for name, endpoint in endpoints.items()}
        eventually(lambda: all("gave up" in call.logs() for call in calls.values()), "a set patience runs out", 180)
        database.start()
        relay.is_cut = False
        for name, call in calls.items():
            self.assertEqual(call.result(180), {})
            self.assertEqual(client.status(f"{name}-child").status, "queued")

    def test_the_wait_ends_with_the_task(self):
        call = wait_in_a_thread.submit(f"127.0.0.1:{free_port(self)}")
        eventually(lambda: "retrying until the task ends" in call.logs("stderr"), "the call is repeated")
        call.stop()
        eventually(lambda: call.logs() == "ended\n", "the thread gives up")
