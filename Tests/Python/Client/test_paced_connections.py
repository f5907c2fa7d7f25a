"""A worker with many jobs opens few connections at a time."""

import asyncio
import unittest
from unittest import mock

from cluster import Cluster

from hero_supervisor import CannotConnect
from hero_supervisor._async.streams import Stream
from hero_supervisor._task_worker import TaskWorker


class PacingTests(unittest.IsolatedAsyncioTestCase):
    async def test_calls_wait_for_a_turn_but_not_beyond_their_deadline(self):
        cluster = Cluster(1)
        self.addCleanup(cluster.stop)
        options = {"endpoint": cluster.endpoints, "key": cluster.key, "patience": 120}
        client = TaskWorker("any", mock.Mock(calls_per_process=40), 0, False, **options)._client
        self.addAsyncCleanup(client.close)
        gate, begun, really_open = asyncio.Event(), [], Stream.open

        async def open_slowly(endpoint, tls, timeout):
            begun.append(endpoint)
            self.assertTrue(gate.is_set() or len(begun) <= 4)
            await gate.wait()
            return await really_open(endpoint, tls, timeout)

        with mock.patch.object(Stream, "open", open_slowly):
            calls = [asyncio.ensure_future(client.call("key.current")) for _ in range(40)]
            await asyncio.sleep(0)
            with self.assertRaises(CannotConnect):
                await client.call("key.current", timeout=0.01)
            gate.set()
            for call in calls[:10]:
                call.cancel()
            self.assertTrue(all("admin" in key["scopes"] for key in await asyncio.gather(*calls[10:])))
