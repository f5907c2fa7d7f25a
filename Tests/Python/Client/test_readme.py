"""The examples of README.md do what it says."""

import os
import pathlib
import re
import signal
import subprocess
import sys
import unittest

from cluster import Cluster, eventually
from fake import LeasingNode

PACKAGE = pathlib.Path(__file__).resolve().parents[3] / "clients/python"
EXAMPLES = re.findall(r"```python\n(.*?)```", (PACKAGE / "README.md").read_text(encoding="utf-8"), re.S)


class ReadmeTests(unittest.TestCase):
    def test_examples_print_what_their_comments_say(self) -> None:
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        # As on the machine of a node: by its socket, with the key in its data directory.
        directory = cluster.nodes[0].directory
        (directory / "admin.secret").write_text(cluster.key)
        environment = {**os.environ, "HERO_DATA_DIR": str(directory)}
        examples = [example for example in EXAMPLES if "Client()" in example]
        self.assertEqual(len(examples), 6)
        for example in examples:
            with self.subTest(example):
                command = [sys.executable, "-c", example]
                output = subprocess.run(
                    command, cwd=PACKAGE, env=environment, stdout=subprocess.PIPE, timeout=60, check=True
                )
                lines = output.stdout.decode().splitlines()
                for expected in re.findall(r"# → (.*)", example):
                    self.assertIn(expected, lines)

    def test_the_worker_works(self) -> None:
        (example,) = (example for example in EXAMPLES if "Worker(" in example)
        with LeasingNode() as node:
            program = example.replace("http://127.0.0.1:8082", node.endpoint)
            self.assertNotEqual(program, example)
            worker = subprocess.Popen([sys.executable, "-c", program], cwd=PACKAGE)
            self.addCleanup(worker.wait, 60)
            self.addCleanup(worker.kill)
            node.add("greet-1")
            eventually(lambda: node.ends, "the job has ended")
            self.assertEqual(node.ends, {"greet-1": {"success": "hello greet-1"}})
            worker.send_signal(signal.SIGTERM)
            self.assertEqual(worker.wait(60), 0)
