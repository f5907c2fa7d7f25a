"""The conformance suite on `hero-supervisor worker`."""

import json

from cluster import BINARY
from conformance import CAP, RemoteCases
from worker_case import WorkerCase


class CommandWorkerTests(RemoteCases, WorkerCase):
    cap = CAP

    def worker_command(self, endpoint):
        config = self.directory / "worker.json"
        config.write_text(json.dumps({"jobs": {"max_output_bytes": self.cap}}))
        # The worker has the admin's key, and its jobs signal through files of the test.
        return [BINARY, "worker", "--no-confine", "--runner", self.runner, "--endpoint", endpoint, "--config", config]

    def test_the_node_counts_what_exceeds_its_own_cap(self):
        self.cap = 10 * CAP
        self.setUp()
        job = self.submit(f"out(b'x' * {3 * CAP}); sys.exit(1)")
        self.assertIs(self.assert_outcome(job, "failed").truncated, True)
        with self.assertLogs("hero_supervisor", "WARNING"):
            self.assertEqual(len(self.output(job)) + self.client.read_logs(job).dropped, 3 * CAP)
