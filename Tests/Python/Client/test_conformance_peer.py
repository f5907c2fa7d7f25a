"""The conformance suite on a peer of the runner's owner."""

import os
from unittest import mock

from cluster import eventually
from conformance import Cases
from worker_case import WorkerCase


class PeerTests(Cases, WorkerCase):
    nodes = 2

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.node.stop()
        with mock.patch.dict(os.environ, HERO_JOBS_SLOTS="0"):
            cls.node.start()
        eventually(lambda: cls.client.cluster_status().ready, "the owner is ready")
        assert cls.client.cluster_slots()[0]["total"] == 0

    def setUp(self):
        super().setUp()
        self.client.update_runner(self.runner, workers="cluster")
