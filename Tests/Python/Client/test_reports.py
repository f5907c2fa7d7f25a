"""Batched reports, against a real node and against slow commits."""

import asyncio
import unittest
from unittest import mock

import pytest
from cluster import Cluster

from hero_supervisor import AsyncClient, Job
from hero_supervisor._reports import Reports


class ReportTests(unittest.IsolatedAsyncioTestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, api={"max_batch": 2})
        cls.addClassCleanup(cls.cluster.stop)

    async def asyncSetUp(self):
        self.client = AsyncClient(self.cluster.endpoints, self.cluster.key, patience=60)
        self.addAsyncCleanup(self.client.close)
        runner = self._testMethodName
        await self.client.register_runner(runner)
        await self.client.update_runner(runner, workers="remote", concurrency=10)
        self.jobs = [Job(runner, str(number), "task") for number in range(6)]
        await self.client.submit_many(self.jobs)
        self.request = {"runner": runner, "worker": "w", "executors": ["task"]}
        fetch = {**self.request, "max": 1, "wait_seconds": 30}
        self.leases = [(await self.client.call("work.fetch", fetch))[0]["lease"] for _ in range(3)]

    async def report(self, count, expected):
        reports = Reports(self.client, lambda seconds: expected)
        calls = [{"lease": lease, "success": lease, "next": self.request} for lease in self.leases[:count]]
        receipts = await asyncio.gather(*(reports.finish(call, "", 0) for call in calls))
        return [(is_recorded, [item["job"]["payload"] for item in leased]) for is_recorded, leased in receipts]

    async def test_each_report_leases_one_job_in_order(self):
        self.assertEqual(await self.report(2, expected=2), [(True, ["3"]), (True, ["4"])])
        self.assertEqual([await self.client.result(job.id) for job in self.jobs[:2]], self.leases[:2])
        self.assertEqual((await self.client.status(self.jobs[5].id)).status, "queued")

    async def test_a_long_task_holds_nothing_back(self):
        self.assertEqual(await self.report(2, expected=3), [(True, ["3"]), (True, ["4"])])

    async def test_long_tasks_that_end_together_share_a_batch(self):
        reports = Reports(self.client, lambda seconds: 3 if seconds > 60 else 0)
        calls = [{"lease": lease, "success": "", "next": self.request} for lease in self.leases[:2]]
        receipts = await asyncio.gather(*(reports.finish(call, "", 60) for call in calls))
        self.assertEqual([is_recorded for is_recorded, _ in receipts], [True, True])

    async def test_an_ended_lease_affects_only_its_report(self):
        await self.client.call("work.finish", {"lease": self.leases[0], "error": "ended"})
        self.assertEqual(await self.report(2, expected=2), [(False, []), (True, ["3"])])

    async def test_output_counts_towards_the_size_of_a_batch(self):
        reports = Reports(mock.Mock(), lambda seconds: 2)
        call = {"lease": self.leases[0], "success": "", "next": self.request, "output": {"stdout": "a" * 5000}}
        receipts = await asyncio.gather(reports.finish(call, "", 0), reports.finish(call, "", 0))
        self.assertEqual(receipts, [(False, [])] * 2)

    async def test_a_rejected_batch_is_left_to_single_calls(self):
        self.assertEqual(await self.report(3, expected=3), [(False, [])] * 3)


@pytest.mark.timing
class SlowCommitTests(unittest.IsolatedAsyncioTestCase):
    """The second of two reports comes later than a report normally waits, but sooner than a batch takes."""

    async def asyncSetUp(self):
        self.reports = Reports(mock.Mock(_calls=self), lambda seconds: 2)
        await asyncio.gather(self.report(0), self.report(0))

    async def batch(self, method, calls):
        await asyncio.sleep(0.1)
        return dict.fromkeys(range(len(calls)), [])

    async def report(self, seconds):
        is_recorded, _ = await self.reports.finish({"success": "", "next": {}}, "", seconds)
        return is_recorded

    async def share_a_batch(self, seconds):
        first = asyncio.ensure_future(self.report(seconds))
        await asyncio.sleep(0)
        await asyncio.sleep(0.02)
        return all([await self.report(seconds), await first])

    async def test_short_tasks_wait_for_each_other(self):
        self.assertTrue(await self.share_a_batch(seconds=0.001))

    async def test_a_task_that_outlasts_a_commit_does_not_wait(self):
        self.assertFalse(await self.share_a_batch(seconds=1))

    async def test_a_wait_in_vain_is_not_repeated(self):
        self.assertFalse(await self.report(0.001))
        self.assertFalse(await self.share_a_batch(seconds=0.001))
