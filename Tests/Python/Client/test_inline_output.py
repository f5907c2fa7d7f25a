"""Short output that goes with a job's report."""

import base64
import logging
import threading
import unittest

from cluster import eventually
from fake import LeasingNode

from hero_supervisor import InvalidParams, JobFailed, RequestTooBig, Unavailable, Worker
from hero_supervisor._output import Output


class InliningNode(LeasingNode):
    def __init__(self, **fields):
        super().__init__()
        self.fields = {"max_inline_output_bytes": 20, **fields}

    def fetch(self, params):
        return [{**item, **self.fields} for item in super().fetch(params)]


def greet(job):
    job.write("hello hunter2\n")
    return "done"


class InlineOutputTests(unittest.TestCase):
    def setUp(self):
        logging.disable(logging.CRITICAL)
        self.addCleanup(logging.disable, logging.NOTSET)

    def run_job(self, node, function):
        """Returns the accepted report, and the uploaded chunks of stdout."""
        worker = Worker("reports", endpoint=node.endpoint, key="key", patience=60)
        worker.executor("job")(function)
        thread = threading.Thread(target=worker.run, daemon=True)
        with node:
            node.add("job-1")
            thread.start()
            try:
                eventually(lambda: node.ends, "the job is reported")
            finally:
                worker.stop()
                thread.join(60)
        return node.ends["job-1"], list(node.outputs.get("job-1", {}).values())

    def test_a_short_job_needs_one_call_and_hides_its_secrets(self):
        def function(job):
            job.write(b"\xff hun", stream="stderr")
            return greet(job)

        # A stalled machine may start the regular upload first.
        for _ in range(5):
            node = InliningNode(secrets={"P": "hunter2"})
            node.failures["finish"] = [Unavailable(-32009, "try again")]
            report, uploads = self.run_job(node, function)
            if not uploads:
                break
        self.assertEqual((uploads, report["output"].pop("encoding")), ([], "base64"))
        streams = {name: base64.b64decode(text) for name, text in report["output"].items()}
        self.assertEqual(streams, {"stdout": b"hello ***\n", "stderr": b"\xff hun"})
        self.assertEqual(report["masked"], {"stdout": 1, "stderr": 0, "result": 0})

    def test_other_output_is_uploaded(self):
        def fail(job):
            greet(job)
            raise JobFailed("no")

        for reason, function, limit in [("too long", greet, 13), ("failed", fail, 9999)]:
            with self.subTest(reason):
                report, uploads = self.run_job(InliningNode(max_inline_output_bytes=limit), function)
                self.assertEqual((report.get("output"), uploads[0]), (None, "hello hunter2\n"))

    def test_a_refused_report_loses_neither_output_nor_counts(self):
        for error in InvalidParams(-32602, "output: expected at most 9 bytes"), RequestTooBig(-32007, "too big"):
            with self.subTest(error.message):
                node = InliningNode(secrets={"P": "hunter2"})

                def finish(params, node=node, error=error):
                    if "output" in params:
                        raise error
                    node.finish(params)

                node.methods["work.finish"] = finish
                report, uploads = self.run_job(node, greet)
                self.assertEqual((report["success"], report["masked"]["stdout"]), ("done", 1))
                self.assertEqual(uploads, ["hello ***\n"])

    def test_a_refused_result_keeps_its_output(self):
        node = InliningNode()

        def finish(params):
            if "success" in params or "output" in params:
                raise InvalidParams(-32602, "refused")
            node.finish(params)

        node.methods["work.finish"] = finish
        report, uploads = self.run_job(node, greet)
        self.assertIn("its result was refused", report["error"])
        self.assertEqual(uploads, ["hello hunter2\n"])

    def test_only_complete_output_goes_with_a_report(self):
        def written(data, limit=100):
            output = Output(limit)
            output.write("stdout", data)
            return output

        self.assertIsNotNone(written(b"abc").inline(3))
        self.assertIsNone(written(b"").inline(3))
        self.assertIsNone(written(b"abc", limit=2).inline(3))
        self.assertIsNone(written(b"a" * 4096, limit=4096).inline(4096))
        output = written(b"a")
        output.next_chunk()
        self.assertIsNone(output.inline(3))
        output.accepted()
        output.write("stdout", b"b")
        self.assertIsNone(output.inline(3))
