"""The conformance suite on a Python `Worker`."""

from conformance import AS_FUNCTION, CAP, RemoteCases
from worker_case import WorkerCase


class PythonWorkerTests(RemoteCases, WorkerCase):
    verbs = AS_FUNCTION
    exit_error = "SystemExit: 3"
    exception_error = "^KeyError: 'x'$"

    def test_result_over_the_cap(self):
        job = self.submit(f"result('x' * {CAP + 5})")
        self.assertEqual(len(self.client.result(job)), CAP + 5)
        self.assertIs(self.client.get(job).truncated, False)
        job = self.submit("result('x' * 11_000_000)")
        self.assertIn("its result was refused", self.assert_outcome(job, "failed").result["error"])

    def test_cpu_time_and_peak_memory(self):
        (attempt,) = self.assert_outcome(self.submit("pass"), "completed").attempts
        self.assertEqual((attempt.cpu_seconds, attempt.peak_memory_bytes), (None, None))
