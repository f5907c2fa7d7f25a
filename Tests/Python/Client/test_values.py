"""Values keep their meaning between Python, other processes and the node."""

import pickle
import threading
import unittest

from worker_case import WorkerCase

from hero_supervisor import errors


class PickleTests(unittest.TestCase):
    def test_every_error_survives(self):
        samples = [kind(code, "message", {"a": 1}) for code, kind in {**errors.CODES, 1: errors.RPCError}.items()]
        samples += [errors.HTTPError("node", 502, "down"), errors.JobFailed(ValueError(threading.Lock()), 3, "id")]
        samples += [errors.PartialResult(-32008, "cut", {"output": "a"}), errors.PartialAnswer("gap", [1], ("n2",))]
        kinds = {kind for kind in vars(errors).values() if isinstance(kind, type) and issubclass(kind, Exception)}
        samples += [kind("message") for kind in kinds - set(map(type, samples))]
        for error in samples:
            with self.subTest(type(error)):
                copy = pickle.loads(pickle.dumps(error))
                self.assertEqual((type(copy), str(copy), vars(copy)), (type(error), str(error), vars(error)))


class ValueTests(WorkerCase):
    def test_a_long_backoff_is_not_capped(self):
        backoff = {"kind": "constant", "seconds": 3600}
        job = self.client.call("job.get", [self.enqueue("", "echo", backoff=backoff)])
        self.assertEqual(job["backoff"]["max_seconds"], 3600)
        self.assertEqual(self.client.update_runner(self.runner, backoff=backoff)["backoff"], job["backoff"])

    def test_a_page_names_its_view(self):
        self.enqueue("payload", "echo")
        page = self.client.query(runner=self.runner)
        self.assertEqual((page.view, page.jobs[0].payload), ("full", "payload"))
        self.assertEqual([job.payload for job in self.client.jobs(runner=self.runner)], [None])

    def test_a_string_is_one_name(self):
        key = self.client.create_key("single", "user", runners="reports")
        self.assertEqual((key.scopes, key.runners), (("user",), ("reports",)))
