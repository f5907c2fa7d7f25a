"""Uploads and downloads that run concurrently."""

import asyncio
import base64
import contextlib
import hashlib
import pathlib
import tempfile
import threading
import time
import types
import unittest
from unittest import mock

from both import CLIENTS
from fake import FakeNode

from hero_supervisor import AsyncClient, Client, FileError, Job, NotFound
from hero_supervisor._workspace import Workspace


class FileNode(FakeNode):
    """Names each file set after its content."""

    def __init__(self):
        limits = {"features": ["files"], "file_metadata": True, "max_files": 100, "max_file_bytes": 1000}
        methods = {"node.features": lambda params: limits, "jobs.submit": lambda params: params["jobs"]}
        super().__init__({**methods, "files.commit": self.commit, "files.put": self.put})
        self._server.socket.listen(64)
        self.chunks, self.received = {}, []
        self.before_put = lambda data: None

    def commit(self, params):
        names = [name for entry in params["files"] for name in entry["chunks"]]
        missing = [name for name in names if name not in self.chunks]
        return {"id": None if missing else "+".join(self.chunks[name] for name in names), "missing": missing}

    def put(self, params):
        chunks = [base64.b64decode(chunk) for chunk in params["chunks"]]
        self.before_put(chunks)
        self.received += chunks
        self.chunks.update({hashlib.sha256(chunk).hexdigest(): chunk.decode() for chunk in chunks})


def jobs(numbers):
    return [Job("runner", "", "sh", stdin=b"%d" % number) for number in numbers]


class UploadTests(unittest.TestCase):
    def tearDown(self):
        self.assertNotIn("hero-transfer", [thread.name for thread in threading.enumerate()])

    def test_distinct_inputs_go_sixteen_at_a_time(self):
        for name, make in CLIENTS.items():
            with self.subTest(name), FileNode() as node, make(node.endpoint, "") as client:
                together = threading.Barrier(16, timeout=30)
                node.before_put = lambda data, together=together: together.wait()
                numbers = [*range(32), 3, 1]
                sent = client.submit_many(jobs(numbers))
                self.assertEqual([job["stdin"] for job in sent], [str(number) for number in numbers])
                self.assertEqual(node.count("files.commit"), 64)

    def test_a_file_that_jobs_have_in_common_is_sent_once(self):
        with tempfile.TemporaryDirectory() as directory:
            paths = [pathlib.Path(directory, name) for name in ["model", *"abcdefgh"]]
            for path in paths:
                path.write_text(path.name)
            for name, make in CLIENTS.items():
                with self.subTest(name), FileNode() as node, make(node.endpoint, "") as client:
                    node.before_put = lambda data: time.sleep(0.2 if b"model" in data else 0)
                    sent = client.submit_many(Job("runner", "", "sh", inputs=[paths[0], path]) for path in paths[1:])
                    self.assertEqual([job["inputs"] for job in sent], [f"model+{letter}" for letter in "abcdefgh"])
                    self.assertEqual(node.received.count(b"model"), 1)

    def test_the_first_error_ends_the_submission(self):
        def refuse(data):
            raise NotFound(-32002, "no such runner")

        for name, make in CLIENTS.items():
            with self.subTest(name), FileNode() as node, make(node.endpoint, "") as client:
                node.before_put = refuse
                self.assertRaisesRegex(NotFound, "no such runner", client.submit_many, jobs(range(100)))
                self.assertLessEqual(node.count("files.commit"), 16)
                node.before_put = lambda data: None
                absent = Job("runner", "", "sh", stdin="/no/such/file")
                self.assertRaisesRegex(FileError, "/no/such/file", client.submit_many, [*jobs(range(20)), absent])
                self.assertEqual(node.count("jobs.submit"), 0)

    def test_uploads_need_no_thread(self):
        with FileNode() as node, Client(node.endpoint, "", patience=60) as client:
            client.call("node.features")  # The node starts the connection's thread.
            with mock.patch.object(threading.Thread, "start", side_effect=RuntimeError):
                self.assertEqual([job["stdin"] for job in client.submit_many(jobs([1, 2]))], ["1", "2"])

    def test_cancelling_leaves_no_task(self):
        async def cancel(node):
            started, released = threading.Event(), threading.Event()
            node.before_put = lambda data: started.set() or released.wait(60)
            async with AsyncClient(node.endpoint, "", patience=60) as client:
                submission = asyncio.ensure_future(client.submit_many(jobs(range(40))))
                await asyncio.to_thread(started.wait, 60)
                while submission.cancel():
                    await asyncio.wait([submission], timeout=0.5)
                released.set()
            self.assertTrue(submission.cancelled())
            self.assertEqual(node.count("jobs.submit"), 0)
            return [task for task in asyncio.all_tasks() if "work" in task.get_coro().__qualname__]

        with FileNode() as node:
            self.assertEqual(asyncio.run(cancel(node)), [])


class DownloadTests(unittest.IsolatedAsyncioTestCase):
    async def test_sources_arrive_thirty_two_at_a_time_after_the_jobs_own_files(self):
        names = ["stdin", "inputs", *(f"{number}/stdout" for number in range(40))]
        files = {name: [{"path": name, "size": len(name), "chunks": ["0"]}] for name in names}
        warnings, ended, running, counts, full = [], [], set(), [], asyncio.Event()

        async def call(method, params):
            if method == "work.inputs":
                return [{"source": name, "files": files[name], "warning": name} for name in names]
            name = params["source"]
            running.add(name)
            counts.append(len(running))
            if len(running) == 32:
                asyncio.get_running_loop().call_later(0.1, full.set)
            if "/" in name:
                self.assertEqual(ended[:2], ["stdin", "inputs"])
                with contextlib.suppress(asyncio.TimeoutError):
                    await asyncio.wait_for(full.wait(), 30)
                full.set()
            running.remove(name)
            ended.append(name)
            return [base64.b64encode(name.encode())]

        job = types.SimpleNamespace(stdin="set", write=lambda text, stream: warnings.append(text.split()[-1]))
        workspace = Workspace(job)
        self.addAsyncCleanup(workspace.remove)
        with mock.patch("dataclasses.replace", lambda job, **paths: paths):
            paths = await workspace.fill(call)
        self.assertEqual((max(counts), warnings), (32, names))
        self.assertEqual([(paths["workspace"] / name).read_text() for name in names[1:]], names[1:])
        self.assertEqual(paths["stdin"].read_text(), "stdin")
