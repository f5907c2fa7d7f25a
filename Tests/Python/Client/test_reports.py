"""Lists of reports, against a real node and against slow commits."""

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

    async def report(self, count, expects_more=False, **members):
        """Returns which reports are recorded, and the payloads of the jobs that each call has leased."""
        leased = []
        host = mock.Mock(
            _request_for_slots=lambda slots: {**self.request, "max": slots} if slots else None,
            _start_leased=lambda runner, items, since: leased.append([item["job"]["payload"] for item in items]),
            _expects_end_within=lambda seconds: expects_more,
        )
        reports = Reports(self.client._calls, host)
        calls = [reports.finish({"lease": lease, "success": lease, **members}, 0) for lease in self.leases[:count]]
        return await asyncio.gather(*calls), leased

    async def test_each_report_leases_one_job_in_order(self):
        self.assertEqual(await self.report(2), ([True, True], [["3", "4"]]))
        self.assertEqual([await self.client.result(job.id) for job in self.jobs[:2]], self.leases[:2])
        self.assertEqual((await self.client.status(self.jobs[5].id)).status, "queued")

    async def test_a_long_task_holds_nothing_back(self):
        self.assertEqual(await self.report(2, expects_more=True), ([True, True], [["3", "4"]]))

    async def test_an_ended_lease_affects_only_its_report(self):
        await self.client.call("work.finish", {"lease": self.leases[0], "error": "ended"})
        self.assertEqual((await self.report(2))[0], [False, True])
        self.assertEqual(await self.client.result(self.jobs[1].id), self.leases[1])

    async def test_a_large_report_has_a_call_of_its_own(self):
        recorded, leased = await self.report(2, output={"stdout": "a" * 5000})
        self.assertEqual((recorded, sorted(leased)), ([True, True], [["3"], ["4"]]))

    async def test_a_list_is_not_a_batch(self):
        self.assertEqual(await self.report(3), ([True] * 3, [["3", "4", "5"]]))

    async def test_a_rejected_list_is_left_to_single_calls(self):
        self.request["runner"] = 1
        self.assertEqual(await self.report(2), ([False, False], []))


@pytest.mark.timing
class SlowCommitTests(unittest.IsolatedAsyncioTestCase):
    """The second of two reports comes later than a report normally waits, but sooner than a batch takes."""

    async def asyncSetUp(self):
        host = mock.Mock(_request_for_slots=lambda slots: None, _expects_end_within=lambda seconds: True)
        self.reports, self.sizes = Reports(mock.Mock(_transport=self), host), []
        await asyncio.gather(self.report(0), self.report(0))

    async def send(self, call):
        self.sizes.append(len(call.params["reports"]))
        await asyncio.sleep(0.1 if self.sizes[-1] > 1 else 0)
        return mock.Mock(value={"refused": [], "jobs": []})

    async def report(self, seconds):
        """Returns whether it has shared its call."""
        await self.reports.finish({"lease": "", "success": ""}, seconds)
        return self.sizes[-1] > 1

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
