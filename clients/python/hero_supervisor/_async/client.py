"""The methods of the API."""

from __future__ import annotations

import base64
import time
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from datetime import date, datetime
from pathlib import Path
from types import TracebackType
from typing import Any, Optional, Union

from .. import _files, _patience, _profiles, _rpc, _second_job, endpoints
from ..errors import (
    CannotConnect,
    ConnectionLost,
    HeroError,
    OwnerUnreachable,
    PartialAnswer,
    TimedOut,
    Unavailable,
    WrongState,
)
from ..types import (
    ENDED,
    Backfill,
    ClusterStatus,
    Deployment,
    Event,
    EventPage,
    FileSet,
    Job,
    JobDetails,
    JobPage,
    JobStatus,
    Key,
    LocalPath,
    LogLine,
    LogPart,
    LogTime,
    Member,
    RunnerStatus,
    scheduled,
    write_time,
)
from .calls import LONGEST_WAIT, AsyncCalls
from .files import Submissions, download
from .streams import sleep
from .transport import AsyncTransport, log


class AsyncClient:
    """A client for one node, or for a cluster through several of its nodes.

    ::

        async with AsyncClient("http://127.0.0.1:8082", key="…") as client:
            print(await client.run(Job("demo", "echo hello")))

    Calls may run concurrently; each uses its own connection.

    If a node is unreachable or silent for 5 seconds, the client fails over to the next one, provided that the call is
    safe to repeat. Once a node has answered, such calls also wait through an outage of up to 60 seconds, and in a
    worker's task until the task ends. The `hero_supervisor` logger reports both as warnings.

    A list or a change of many jobs raises `PartialAnswer` if it lacks a node's part, unless `allow_partial` is set.

    :param endpoint: one or more of `HOST:PORT`, `http://HOST:PORT`, `https://HOST:PORT` and `unix:PATH`. Defaults to
        HERO_ENDPOINTS, then to the local node.
    :param key: an API key. Defaults to HERO_SECRET, then, for a local node's unix socket, to the admin key in its data
        directory. `""` sends no key.
    :param ca_file: a PEM file of trusted certificate authorities. Defaults to HERO_CA_FILE, then to the system's.
    :param tls_certificate: a PEM file with the client certificate. Defaults to HERO_TLS_CERTIFICATE.
    :param tls_key: a PEM file with its private key. Defaults to HERO_TLS_KEY.
    :param patience: the seconds that replace both of those limits. With 0, no call waits through an outage.
    :param profile: a profile saved by `hero-supervisor profile add`, which supplies what the arguments and variables
        leave open. Defaults to HERO_PROFILE, then to the current profile. Its key goes only to its own endpoints.
    """

    def __init__(
        self,
        endpoint: Union[str, Sequence[str], None] = None,
        key: Optional[str] = None,
        *,
        ca_file: Optional[str] = None,
        tls_certificate: Optional[str] = None,
        tls_key: Optional[str] = None,
        patience: float = _patience.DEFAULT,
        profile: Optional[str] = None,
    ) -> None:
        environment, saved = _profiles.apply(profile, endpoint)
        found, key = endpoints.find(saved.endpoints if saved else endpoint, key, environment)
        is_secure = any(endpoint.is_secure for endpoint in found)
        ca = saved.ca if saved else None
        tls = endpoints.tls_context(ca_file, tls_certificate, tls_key, environment, ca) if is_secure else None
        self._calls = AsyncCalls(AsyncTransport(found, key, tls, _patience.Patience(patience, found)))
        self._submissions = Submissions()

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(
        self, kind: Optional[type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]
    ) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes idle connections. The client remains usable."""
        await self._calls.close()

    # Any method

    async def call(
        self, method: str, params: Any = None, *, timeout: Optional[float] = None, allow_partial: bool = False
    ) -> Any:
        """Calls any method of the API, and returns its result as JSON.

        To wait for a job, prefer `run` and `result`, which survive the loss of a node.

        :param params: a list or a dictionary, as described in docs/reference/api.md.
        :param timeout: the overall limit in seconds. Without it, only the per-node timeouts apply.
        :param allow_partial: accepts a response that lacks the part of a node that is down.
        """
        return (await self._calls.answer(method, params, timeout, allow_partial)).value

    # Jobs

    async def run(self, job: Job, *, wait_seconds: Optional[float] = None, allow_partial: bool = False) -> str:
        """Runs a job and returns its result. The wait survives the loss of any node.

        Repeating the call with the same job ID returns the same result without running the job again.

        :param wait_seconds: how long to wait before raising `NotFinished`. The job keeps running.
        :param allow_partial: returns what was kept of a result that is not whole.
        :raise JobFailed: when the job ends without success.
        :raise PartialResult: when it has completed, but its result was truncated or masked, or is not UTF-8.
        """
        (encoded,) = await self._submissions.encode(self.call, [job])
        params = {"job": encoded, "defaults": True}
        return await self._calls.wait_for_job("job.run", params, job.id, wait_seconds, allow_partial=allow_partial)

    async def result(self, job_id: str, *, wait_seconds: Optional[float] = None, allow_partial: bool = False) -> str:
        """Waits for a job as `run` does, and returns its result."""
        params = {"job_id": job_id}
        return await self._calls.wait_for_job("job.result", params, job_id, wait_seconds, allow_partial=allow_partial)

    async def submit(self, job: Job) -> str:
        """Creates and starts a job without waiting for it, and returns its ID. Idempotent."""
        await self.create(job)
        try:
            await self.start(job.id)
        except WrongState as error:
            if error.data.get("status") not in ENDED:
                raise
            # It was started before, perhaps by a call whose answer was lost, and has ended by now.
        return job.id

    async def submit_many(
        self, jobs: Iterable[Job], *, start: bool = True, atomic: bool = False, allow_partial: bool = False
    ) -> list[dict[str, Any]]:
        """Creates up to 10,000 jobs, and starts them in this order.

        Returns `{"id"}` for each job.

        :param atomic: whether none is created if one is refused.
        :param allow_partial: returns the refused jobs too, each with an `error` object.
        :raise PartialAnswer: if a job was refused. Its `result` is that list.
        """
        params: dict[str, Any] = {"jobs": await self._submissions.encode(self.call, jobs), "start": start}
        if atomic:
            params["atomic"] = True
        return _outcomes(await self.call("jobs.submit", params), allow_partial)

    async def start_many(self, job_ids: Iterable[str], *, allow_partial: bool = False) -> list[dict[str, Any]]:
        """Enqueues jobs that were created. The result is like that of `submit_many`."""
        return _outcomes(await self.call("jobs.start", {"ids": _names(job_ids)}), allow_partial)

    async def stop_matching(
        self, filters: Mapping[str, Any], *, dry_run: bool = False, force: bool = False, allow_partial: bool = False
    ) -> dict[str, Any]:
        """Stops the jobs that match the filters (see `jobs`).

        Without a `status` filter, matches queued and running jobs, and scheduled runs that wait for their turn. Jobs
        with `always` match only with `force`. `status` may be a list, and `search` and `ran_on` apply.

        Returns their `ids`, the `refused` ones with each `error`, whether there are `more` than the 10,000 that one
        call handles, and any `notes`, whose `message` tells what was left out or added. `dry_run` changes nothing, and
        also returns the `plan` for `stop_planned`.
        """
        return await self._act("jobs.stop", filters, dry_run, allow_partial, **({"force": True} if force else {}))

    async def retry_matching(
        self,
        filters: Mapping[str, Any],
        *,
        dry_run: bool = False,
        timeout: Optional[float] = None,
        skip_stopped: bool = False,
        allow_partial: bool = False,
    ) -> dict[str, Any]:
        """Retries the failed jobs that match, the clean-ups after them, and each run that has no failed step left.

        `timeout` is as for `retry`, and the rest as for `stop_matching`. The `plan` of a dry run is for `retry_planned`.
        Jobs that someone stopped have failed too; `skip_stopped` leaves them out.
        After an outage, filter by `ended_from`, since `created_from` leaves out the older jobs that failed in it.
        """
        return await self._act("jobs.retry", filters, dry_run, allow_partial, **_retry_fields(timeout, skip_stopped))

    async def stop_many(
        self, job_ids: Iterable[str], *, dry_run: bool = False, force: bool = False, allow_partial: bool = False
    ) -> dict[str, Any]:
        """Stops up to 10,000 jobs and runs, dependents first. The rest is as for `stop_matching`."""
        params = {"ids": _names(job_ids), "dry_run": dry_run, "force": force}
        return dict(await self.call("jobs.stop", params, allow_partial=allow_partial))

    async def retry_many(
        self,
        job_ids: Iterable[str],
        *,
        dry_run: bool = False,
        timeout: Optional[float] = None,
        skip_stopped: bool = False,
        allow_partial: bool = False,
    ) -> dict[str, Any]:
        """Retries up to 10,000 jobs and runs, dependencies first. The rest is as for `retry_matching`."""
        params = {"ids": _names(job_ids), "dry_run": dry_run, **_retry_fields(timeout, skip_stopped)}
        return dict(await self.call("jobs.retry", params, allow_partial=allow_partial))

    async def stop_planned(
        self, plan: Iterable[Mapping[str, Any]], *, force: bool = False, allow_partial: bool = False
    ) -> dict[str, Any]:
        """Stops the jobs in the `plan` of a dry run, and no others. Pass the same `force` as to the dry run."""
        params = {"plan": [dict(entry) for entry in plan], "force": force}
        return dict(await self.call("jobs.stop", params, allow_partial=allow_partial))

    async def retry_planned(
        self, plan: Iterable[Mapping[str, Any]], *, timeout: Optional[float] = None, allow_partial: bool = False
    ) -> dict[str, Any]:
        """Retries the jobs in the `plan` of a dry run, and no others. One whose status has changed is `refused`."""
        params = {"plan": [dict(entry) for entry in plan], **_retry_fields(timeout)}
        return dict(await self.call("jobs.retry", params, allow_partial=allow_partial))

    async def delete_matching(
        self, filters: Mapping[str, Any], *, dry_run: bool = False, allow_partial: bool = False
    ) -> dict[str, Any]:
        """Deletes the finished jobs that match. Parameters and result are as for `stop_matching`."""
        return await self._act("jobs.delete", filters, dry_run, allow_partial)

    async def _act(
        self, method: str, filters: Mapping[str, Any], dry_run: bool, allow_partial: bool, **fields: float
    ) -> dict[str, Any]:
        written = {name: write_time(value) for name, value in filters.items()}
        params = {"filter": written, "dry_run": dry_run, **fields}
        return dict(await self.call(method, params, allow_partial=allow_partial))

    async def _call_within_rate(self, method: str, params: dict[str, Any]) -> None:
        """Waits once for the key's rate limit, which this client's own extra lookups may have used up."""
        try:
            await self.call(method, params)
        except Unavailable as error:
            if (pause := _rpc.pause_for_rate_limit(error)) is None:
                raise
            await sleep(pause)
            await self.call(method, params)

    async def create(self, job: Job) -> str:
        """Records a job, and returns its id; `start` queues it."""
        (encoded,) = await self._submissions.encode(self.call, [job])
        return str(await self.call("jobs.create", {"job": encoded, "defaults": True}))

    async def start(self, job_id: str) -> None:
        """Enqueues a created job. Does nothing if it is already queued or running."""
        await self.call("job.start", {"job_id": job_id})

    async def stop(self, job_id: str, *, force: bool = False) -> None:
        """Ends a job, which fails with `stopped`, and returns when it has ended.

        A run's steps with `always` continue after that, unless `force` is set.
        """
        await self.call("job.stop", {"job_id": job_id, **({"force": True} if force else {})})

    async def retry(self, job_id: str, *, timeout: Optional[float] = None) -> None:
        """Queues a job that has ended for another attempt. `timeout` replaces its own, unless that is longer.

        A step is retried alone. What that leaves out, such as the clean-up of its run, is logged as a warning.
        """
        params = {"job_id": job_id, **_retry_fields(timeout)}
        preview = await self._calls.try_once("jobs.retry", {"ids": [job_id], "dry_run": True})
        await self._call_within_rate("job.retry", params)
        for note in (preview or {}).get("notes", []):
            remedy = f"; to cover that, retry {' '.join(note['retry'])}" if note.get("retry") else ""
            log.warning("retry of %s: %s%s", job_id, note["message"], remedy)

    async def delete(self, job_id: str) -> None:
        """Deletes a job that is not running, and any job that still waits to run its `on_final_failure` task."""
        await self._call_within_rate("job.delete", {"job_id": job_id})
        second = {"job_id": _second_job.id_for(job_id)}
        details = await self._calls.try_once("job.get", second, waits_for_rate=True)
        if details and _second_job.belongs_to(job_id, details) and details["status"] not in ENDED:
            await self._calls.try_once("job.delete", second, waits_for_rate=True)

    async def status(self, job_id: str) -> JobStatus:
        return JobStatus.read(await self.call("job.status", {"job_id": job_id}))

    async def get(self, job_id: str) -> JobDetails:
        """Returns a job's details, including its node, why it is waiting, and its attempts."""
        return JobDetails.read(await self.call("job.get", {"job_id": job_id}))

    async def history(self, job_id: str) -> list[Event]:
        """What happened to a job, in order."""
        return [Event.read(event) for event in await self.call("job.history", {"job_id": job_id})]

    async def jobs(
        self,
        *,
        runner: Optional[str] = None,
        status: Optional[str] = None,
        caller_id: Optional[str] = None,
        context_id: Optional[str] = None,
        created_from: Union[datetime, str, None] = None,
        created_before: Union[datetime, str, None] = None,
        fields: Optional[Sequence[str]] = None,
        search: Optional[str] = None,
        ran_on: Optional[str] = None,
        ended_from: Union[datetime, str, None] = None,
        unused: bool = False,
        allow_partial: bool = False,
    ) -> AsyncIterator[JobDetails]:
        """Iterates over the jobs that match all filters, newest first, fetching pages on demand.

        :param fields: the fields to return. Defaults to all but payload, variables and result.
        :param search: a case-sensitive literal in the id, the payload, the error, or `NAME=VALUE` of a run's params.
        :param ran_on: the node or remote worker that executed the latest attempt.
        :param ended_from: the earliest `completed_at`.
        :param unused: also returns the members of computed arrays for which their list had no item.
        """
        cursor = None
        while True:
            page = await self.query(
                runner=runner,
                status=status,
                caller_id=caller_id,
                context_id=context_id,
                created_from=created_from,
                created_before=created_before,
                fields=fields,
                search=search,
                ran_on=ran_on,
                ended_from=ended_from,
                unused=unused,
                view="summary" if fields is None else None,
                cursor=cursor,
                allow_partial=allow_partial,
            )
            for job in page.jobs:
                yield job
            cursor = page.next
            if cursor is None:
                return

    async def query(
        self,
        *,
        runner: Optional[str] = None,
        status: Optional[str] = None,
        caller_id: Optional[str] = None,
        context_id: Optional[str] = None,
        created_from: Union[datetime, str, None] = None,
        created_before: Union[datetime, str, None] = None,
        fields: Optional[Sequence[str]] = None,
        view: Optional[str] = None,
        cursor: Optional[str] = None,
        limit: Optional[int] = None,
        search: Optional[str] = None,
        ran_on: Optional[str] = None,
        ended_from: Union[datetime, str, None] = None,
        unused: bool = False,
        allow_partial: bool = False,
    ) -> JobPage:
        """One page of `jobs`.

        :param view: `summary`, or `full` for all fields. Without `view` and `fields`, the node returns full jobs if
            the page fits its response limit and summaries otherwise; the page's `view` says which.
        :param cursor: the `next` of the page before.
        :param limit: the page size, up to 1000.
        :param search: examines at most 1000 jobs, so the page may be empty although `next` is set.
        """
        filters = {
            "runner": runner,
            "status": status,
            "caller_id": caller_id,
            "context_id": context_id,
            "created_from": write_time(created_from),
            "created_before": write_time(created_before),
            "fields": None if fields is None else _names(fields),
            "view": view,
            "search": search,
            "ran_on": ran_on,
            "ended_from": write_time(ended_from),
            "unused": unused or None,
            "cursor": cursor,
            "limit": limit,
        }
        answer = await self._calls.answer("jobs.query", _given(filters), allow_partial=allow_partial)
        page = answer.value
        jobs = [JobDetails.read(job) for job in page["jobs"]]
        return JobPage(jobs, page["next"], answer.unreachable, page.get("view"), page.get("omits_unused", False))

    async def overview(
        self, *, runner: Optional[str] = None, sample: Optional[int] = None, allow_partial: bool = False
    ) -> dict[str, Any]:
        """Returns `counts` by state, the `oldest_wait`, and the newest `sample` `failures` grouped by reason."""
        params = _given({"runner": runner, "sample": sample})
        return dict(await self.call("jobs.overview", params, allow_partial=allow_partial))

    async def count_jobs(
        self,
        *,
        runner: Optional[str] = None,
        status: Optional[str] = None,
        caller_id: Optional[str] = None,
        context_id: Optional[str] = None,
        created_from: Union[datetime, str, None] = None,
        created_before: Union[datetime, str, None] = None,
        limit: Optional[int] = None,
        allow_partial: bool = False,
    ) -> dict[str, Any]:
        """Returns `counts` by state, and in `capped` the states whose count stopped at `limit` (default 10,000)."""
        filters = {"runner": runner, "status": status, "caller_id": caller_id, "context_id": context_id, "limit": limit}
        times = {"created_from": write_time(created_from), "created_before": write_time(created_before)}
        return dict(await self.call("jobs.count", _given({**filters, **times}), allow_partial=allow_partial))

    async def workers(self, runner: Optional[str] = None, *, allow_partial: bool = False) -> list[dict[str, Any]]:
        """Lists remote workers with their executors, running jobs and last contact."""
        result = await self.call("worker.list", _given({"runner": runner}), allow_partial=allow_partial)
        return list(result["workers"])

    async def list_jobs(self, *, allow_partial: bool = False) -> list[Job]:
        """All jobs with all their fields, in one answer; `jobs` reads many of them page by page."""
        return [Job.read(job) for job in await self.call("jobs.list", allow_partial=allow_partial)]

    # Files and secrets

    async def upload(self, runner: str, paths: Iterable[LocalPath]) -> FileSet:
        """Uploads files and directories once, as the `inputs` of any number of the runner's jobs."""
        return await self._submissions.upload_inputs(self.call, runner, paths)

    async def artifacts(self, job_id: str) -> list[dict[str, Any]]:
        """Lists the `path` and `size` of each artifact of a job that has ended."""
        return list((await self.call("job.artifacts", {"job_id": job_id}))["files"])

    async def download_artifacts(self, job_id: str, directory: LocalPath = ".", *, force: bool = False) -> list[Path]:
        """Downloads the artifacts of a job that has ended, and returns their paths.

        :raise FileError: before anything is written, if a path leaves the directory, or has other content and `force`
            is not set.
        """
        listing = await self.call("job.artifacts", {"job_id": job_id})
        metadata = listing.get("metadata", {})
        _files.require_declared(listing["files"], listing["declared"], metadata.get("links", ()))
        return await download(self.call, {"job_id": job_id}, listing["files"], Path(directory), force, metadata)

    async def set_secret(self, runner: str, name: str, value: str) -> None:
        """Creates or replaces a secret, which the runner's jobs can name in `secret_env`."""
        await self.call("secret.set", {"runner": runner, "name": name, "value": value})

    async def list_secrets(self, runner: Optional[str] = None) -> list[dict[str, Any]]:
        """Lists secrets without their values."""
        return list(await self.call("secret.list", _given({"runner": runner})))

    async def delete_secret(self, runner: str, name: str) -> None:
        await self.call("secret.delete", {"runner": runner, "name": name})

    # Output and events

    async def logs(
        self,
        job_id: str,
        *,
        stream: str = "stdout",
        follow: bool = False,
        tail: Optional[int] = None,
        attempt: Optional[int] = None,
    ) -> AsyncIterator[bytes]:
        """Iterates over a job's output in chunks.

        If the job restarts, for example after the loss of its node, its output starts over and a warning is logged.

        :param stream: `stdout` or `stderr`.
        :param follow: go on until the job has ended, across the loss of any node.
        :param tail: start this many lines before the end.
        :param attempt: read only this attempt. Defaults to the latest attempt and any later ones.
        """
        offset, last, has_warned = 0, 0, False
        while True:
            params = {"job_id": job_id, "stream": stream, "offset": offset, "tail": tail, "attempt": attempt}
            if follow:
                part = _log_part(await self._calls.follow("job.logs", _given({**params, "wait_seconds": LONGEST_WAIT})))
            else:
                part = _log_part(await self.call("job.logs", _given(params)))
            tail = None
            if part.attempt != last and offset > 0:
                log.warning(
                    "job %s restarted (attempt %d); reading its output from the beginning", job_id, part.attempt
                )
                offset, last = 0, part.attempt
                continue
            offset, last = part.offset, part.attempt
            if part.dropped and not has_warned:
                log.warning("the %s of job %s is truncated; raise jobs.max_output_bytes to keep more", stream, job_id)
                has_warned = True
            if part.masked and stream == "stdout":
                log.warning("a secret was replaced by *** in the stdout of job %s; artifacts are not masked", job_id)
            if part.data:
                yield part.data
            if part.eof or not part.data and not follow:
                return

    async def read_logs(
        self,
        job_id: str,
        *,
        stream: str = "stdout",
        offset: int = 0,
        limit: Optional[int] = None,
        tail: Optional[int] = None,
        wait_seconds: int = 0,
        attempt: Optional[int] = None,
        times: bool = False,
    ) -> LogPart:
        """One part of what a job wrote, from `offset` on.

        :param times: also return when it was written, once the attempt has ended.
        """
        params = {
            "job_id": job_id,
            "stream": stream,
            "offset": offset,
            "limit": limit,
            "tail": tail,
            "attempt": attempt,
        }
        params["times"] = times or None
        return _log_part(await self.call("job.logs", _given({**params, "wait_seconds": wait_seconds})))

    async def events(
        self,
        *,
        after: Optional[str] = None,
        kinds: Optional[Iterable[str]] = None,
        job: Optional[str] = None,
        runner: Optional[str] = None,
        caller_id: Optional[str] = None,
    ) -> AsyncIterator[Event]:
        """Iterates over the cluster's job events. Each arrives once, even if nodes fail meanwhile.

        Events of an unreachable node arrive when it returns.

        :param after: the `cursor` of an event or of `list_events` to resume from. By default, only events after the
            start of the iteration are returned.
        :param kinds: such as `job.failed`.
        :raise WrongState: if the next events have expired (`retention.events`); `data["oldest"]` is the cursor of the
            oldest retained event.
        """
        if after is None:
            after = (await self.list_events(limit=1)).cursor
        filters = {"kinds": kinds and _names(kinds), "job": job, "runner": runner, "caller_id": caller_id}
        gaps: tuple[str, ...] = ()
        while True:
            params = {**filters, "after": after, "limit": 1000, "wait_seconds": LONGEST_WAIT}
            page = _event_page(await self._calls.follow("events.list", _given(params)))
            if page.gaps != gaps and page.gaps:
                log.warning("events are delayed from unreachable nodes: %s", ", ".join(page.gaps))
            for event in page.events:
                yield event
            after, gaps = page.cursor, page.gaps

    async def list_events(
        self,
        *,
        after: Optional[str] = None,
        kinds: Optional[Iterable[str]] = None,
        job: Optional[str] = None,
        runner: Optional[str] = None,
        caller_id: Optional[str] = None,
        limit: Optional[int] = None,
        wait_seconds: int = 0,
    ) -> EventPage:
        """Returns the events after a cursor, or the latest ones, and the cursor to resume from."""
        filters = {"kinds": kinds and _names(kinds), "job": job, "runner": runner, "caller_id": caller_id}
        params = {**filters, "after": after, "limit": limit, "wait_seconds": wait_seconds}
        return _event_page(await self.call("events.list", _given(params)))

    # Runners

    async def list_runners(self) -> list[str]:
        return list(await self.call("list_runners"))

    async def register_runner(self, name: str, queue: Optional[str] = None) -> None:
        """Creates and starts a runner.

        :param queue: the queue that it drains, which runners may share. Defaults to the runner's name.
        """
        await self.call("register_runner", {"name": name, "queue": queue or name})

    async def remove_runner(self, name: str) -> None:
        """Removes a runner and fails its unfinished jobs."""
        await self.call("remove_runner", [name])

    async def start_runner(self, name: str) -> None:
        await self.call("start_runner", [name])

    async def stop_runner(self, name: str, *, force: bool = False) -> None:
        """Stops a runner and waits for its running jobs to end; `force` stops them too."""
        await self.call("stop_runner", [name, force])

    async def start_all_runners(self) -> dict[str, str]:
        """Starts all runners. Maps each name to `success` or an error message."""
        return dict(await self.call("start_all"))

    async def stop_all_runners(self, *, force: bool = False) -> dict[str, str]:
        """Stops all runners. Maps each name to `success` or an error message."""
        return dict(await self.call("stop_all", [force]))

    async def runner_settings(self, name: str) -> dict[str, Any]:
        """Returns a runner's settings as JSON, with its `release`, `code` and variables if it has any."""
        return dict(await self.call("runner.get", [name]))

    async def update_runner(self, name: str, **settings: Any) -> dict[str, Any]:
        """Changes settings such as `concurrency` or `retry_on` immediately. `None` removes an override.

        `env_vars` and `secret_env` replace the runner's variables, and restart its services.
        """
        return dict(await self.call("runner.update", {"name": name, **settings}))

    async def rollback_runner(
        self, name: str, *, to: Optional[int] = None, id: Optional[str] = None, undo: Optional[int] = None
    ) -> dict[str, Any]:
        """Begins to return a runner to an earlier deployment, or undoes the one that is running or halted.

        The result has the runner's settings and, unless the runner has no history, the `deployment` as JSON. It does
        not wait: pass that one's `id` to `deployment` until it has an `outcome`.

        :param to: the number of a successful deployment; by default, the one before the current one.
        :param id: the ID of the new deployment. A repeat with the same ID does not go further back.
        :param undo: the number of the running or halted deployment to undo. A running rollback is undone only so.
        """
        return dict(await self.call("runner.rollback", _given({"name": name, "to": to, "id": id, "undo": undo})))

    async def deployment(self, id: str) -> Deployment:
        """Returns a deployment, with the progress of its nodes and services."""
        return Deployment.read(await self.call("deployment.get", {"id": id}))

    async def deployments(self, runner: Optional[str] = None, *, limit: int = 10) -> list[Deployment]:
        """Returns the latest deployments of all runners or of one, newest first."""
        found = await self.call("deployment.list", _given({"runner": runner, "limit": limit}))
        return [Deployment.read(deployment) for deployment in found]

    async def runner_defaults(self) -> dict[str, Any]:
        """The `workers` and `concurrency` that new runners get; `None` if one is not set."""
        return dict(await self.call("runner.defaults"))

    async def set_runner_defaults(self, **settings: Any) -> dict[str, Any]:
        """Sets `workers` or `concurrency` for new runners, which needs an admin key. `None` clears a default."""
        return dict(await self.call("runner.set_defaults", settings))

    async def pause_runner(self, name: str) -> None:
        """Pauses a runner: it accepts jobs but starts none until it is resumed."""
        await self.call("runner.pause", {"name": name})

    async def resume_runner(self, name: str) -> None:
        await self.call("runner.resume", {"name": name})

    async def runner_status(self, name: str) -> RunnerStatus:
        return RunnerStatus.read(await self.call("get_runner_status", [name]))

    async def runner_logs(self, name: str, lines: int = 100, *, allow_partial: bool = False) -> list[LogLine]:
        """The last lines that the jobs of a runner wrote, the oldest first."""
        found = await self.call("get_runner_logs", [name, lines], allow_partial=allow_partial)
        return [LogLine.read(line) for line in found]

    async def runner_statuses(self) -> list[RunnerStatus]:
        return [RunnerStatus.read(status) for status in await self.call("get_all_runner_status")]

    async def runner_states(self) -> dict[str, str]:
        """The state of each runner by its name."""
        return dict(await self.call("get_all_status"))

    async def move_runner(self, name: str, node: str) -> None:
        """Gives a runner, with its queue, to another node."""
        await self.call("runner.move", {"name": name, "node": node})

    # Schedules, as JSON objects

    async def create_schedule(self, name: str, job: Union[Job, Mapping[str, Any]], **timing: Any) -> dict[str, Any]:
        """Creates a schedule for a recurring job.

        :param job: a `Job`, or `runner`, `payload` and any other job fields except the ID and times.
        :param timing: `cron` with a `time_zone`, or `every_seconds`; `jitter_seconds`, `overlap`, `catch_up`,
            `late_after_seconds`, `warn_after_seconds`.
        """
        return dict(await self.call("schedule.create", {"name": name, "job": scheduled(job), **timing}))

    async def schedule_template(
        self, name: str, template: str, params: Optional[Mapping[str, str]] = None, **timing: Any
    ) -> dict[str, Any]:
        """Creates a schedule that runs a template. `timing` is as for `create_schedule`."""
        fields = {"name": name, "template": template, "params": dict(params or {})}
        return dict(await self.call("schedule.create", {**fields, **timing}))

    async def update_schedule(self, name: str, **changes: Any) -> dict[str, Any]:
        """Changes the given fields of a schedule and keeps the others."""
        if isinstance(changes.get("job"), Job):
            changes["job"] = scheduled(changes["job"])
        return dict(await self.call("schedule.update", {"name": name, **changes}))

    async def schedules(self, *, runs: Optional[int] = None) -> list[dict[str, Any]]:
        """:param runs: how many of each schedule's latest outcomes to include, up to 20."""
        return list(await self.call("schedule.list", _given({"runs": runs})))

    async def schedule(self, name: str, *, runs: Optional[int] = None) -> dict[str, Any]:
        return dict(await self.call("schedule.get", _given({"name": name, "runs": runs})))

    async def pause_schedule(self, name: str) -> None:
        await self.call("schedule.pause", {"name": name})

    async def resume_schedule(self, name: str) -> None:
        await self.call("schedule.resume", {"name": name})

    async def delete_schedule(self, name: str) -> None:
        """Deletes a schedule but not the jobs that it created."""
        await self.call("schedule.delete", {"name": name})

    async def trigger_schedule(self, name: str) -> str:
        """Runs a schedule's job now, and returns its id."""
        return str(await self.call("schedule.trigger", {"name": name}))

    async def start_backfill(
        self,
        name: str,
        from_: Union[date, str],
        to: Union[date, str],
        *,
        parallel: Optional[int] = None,
        rerun: bool = False,
        confirm: bool = False,
    ) -> Backfill:
        """Begins to run a schedule's firings of a past period, oldest first. Both dates count, in the schedule's zone.

        It does not wait: call `backfill` until that `has_ended`. Until then, a repeated call returns the same backfill.

        :param parallel: how many runs at a time; by default, one.
        :param rerun: also replaces completed runs.
        :param confirm: also runs the firings of which no record remains, although they may have completed.
        :raise WrongState: if there are such firings, without `confirm` or `rerun`; `data["unknown"]` counts them.
        :raise Conflict: if the schedule has an unfinished backfill with other settings.
        """
        params = {**_period(name, from_, to, rerun), "parallel": parallel, "confirm": confirm or None}
        return Backfill.read((await self.call("schedule.backfill", _given(params)))["backfill"])

    async def plan_backfill(
        self, name: str, from_: Union[date, str], to: Union[date, str], *, rerun: bool = False
    ) -> list[dict[str, Any]]:
        """A dry run of `start_backfill`. Returns each firing's `job_id`, `scheduled_at` and `action`.

        The action is `run`, `keep`, `wait`, `replace`, or `unknown` if it needs `confirm`.
        """
        params = {**_period(name, from_, to, rerun), "dry_run": True}
        return list((await self.call("schedule.backfill", params))["plan"])

    async def backfill(self, name: str) -> Optional[Backfill]:
        """Returns a schedule's latest backfill, if it has one."""
        return _backfill(await self.schedule(name))

    async def cancel_backfill(self, name: str) -> Optional[Backfill]:
        """Starts no further runs, and ends the problem about failed ones. The runs in flight continue."""
        return _backfill(await self.call("schedule.backfill", {"name": name, "cancel": True}))

    async def apply_config(
        self,
        name: str,
        *,
        runners: Iterable[Mapping[str, Any]] = (),
        schedules: Iterable[Mapping[str, Any]] = (),
        webhooks: Optional[Iterable[Mapping[str, Any]]] = None,
        services: Optional[Iterable[Mapping[str, Any]]] = None,
        templates: Optional[Iterable[Mapping[str, Any]]] = None,
        runner_defaults: Optional[Mapping[str, Any]] = None,
        dry_run: bool = False,
        prune: Optional[bool] = None,
        adopt: Optional[str] = None,
        disown: bool = False,
        deploy: Optional[Mapping[str, Any]] = None,
    ) -> dict[str, Any]:
        """Sets definitions as `hero-supervisor apply` does. Returns the `changes` and `warnings`.

        Webhooks, services, templates and runner defaults are pruned only if they are given, even empty. It does not
        wait for services to start. It uploads no code, and new `code` needs `deploy`.

        :param prune: whether to delete the entries of this name that are no longer given, or to keep them.
        :param adopt: a former name, whose entries are taken over.
        :param disown: entries of this name that are no longer given lose their owner, instead of being deleted.
        :param deploy: an `id`, and optionally `commit` and `keep_on_failure`. The changes then become a deployment,
            which the cluster finishes or undoes. The result has it as JSON in `deployment`, if one was needed, or else
            names in `missing_code` the runners whose files the cluster lacks.
        :raise WrongState: if a schedule or a service is no longer given, without `prune` or `disown`.
        :raise Conflict: if another deployment is running on one of the runners; `data` names it.
        """
        lists = {"runners": [dict(item) for item in runners], "schedules": [dict(item) for item in schedules]}
        if webhooks is not None:
            lists["webhooks"] = [dict(item) for item in webhooks]
        if services is not None:
            lists["services"] = [dict(item) for item in services]
        if templates is not None:
            lists["templates"] = [dict(item) for item in templates]
        params = {"name": name, **lists, "dry_run": dry_run, **_given({"prune": prune})}
        if runner_defaults is not None:
            params["runner_defaults"] = dict(runner_defaults)
        if adopt is not None:
            params["adopt"] = adopt
        if disown:
            params["disown"] = True
        if deploy is not None:
            params["deploy"] = dict(deploy)
        return dict(await self.call("config.apply", params))

    async def export_config(self, name: Optional[str] = None) -> dict[str, Any]:
        """Returns the `definitions` that were applied under a name, or else those that no file owns.

        They are keyword arguments for `apply_config`, once each webhook has its `url` in place of `server`, and its
        `signing_secret`. The result also has the `names` in use, and `warnings`.
        """
        return dict(await self.call("config.export", {} if name is None else {"name": name}))

    # Templates

    async def set_template(
        self,
        name: str,
        *,
        job: Optional[Mapping[str, Any]] = None,
        steps: Optional[Mapping[str, Mapping[str, Any]]] = None,
        params: Optional[Mapping[str, Mapping[str, Any]]] = None,
        runner: Optional[str] = None,
        description: Optional[str] = None,
        strict: Optional[bool] = None,
    ) -> dict[str, Any]:
        """Creates or replaces a template, which has either a `job` or `steps`."""
        fields = {"job": job, "steps": steps, "params": params, "runner": runner, "description": description}
        return dict(await self.call("template.set", _given({"name": name, **fields, "strict": strict})))

    async def template(self, name: str) -> dict[str, Any]:
        """Returns a template with its `job` or `steps`."""
        return dict(await self.call("template.get", {"name": name}))

    async def templates(self) -> list[dict[str, Any]]:
        """Returns the templates, without their `job` or `steps`."""
        result = await self.call("template.list")
        return [dict(template) for template in result["templates"]]

    async def run_template(
        self,
        name: str,
        params: Optional[Mapping[str, str]] = None,
        *,
        id: Optional[str] = None,
        caller_id: Optional[str] = None,
        priority: Optional[int] = None,
        run_at: Union[datetime, str, None] = None,
        after: Sequence[str] = (),
        scheduled_at: Union[datetime, str, None] = None,
    ) -> str:
        """Starts a run and returns its ID, which `result`, `stop` and `retry` take. Calls with one `id` run once.

        :param scheduled_at: the time that the run stands for. Its jobs get it in `HERO_SCHEDULED_AT` and `HERO_DATE`.
            It keeps its offset. A naive one is local time.
        """
        fields: dict[str, Any] = {"name": name, "params": dict(params or {}), "id": id, "caller_id": caller_id}
        ids = [after] if isinstance(after, str) else list(after)
        fields.update(priority=priority, run_at=write_time(run_at), after=ids or None)
        fields.update(scheduled_at=_with_offset(scheduled_at))
        run = await self.call("template.run", {key: value for key, value in fields.items() if value is not None})
        return str(run["id"])

    async def template_runs(
        self, name: str, *, params: Optional[Mapping[str, str]] = None, limit: int = 20, allow_partial: bool = False
    ) -> list[dict[str, Any]]:
        """Returns a template's latest runs, newest first. A run that stands for a time has it in `scheduled_at`.

        :param params: only the runs with these values.
        """
        fields = _given({"name": name, "limit": limit, "params": dict(params) if params else None})
        result = await self.call("template.runs", fields, allow_partial=allow_partial)
        return [dict(run) for run in result["runs"]]

    async def delete_template(self, name: str) -> None:
        """Deletes a template but not its runs."""
        await self.call("template.delete", {"name": name})

    # Services

    async def create_service(
        self, name: str, runner: str, payload: str, *, worker_runners: Optional[Iterable[str]] = None, **fields: Any
    ) -> dict[str, Any]:
        """Keeps a program running. `fields` are those of `service.create`. It does not wait for the start.

        :param worker_runners: with `worker=True`, further runners whose jobs the service's key may take.
        """
        if worker_runners is not None:
            fields["worker_runners"] = _names(worker_runners)
        return dict(await self.call("service.create", {"name": name, "runner": runner, "payload": payload, **fields}))

    async def update_service(self, name: str, **fields: Any) -> dict[str, Any]:
        """Begins a rolling change of the given fields; `None` resets one."""
        if fields.get("worker_runners") is not None:
            fields["worker_runners"] = _names(fields["worker_runners"])
        return dict(await self.call("service.update", {"name": name, **fields}))

    async def scale_service(self, name: str, count: int) -> dict[str, Any]:
        """Sets the number of copies on each of the service's nodes."""
        return dict(await self.call("service.scale", {"name": name, "count": count}))

    async def restart_service(self, name: str) -> dict[str, Any]:
        """Begins to replace the copies, one at a time."""
        return dict(await self.call("service.restart", {"name": name}))

    async def rollback_service(self, name: str) -> dict[str, Any]:
        """Begins a rolling return to the program from before the last update.

        :raise WrongState: if no previous program is left, as after a restart.
        """
        return dict(await self.call("service.rollback", {"name": name}))

    async def signal_service(
        self, name: str, signal: str, *, nodes: Optional[Iterable[str]] = None, replica: Optional[int] = None
    ) -> dict[str, Any]:
        """Sends a signal, such as "HUP", to the main process of each copy.

        Returns the copies that were `signalled`, and those that `failed`. Raises an error if none was signalled.
        """
        params = {"name": name, "signal": signal, "nodes": None if nodes is None else _names(nodes), "replica": replica}
        return dict(await self.call("service.signal", params))

    async def stop_service(self, name: str) -> dict[str, Any]:
        """Stops a service and waits for its copies to end."""
        return dict(await self.call("service.stop", {"name": name}))

    async def start_service(self, name: str) -> dict[str, Any]:
        """Starts a stopped service."""
        return dict(await self.call("service.start", {"name": name}))

    async def delete_service(self, name: str) -> None:
        """Stops a service and deletes it with its logs."""
        await self.call("service.delete", {"name": name})

    async def service(self, name: str) -> dict[str, Any]:
        """Returns a service's definition, `state` and `copies`."""
        return dict(await self.call("service.get", {"name": name}))

    async def services(self, runner: Optional[str] = None) -> list[dict[str, Any]]:
        """Returns all services, or those of one runner."""
        return [dict(service) for service in await self.call("service.list", {"runner": runner})]

    async def service_logs(
        self,
        name: str,
        *,
        tail: int = 100,
        node: Optional[str] = None,
        replica: Optional[int] = None,
        cursor: Optional[Mapping[str, int]] = None,
        allow_partial: bool = False,
    ) -> dict[str, Any]:
        """Returns the last `lines`, or those after the `cursor` of an earlier result.

        If a node's tail exceeds 1 MiB, only its end is returned, and `truncated` is the cursor for all of it.
        """
        params = {"name": name, "tail": tail, "node": node, "replica": replica, "cursor": cursor}
        return dict(await self.call("service.logs", params, allow_partial=allow_partial))

    # The cluster

    async def members(self) -> list[Member]:
        """Returns the cluster's members, including departed ones that have not been forgotten."""
        return [Member.read(member) for member in await self.call("cluster.members")]

    async def cluster_status(self) -> ClusterStatus:
        return ClusterStatus.read(await self.call("cluster.status"))

    async def cluster_problems(self) -> dict[str, Any]:
        """Returns the open `problems`, and the members that are `unreachable`, if any."""
        return dict(await self.call("cluster.problems", []))

    async def cluster_attention(self, *, schedule: str | None = None) -> dict[str, Any]:
        """Returns the `items` that the dashboard and `status` list, or only those about one schedule."""
        return dict(await self.call("cluster.attention", _given({"schedule": schedule})))

    async def cluster_slots(self, *, allow_partial: bool = False) -> list[dict[str, Any]]:
        """Returns the used and total slots of each live member."""
        return list(await self.call("cluster.slots", [], allow_partial=allow_partial))

    async def node_history(self, node: Optional[str] = None, *, allow_partial: bool = False) -> dict[str, Any]:
        """Returns per-minute job statistics of the last hour, for one node or for all."""
        return dict(await self.call("node.history", [node] if node else [], allow_partial=allow_partial))

    async def webhooks(self) -> list[dict[str, Any]]:
        """Returns each node's webhooks and their delivery status."""
        return [dict(webhook) for webhook in await self.call("webhook.list")]

    async def create_webhook(self, name: str, url: str, **fields: Any) -> dict[str, Any]:
        """Stores a webhook for all nodes. `fields` are those of `webhook.create`, with `from_` for `from`."""
        given = {key.rstrip("_"): value for key, value in fields.items()}
        return dict(await self.call("webhook.create", {"name": name, "url": url, **given}))

    async def update_webhook(self, name: str, **fields: Any) -> dict[str, Any]:
        """Changes the given fields of a stored webhook; `None` resets one."""
        given = {key.rstrip("_"): value for key, value in fields.items()}
        return dict(await self.call("webhook.update", {"name": name, **given}))

    async def delete_webhook(self, name: str) -> None:
        await self.call("webhook.delete", {"name": name})

    async def test_webhook(self, name: str) -> dict[str, Any]:
        """Sends a test message from every node. The result and each of its `nodes` has `delivered` and `problem`."""
        return dict(await self.call("webhook.test", {"name": name}))

    async def drain_node(self, node: str, *, undo: bool = False) -> None:
        """Moves the runners of a node to its peers, as before maintenance; `undo` lets it take runners again."""
        await self.call("node.drain", {"node": node, "undo": undo})

    async def node_status(self, node: str) -> dict[str, Any]:
        """Returns a node's state and the work that it holds. A drain is complete once `idle` is true."""
        return dict(await self.call("node.status", {"node": node}))

    async def restart_node(self, node: str, *, wait_seconds: float = 60) -> dict[str, Any]:
        """Makes a node run its installed program and configuration, while its jobs and services keep running.

        Returns the node's `version`, and how many `jobs` and service `copies` it kept, once it is ready again.

        :param wait_seconds: how long to wait after the node's check, before raising `TimedOut`.
        :raise WrongState: when the program or the configuration fails the check, or the node is busy. Nothing changes.
        :raise Conflict: when the change needs a full restart. Nothing changes.
        :raise HeroError: when the restart fails after the check.
        """
        restart_id = (await self.call("node.restart", {"node": node}))["id"]
        deadline = time.monotonic() + wait_seconds
        while (rest := deadline - time.monotonic()) > 0:
            await sleep(0.05)
            try:
                status = await self.call("node.status", {"node": node}, timeout=rest)
            except HeroError as error:
                if not _rpc.can_fail_over(error, True):
                    raise
                continue
            report = status.get("restart")
            if report is None:
                raise HeroError(f"{node} went down during its restart; see its log")
            if report["id"] != restart_id:
                raise HeroError(f"{node} was restarted again by another client")
            if report["state"] == "failed":
                raise HeroError(f"{node} continues with its former program: {report['error']}")
            if report.get("error"):
                raise HeroError(f"{node} has restarted, but {report['error']}")
            if report["state"] == "done":
                return dict(report)
        raise TimedOut(f"{node} did not return from its restart within {wait_seconds} s")

    async def decommission_node(self, node: str) -> None:
        """Hands a node's work and data to its peers, and returns once it has left. Repeat it after an error."""
        # Each call works or waits for about a second.
        while (await self.call("node.decommission", {"node": node}))["state"] != "decommissioned":
            pass

    async def rebalance(self, *, dry_run: bool = False, services: bool = False) -> list[dict[str, Any]]:
        """Spreads the queues evenly over the nodes. Returns the moves; one that failed has an `error`.

        :param services: spread the services instead. Each call makes only the first of the moves that it returns.
        """
        params = {"dry_run": dry_run, "services": True} if services else {"dry_run": dry_run}
        return list((await self.call("cluster.rebalance", params))["service_moves" if services else "moves"])

    async def forget_node(self, node: str, *, dead: bool = False) -> None:
        """Forgets a node that is gone for good, with the jobs that only it has.

        :param dead: its machine is off, so end its lease on PostgreSQL. If it still runs, its work runs twice at once.
        """
        await self.call("cluster.forget", {"node": node, "dead": True} if dead else {"node": node})

    async def export_store(self) -> AsyncIterator[bytes]:
        """Yields a backup of the whole cluster in chunks, which together are a file for `store import`."""
        params: dict[str, str] = {}
        while True:
            chunk = await self.call("store.export", params)
            yield chunk["data"].encode()
            if chunk["cursor"] is None:
                return
            params = {"cursor": chunk["cursor"]}

    async def resume_store(self) -> bool:
        """Ends the pause of `store import --paused`. Returns whether there was one."""
        return bool((await self.call("store.resume", {}))["was_paused"])

    async def move_store(
        self, postgres: str, *, without: Sequence[str] = (), dry_run: bool = False, node_lease: float | None = None
    ) -> dict[str, Any]:
        """Moves the cluster from SQLite to an empty PostgreSQL database, and returns the last result of `store.move`.

        It waits for the running jobs, and then for as long as the nodes are down to copy their stores.

        :param without: members that are down, and whose jobs are given up.
        :param dry_run: only checks the members and returns the plan.
        :param node_lease: each node's `store.postgres.lease_seconds`.
        """
        params = {"postgres": postgres, "without": list(without), "dry_run": dry_run}
        if node_lease is not None:
            params["node_lease_seconds"] = node_lease
        while True:
            try:
                status = dict(await self.call("store.move", params))
                if dry_run or status["state"] == "moved":
                    return status
                if status["state"] == "planned":
                    raise HeroError("the move was undone; the node uses SQLite")
                # From then on, the calls only watch.
                params["dry_run"] = status["state"] == "moving"
            except (CannotConnect, ConnectionLost, OwnerUnreachable, Unavailable):
                if dry_run or not params["dry_run"]:
                    raise
            await sleep(0.2)

    async def confirm_clock(self) -> int:
        """Confirms that the responding node's clock is correct. Returns the size of its jump, in seconds."""
        return int((await self.call("store.confirm_clock", {}))["confirmed_seconds"])

    # Keys

    async def create_key(
        self,
        name: str,
        scopes: Sequence[str] = (),
        *,
        runners: Optional[Sequence[str]] = None,
        expires_at: Union[datetime, str, None] = None,
        caller_id: Optional[str] = None,
        templates: Optional[Sequence[str]] = None,
    ) -> Key:
        """Creates an API key. Its secret, `key`, is returned only by this call.

        :param scopes: any of `admin`, `user`, `register`, `read` and `worker`.
        :param runners: the runners whose jobs it may access. Defaults to all.
        :param caller_id: the caller ID that its jobs must have. Defaults to any.
        :param templates: instead of scopes and runners: it can only start these, and read and stop their runs.
        """
        limits = {"runners": None if runners is None else _names(runners), "expires_at": write_time(expires_at)}
        limits["caller_id"] = caller_id
        limits["templates"] = None if templates is None else _names(templates)
        return Key.read(await self.call("key.create", {"name": name, "scopes": _names(scopes), **_given(limits)}))

    async def list_keys(self) -> list[Key]:
        return [Key.read(key) for key in await self.call("key.list", {})]

    async def current_key(self) -> Key:
        """What the key of this client may do."""
        return Key.read(await self.call("key.current"))

    async def revoke_key(self, name: str) -> None:
        await self.call("key.revoke", {"name": name})

    async def create_join_token(self, *, expires_in_seconds: Optional[int] = None) -> dict[str, Any]:
        """Creates a `token` for `hero-supervisor cluster join`, valid for 24 hours by default."""
        return dict(await self.call("token.create", _given({"expires_in_seconds": expires_in_seconds})))

    async def list_join_tokens(self) -> list[dict[str, Any]]:
        return list(await self.call("token.list", {}))

    async def revoke_join_token(self, token_id: str) -> None:
        await self.call("token.revoke", {"id": token_id})

    async def join_cluster(self, token_secret: str, node: str, claim: str, *, dry_run: bool = False) -> dict[str, Any]:
        """Reserves a node name and returns the cluster's credentials. Unlike `cluster join`, it writes no files."""
        params = {"token_secret": token_secret, "node": node, "claim": claim, "dry_run": dry_run}
        return dict(await self.call("cluster.join", params))

    async def discover(self) -> dict[str, Any]:
        """The OpenRPC document of the node."""
        return dict(await self.call("rpc.discover"))


