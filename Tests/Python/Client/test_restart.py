"""`restart_node`, with a real node and with the failures that follow its check."""

import signal
import threading
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest import mock

from both import CLIENTS
from cluster import Cluster, eventually
from fake import FakeNode, Lost
from relay import Relay

from hero_supervisor import CannotConnect, ConnectionLost, HeroError, Job, TimedOut, Unauthorized

PENDING = {"id": 7, "state": "pending", "version": "0.4.0"}


class RestartTests(unittest.TestCase):
    def test_a_job_continues_through_the_restart_of_the_called_node(self) -> None:
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        for name, make in CLIENTS.items():
            with self.subTest(name), make(cluster.endpoints, cluster.key) as client, TemporaryDirectory() as home:
                client.register_runner(name)
                script = f"cd {home}; echo once >>starts; until [ -e gate ]; do sleep 0.1; done; cat starts"
                job = client.submit(Job(name, script))
                eventually(Path(home, "starts").exists, "the job starts")
                report = client.restart_node("n1")
                self.assertEqual((report["state"], report["jobs"], report["copies"]), ("done", 1, 0))
                Path(home, "gate").touch()
                self.assertEqual(client.result(job), "once\n")

    def test_the_only_endpoint_gets_a_repeatable_call_again(self) -> None:
        for name, make in CLIENTS.items():
            methods = {"list_runners": mock.Mock(side_effect=[Lost, ["demo"], Lost, Lost, Lost])}
            with self.subTest(name), FakeNode(methods) as node, make(node.endpoint, "", patience=0) as client:
                self.assertEqual(client.list_runners(), ["demo"])
                self.assertRaises(ConnectionLost, client.list_runners)

    def test_a_call_outlasts_a_gap_in_which_the_tls_handshake_waits(self) -> None:
        cluster = Cluster(1, by_tls=True)
        self.addCleanup(cluster.stop)
        process = cluster.nodes[0].process
        for name, make in CLIENTS.items():
            with self.subTest(name), make(cluster.endpoints, cluster.key, **cluster.options, patience=3) as client:
                process.send_signal(signal.SIGSTOP)
                threading.Timer(4, process.send_signal, [signal.SIGCONT]).start()
                self.assertEqual(client.list_runners(), [])

    def test_a_call_outlasts_a_balancer_that_drops_the_tls_handshake(self) -> None:
        cluster = Cluster(1, by_tls=True)
        self.addCleanup(cluster.stop)
        origin, _, port = cluster.endpoints[0].rstrip("/").rpartition(":")
        relay = Relay(int(port))
        self.addCleanup(relay.close)
        endpoint = f"{origin}:{relay.server_address[1]}"
        for name, make in CLIENTS.items():
            with self.subTest(name), make(endpoint, cluster.key, **cluster.options) as client:
                relay.refusals = 5
                self.assertRaises(CannotConnect, client.list_runners)
                self.assertEqual(relay.refusals, 2)
                self.assertEqual(client.list_runners(), [])
            with self.subTest(name, repeatable=False), make(endpoint, cluster.key, **cluster.options) as client:
                relay.refusals = 2
                client.create_key(name, ["read"])
                self.assertEqual(relay.refusals, 0)
                self.assertIn(name, [key.name for key in client.list_keys()])

    def test_a_failure_after_the_check_is_raised(self) -> None:
        endings = {
            "went down": {},
            "another client": {"restart": {**PENDING, "id": 8, "state": "done"}},
            "former program: no such file": {"restart": {**PENDING, "state": "failed", "error": "no such file"}},
            "but it is alone": {"restart": {**PENDING, "state": "done", "error": "it is alone"}},
            "unknown key": Unauthorized(-32001, "unknown key"),
        }
        for name, make in CLIENTS.items():
            for message, ending in endings.items():
                status = mock.Mock(side_effect=[{"restart": PENDING}, Lost, Lost, ending])
                with self.subTest(name), FakeNode({"node.restart": lambda _: PENDING, "node.status": status}) as node:
                    with make(node.endpoint, "") as client, self.assertRaisesRegex(HeroError, message):
                        client.restart_node("n1")

    def test_the_wait_is_limited_and_a_lost_call_is_not_repeated(self) -> None:
        for name, make in CLIENTS.items():
            restart = mock.Mock(side_effect=[Lost, PENDING])
            methods = {"node.restart": restart, "node.status": lambda _: {"restart": PENDING}}
            with self.subTest(name), FakeNode(methods) as node, make(node.endpoint, "") as client:
                self.assertRaises(ConnectionLost, client.restart_node, "n1")
                self.assertEqual(node.count("node.restart"), 1)
                self.assertRaises(TimedOut, client.restart_node, "n1", wait_seconds=0.2)
