"""The conformance suite on the runner's owner."""

import signal

from cluster import eventually
from conformance import Cases
from worker_case import WorkerCase


class NodeTests(Cases, WorkerCase):
    def test_shutdown_and_crash_interrupt_the_job(self):
        for number in signal.SIGTERM, signal.SIGKILL:
            with self.subTest(number):
                self.setUp()
                job = self.held()
                self.node.stop(number)
                eventually(lambda: not self.is_executing(), "the job is killed")
                self.let_go()
                self.node.start()
                self.assert_outcome(job, "completed", 2, success="done")