def _names(names: Iterable[str]) -> list[str]:
    """Treats a string as one name instead of a sequence of letters."""
    return [names] if isinstance(names, str) else list(names)


def _outcomes(outcomes: list[dict[str, Any]], allow_partial: bool) -> list[dict[str, Any]]:
    refused = [outcome for outcome in outcomes if "error" in outcome]
    if refused and not allow_partial:
        first = min(refused, key=lambda one: (one["error"].get("data") or {}).get("cause") == "refused_with_others")
        problem = f"{len(refused)} of {len(outcomes)} jobs were refused, such as {first.get('id')}"
        raise PartialAnswer(f"{problem}: {first['error']['message']}", outcomes)
    return outcomes


def _retry_fields(timeout: Optional[float], skip_stopped: bool = False) -> dict[str, Any]:
    return _given({"timeout": timeout, "skip_stopped": skip_stopped or None})


def _with_offset(at: Union[datetime, str, None]) -> Optional[str]:
    """Unlike `write_time`, this keeps the date: in UTC it may be another."""
    return (at if at.tzinfo else at.astimezone()).isoformat() if isinstance(at, datetime) else at


def _period(name: str, first: Union[date, str], last: Union[date, str], rerun: bool) -> dict[str, Any]:
    return _given({"name": name, "from": str(first), "to": str(last), "rerun": rerun or None})


def _backfill(result: Mapping[str, Any]) -> Optional[Backfill]:
    return Backfill.read(result["backfill"]) if result.get("backfill") else None


def _given(params: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in params.items() if value is not None}


def _log_part(part: Mapping[str, Any]) -> LogPart:
    data = base64.b64decode(part["data"]) if part["encoding"] == "base64" else part["data"].encode()
    times = tuple(LogTime.read(each) for each in part["times"]) if "times" in part else None
    return LogPart(data, part["offset"], part["eof"], part["dropped"], part["attempt"], part.get("masked", 0), times)


def _event_page(page: Mapping[str, Any]) -> EventPage:
    events = [Event.read(event) for event in page["events"][:-1]]
    events += [Event.read({**event, "cursor": page["cursor"]}) for event in page["events"][-1:]]
    return EventPage(events, page["cursor"], tuple(page["gaps"]))
