"""Nodes that are called by TLS, and ask who calls."""

import asyncio
import contextlib
import os
import ssl
import unittest
from unittest import mock

from both import CLIENTS
from cluster import Cluster

from hero_supervisor import CannotConnect, Client, HTTPError, Job
from hero_supervisor._async.streams import Stream
from hero_supervisor.endpoints import Endpoint


class TLSTests(unittest.TestCase):
    def test_each_end_must_believe_the_other(self) -> None:
        cluster = Cluster(1, by_tls=True)
        self.addCleanup(cluster.stop)
        endpoint, ca = cluster.endpoints[0], cluster.options["ca_file"]
        for name, make in CLIENTS.items():
            with self.subTest(name):
                with make(endpoint, cluster.key, **cluster.options) as client:
                    client.register_runner("demo")
                    large = "a" * 3_000_000
                    self.assertEqual(client.run(Job("demo", large, executor="echo")), large)
                with mock.patch.dict(os.environ, HERO_CA_FILE=ca, HERO_TLS_CERTIFICATE="", HERO_TLS_KEY=""):
                    # Nothing was done, so that this may go on to another node; a node that believes the client runs it.
                    # The node's reason comes with the answer, or before all of a longer request is sent.
                    for payload in ("", "a" * 700_000):
                        with make(endpoint, cluster.key) as client, self.assertRaisesRegex(CannotConnect, "rejected"):
                            client.run(Job("demo", payload, executor="echo"))
                with make(endpoint, cluster.key) as client, self.assertRaisesRegex(CannotConnect, "verification failed"):
                    client.list_runners()
                with make(endpoint.replace("https:", "http:"), cluster.key) as client:
                    with self.assertRaisesRegex(HTTPError, "this port speaks HTTPS"):
                        client.list_runners()
        for options, reason in [
            ({"tls_certificate": ca}, "pass both"),
            ({"ca_file": "/none.pem"}, "cannot read certificates from /none.pem: .*No such file"),
            ({"tls_certificate": ca, "tls_key": "/none.key"}, "cannot use the certificate .* with the key /none.key"),
        ]:
            with self.subTest(reason), self.assertRaisesRegex(ValueError, reason):
                Client(endpoint, cluster.key, **options)

    def test_a_lost_connection_is_not_reused_and_fails_to_send(self) -> None:
        cluster = Cluster(1, by_tls=True)
        self.addCleanup(cluster.stop)

        async def check() -> None:
            without_certificate = ssl.create_default_context(cafile=cluster.options["ca_file"])
            stream = await Stream.open(Endpoint.parse(cluster.endpoints[0]), without_certificate, 120)
            with contextlib.closing(stream):
                with self.assertRaises(OSError):
                    await stream.receive(120)
                self.assertFalse(stream.is_reusable())
                with self.assertRaises(OSError):
                    await stream.send(memoryview(b"late"), 120)

        asyncio.run(check())
