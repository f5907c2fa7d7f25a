"""Workers that decide about a retry or decline a job, at the runner's owner and through its peer."""

import unittest

from cluster import Cluster, eventually

from hero_supervisor import Client, InvalidParams, Job


class AdviceTests(unittest.TestCase):
    def test_at_every_node(self):
        cluster = Cluster(2)
        self.addCleanup(cluster.stop)
        with Client(cluster.endpoints, cluster.key, patience=60) as client:
            client.register_runner("r")
            client.update_runner("r", workers="remote", lease_seconds=600)
        for endpoint in cluster.endpoints:
            with Client(endpoint, cluster.key, patience=60) as client:
                self.check(client)

    def check(self, client):
        def fetch(worker, attempt):
            (item,) = client.call("work.fetch", {"runner": "r", "worker": worker, "wait_seconds": 30})
            self.assertEqual((item["job"]["id"], item["attempt"]), (job.id, attempt))
            return item["lease"]

        def fail(lease, **advice):
            client.call("work.finish", {"lease": lease, "error": "no", **advice})

        job = Job("r", "", executor="task", max_attempts=9, retry_on=[7], backoff={"seconds": 0})
        eventually(lambda: client.submit(job) or True, "the node knows the runner")
        lease = fetch("old", 1)
        for wrong in {"retry": 1}, {"retry_after_seconds": -1}, {"retry": True, "decline_seconds": 1}:
            self.assertRaises(InvalidParams, fail, lease, **wrong)
        self.assertEqual(client.call("work.fetch", {"runner": "r", "worker": "new"}), [])
        fail(lease, decline_seconds=600)
        self.assertEqual(client.call("work.fetch", {"runner": "r", "worker": "old"}), [])
        fail(fetch("new", 1), retry=True)
        fail(fetch("new", 2), retry_after_seconds=0.01)
        fail(fetch("new", 3), retry=False, exit_status=7)
        self.assertEqual(client.status(job.id).status, "failed")
