"""The methods of the API."""

from __future__ import annotations

import base64
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from datetime import datetime
from types import TracebackType
from typing import Any, Optional, Union

from .. import endpoints
from ..errors import WrongState
from ..types import (
    ENDED,
    ClusterStatus,
    Event,
    EventPage,
    Job,
    JobDetails,
    JobPage,
    JobStatus,
    Key,
    LogLine,
    LogPart,
    Member,
    RunnerStatus,
    write_time,
)
from .calls import LONGEST_WAIT, AsyncCalls
from .transport import AsyncTransport, log


class AsyncClient:
    """A client of a node, or of a cluster by several of its nodes.

    ::

        async with AsyncClient("http://127.0.0.1:8082", key="…") as client:
            print(await client.run(Job("demo", "echo hello")))

    Calls may be made at the same time; each takes a connection of its own.

    A node that cannot be reached, or is silent for `patience` seconds, makes the client ask the next one, as far as the
    call may be made twice. What a node cannot answer now is asked again for as long. `logging` has a warning of it,
    under the name `hero_supervisor`.

    :param endpoint: one or several of `HOST:PORT`, `http://HOST:PORT`, `https://HOST:PORT` and `unix:PATH`. Without any
        those of HERO_ENDPOINTS, else the node of this machine.
    :param key: a key of the API. Without one HERO_SECRET, else, for a node of this machine by its socket, the admin key
        in its data directory. `""` sends none.
    :param ca_file: the authorities that are believed at `https://`, as PEM; else HERO_CA_FILE, else the system's.
    :param tls_certificate: this client's certificate, for nodes that ask for one, as PEM; else HERO_TLS_CERTIFICATE.
    :param tls_key: the file of its key; else HERO_TLS_KEY.
    """

    def __init__(
        self,
        endpoint: Union[str, Sequence[str], None] = None,
        key: Optional[str] = None,
        *,
        ca_file: Optional[str] = None,
        tls_certificate: Optional[str] = None,
        tls_key: Optional[str] = None,
        patience: float = 5,
    ) -> None:
        found, key = endpoints.find(endpoint, key)
        is_secure = any(endpoint.is_secure for endpoint in found)
        tls = endpoints.tls_context(ca_file, tls_certificate, tls_key) if is_secure else None
        self._calls = AsyncCalls(AsyncTransport(found, key, tls, patience))

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(
        self, kind: Optional[type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]
    ) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the connections that rest; the client may be used again all the same."""
        await self._calls.close()

    # Any method

    async def call(self, method: str, params: Any = None, *, timeout: Optional[float] = None) -> Any:
        """Calls any method of the API, and returns its result as JSON.

        Where it waits for a job, `run` and `result` do more: they go on when a node is lost.

        :param params: a list or a dictionary, as docs/protocol.md has them.
        :param timeout: seconds for all of it; without one a call ends when nodes are silent.
        """
        return (await self._calls.answer(method, params, timeout)).value

    # Jobs

    async def run(self, job: Job, *, wait_seconds: Optional[float] = None) -> str:
        """Runs a job, waits for it across the loss of any node, and returns what it wrote or answered.

        The same job again, by its id, runs nothing twice and answers the same.

        :param wait_seconds: for how long; after that it raises `NotFinished`, and the job goes on.
        :raise JobFailed: when the job ends without success.
        """
        return await self._calls.wait_for_job("job.run", {"job": job.to_json()}, job.id, wait_seconds)

    async def result(self, job_id: str, *, wait_seconds: Optional[float] = None) -> str:
        """Waits for a job as `run` does, and returns its result."""
        return await self._calls.wait_for_job("job.result", {"job_id": job_id}, job_id, wait_seconds)

    async def submit(self, job: Job) -> str:
        """Creates and starts a job without waiting for it, and returns its id. Again it runs nothing twice."""
        await self.create(job)
        try:
            await self.start(job.id)
        except WrongState as error:
            if error.data.get("status") not in ENDED:
                raise
            # It was started before, perhaps by a call whose answer was lost, and has ended by now.
        return job.id

    async def submit_many(
        self, jobs: Iterable[Job], *, start: bool = True, atomic: bool = False
    ) -> list[dict[str, Any]]:
        """Creates up to 10,000 jobs, and starts them in this order.

        Returns for each `{"id"}`, with an `error` as the API writes it if it was refused.

        :param atomic: whether none is created if one is refused.
        """
        params: dict[str, Any] = {"jobs": [job.to_json() for job in jobs], "start": start}
        if atomic:
            params["atomic"] = True
        return list(await self.call("jobs.submit", params))

    async def start_many(self, job_ids: Iterable[str]) -> list[dict[str, Any]]:
        """Queues jobs that were created, and answers as `submit_many`."""
        return list(await self.call("jobs.start", {"ids": list(job_ids)}))

    async def stop_matching(self, filters: Mapping[str, Any], *, dry_run: bool = False) -> dict[str, Any]:
        """Stops all jobs that match the filters, which are those of `jobs`: unfinished ones, if no `status` is among them.

        Returns their `ids`, those that were `refused`, each with its `error`, and whether there are `more`: one call takes
        10,000. With `dry_run` it only tells which jobs they are.
        """
        return await self._act("jobs.stop", filters, dry_run)

    async def retry_matching(self, filters: Mapping[str, Any], *, dry_run: bool = False) -> dict[str, Any]:
        """Queues all jobs again that failed and match; else as `stop_matching`."""
        return await self._act("jobs.retry", filters, dry_run)

    async def delete_matching(self, filters: Mapping[str, Any], *, dry_run: bool = False) -> dict[str, Any]:
        """Forgets all jobs that have ended and match; else as `stop_matching`."""
        return await self._act("jobs.delete", filters, dry_run)

    async def _act(self, method: str, filters: Mapping[str, Any], dry_run: bool) -> dict[str, Any]:
        written = {name: write_time(value) for name, value in filters.items()}
        return dict(await self.call(method, {"filter": written, "dry_run": dry_run}))

    async def create(self, job: Job) -> str:
        """Records a job, and returns its id; `start` queues it."""
        return str(await self.call("jobs.create", {"job": job.to_json()}))

    async def start(self, job_id: str) -> None:
        """Queues a job that was created. One that is queued or runs stays as it is."""
        await self.call("job.start", {"job_id": job_id})

    async def stop(self, job_id: str) -> None:
        """Ends a job, which fails with `stopped`, and returns when it has ended."""
        await self.call("job.stop", {"job_id": job_id})

    async def retry(self, job_id: str) -> None:
        """Queues a job that has ended for another attempt."""
        await self.call("job.retry", {"job_id": job_id})

    async def delete(self, job_id: str) -> None:
        """Forgets a job that does not run."""
        await self.call("job.delete", {"job_id": job_id})

    async def status(self, job_id: str) -> JobStatus:
        return JobStatus.read(await self.call("job.status", {"job_id": job_id}))

    async def get(self, job_id: str) -> JobDetails:
        """A job with all that is known of it: where it is, why it waits, each of its attempts."""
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
    ) -> AsyncIterator[JobDetails]:
        """The jobs that match all filters, newest first, read as they are asked for.

        :param fields: names of fields to show; else all but payload, variables and result.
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
                cursor=cursor,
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
    ) -> JobPage:
        """One page of `jobs`.

        :param view: `summary`, or `full` for all fields.
        :param cursor: the `next` of the page before.
        :param limit: at most so many jobs, up to 1000.
        """
        filters = {
            "runner": runner,
            "status": status,
            "caller_id": caller_id,
            "context_id": context_id,
            "created_from": write_time(created_from),
            "created_before": write_time(created_before),
            "fields": None if fields is None else list(fields),
            "view": view,
            "cursor": cursor,
            "limit": limit,
        }
        answer = await self._calls.answer("jobs.query", _given(filters))
        jobs = [JobDetails.read(job) for job in answer.value["jobs"]]
        return JobPage(jobs, answer.value["next"], answer.unreachable)

    async def list_jobs(self) -> list[Job]:
        """All jobs with all their fields, in one answer; `jobs` reads many of them page by page."""
        return [Job.read(job) for job in await self.call("jobs.list")]

    # What jobs write, and what happens to them

    async def logs(
        self,
        job_id: str,
        *,
        stream: str = "stdout",
        follow: bool = False,
        tail: Optional[int] = None,
        attempt: Optional[int] = None,
    ) -> AsyncIterator[bytes]:
        """What a job wrote, in pieces as they come.

        A job that is started again, as after the loss of its node, begins its output anew; a warning says so.

        :param stream: `stdout` or `stderr`.
        :param follow: go on until the job has ended, across the loss of any node.
        :param tail: begin with so many last lines.
        :param attempt: the output of this attempt only; else of the last one, and of those that follow it.
        """
        offset, last = 0, 0
        while True:
            params = {"job_id": job_id, "stream": stream, "offset": offset, "tail": tail, "attempt": attempt}
            if follow:
                part = _log_part(await self._calls.follow("job.logs", _given({**params, "wait_seconds": LONGEST_WAIT})))
            else:
                part = _log_part(await self.call("job.logs", _given(params)))
            tail = None
            if part.attempt != last and offset > 0:
                log.warning("job %s was started again (attempt %d); its output begins anew", job_id, part.attempt)
                offset, last = 0, part.attempt
                continue
            offset, last = part.offset, part.attempt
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
    ) -> LogPart:
        """One part of what a job wrote, from `offset` on."""
        params = {"job_id": job_id, "stream": stream, "offset": offset, "limit": limit, "tail": tail, "attempt": attempt}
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
        """What happens to the jobs of the whole cluster: each event once, whichever nodes are lost meanwhile.

        Events of a node that is away come when it is back.

        :param after: the `cursor` of an event, or of `list_events`, after which to go on; else from the first step of
            the iteration on.
        :param kinds: such as `job.failed`.
        :raise WrongState: when the next events are not kept any more (`retention.events`); `data["oldest"]` is the
            cursor of the oldest that are.
        """
        if after is None:
            after = (await self.list_events(limit=1)).cursor
        filters = {"kinds": kinds and list(kinds), "job": job, "runner": runner, "caller_id": caller_id}
        gaps: tuple[str, ...] = ()
        while True:
            params = {**filters, "after": after, "limit": 1000, "wait_seconds": LONGEST_WAIT}
            page = _event_page(await self._calls.follow("events.list", _given(params)))
            if page.gaps != gaps and page.gaps:
                log.warning("events of %s are missing until it is back", ", ".join(page.gaps))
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
        """The events after a cursor, or the last ones, and the cursor with which to go on."""
        filters = {"kinds": kinds and list(kinds), "job": job, "runner": runner, "caller_id": caller_id}
        params = {**filters, "after": after, "limit": limit, "wait_seconds": wait_seconds}
        return _event_page(await self.call("events.list", _given(params)))

    # Runners

    async def list_runners(self) -> list[str]:
        return list(await self.call("list_runners"))

    async def register_runner(self, name: str, queue: Optional[str] = None) -> None:
        """Makes a runner, which starts by itself.

        :param queue: the queue that it drains, alone or with others; else one of its own name.
        """
        await self.call("register_runner", {"name": name, "queue": queue or name})

    async def remove_runner(self, name: str) -> None:
        """Forgets a runner; its jobs that have not ended fail."""
        await self.call("remove_runner", [name])

    async def start_runner(self, name: str) -> None:
        await self.call("start_runner", [name])

    async def stop_runner(self, name: str, *, force: bool = False) -> None:
        """Has a runner take no more jobs, and returns when those that run have ended; `force` stops them."""
        await self.call("stop_runner", [name, force])

    async def start_all_runners(self) -> dict[str, str]:
        """Starts all runners; says of each `success`, or why not."""
        return dict(await self.call("start_all"))

    async def stop_all_runners(self, *, force: bool = False) -> dict[str, str]:
        """Stops all runners; says of each `success`, or why not."""
        return dict(await self.call("stop_all", [force]))

    async def runner_settings(self, name: str) -> dict[str, Any]:
        """How a runner works, as the API writes it."""
        return dict(await self.call("runner.get", [name]))

    async def update_runner(self, name: str, **settings: Any) -> dict[str, Any]:
        """Changes how a runner works, at once: `concurrency`, `retry_on` … `None` takes back what was said."""
        return dict(await self.call("runner.update", {"name": name, **settings}))

    async def pause_runner(self, name: str) -> None:
        """Has a runner take jobs and start none, until it is resumed."""
        await self.call("runner.pause", {"name": name})

    async def resume_runner(self, name: str) -> None:
        await self.call("runner.resume", {"name": name})

    async def runner_status(self, name: str) -> RunnerStatus:
        return RunnerStatus.read(await self.call("get_runner_status", [name]))

    async def runner_logs(self, name: str, lines: int = 100) -> list[LogLine]:
        """The last lines that the jobs of a runner wrote, the oldest first."""
        return [LogLine.read(line) for line in await self.call("get_runner_logs", [name, lines])]

    async def runner_statuses(self) -> list[RunnerStatus]:
        return [RunnerStatus.read(status) for status in await self.call("get_all_runner_status")]

    async def runner_states(self) -> dict[str, str]:
        """The state of each runner by its name."""
        return dict(await self.call("get_all_status"))

    async def move_runner(self, name: str, node: str) -> None:
        """Gives a runner, with its queue, to another node."""
        await self.call("runner.move", {"name": name, "node": node})

    # Schedules, as the API writes them

    async def create_schedule(self, name: str, job: Mapping[str, Any], **timing: Any) -> dict[str, Any]:
        """Runs a job again and again.

        :param job: `runner` and `payload`, and what else a job has but an id and times.
        :param timing: `cron` with a `time_zone`, or `every_seconds`; `jitter_seconds`, `overlap`, `catch_up`.
        """
        return dict(await self.call("schedule.create", {"name": name, "job": dict(job), **timing}))

    async def update_schedule(self, name: str, **changes: Any) -> dict[str, Any]:
        """Changes what is given; all else stays."""
        return dict(await self.call("schedule.update", {"name": name, **changes}))

    async def schedules(self) -> list[dict[str, Any]]:
        return list(await self.call("schedule.list"))

    async def schedule(self, name: str) -> dict[str, Any]:
        return dict(await self.call("schedule.get", [name]))

    async def pause_schedule(self, name: str) -> None:
        await self.call("schedule.pause", {"name": name})

    async def resume_schedule(self, name: str) -> None:
        await self.call("schedule.resume", {"name": name})

    async def delete_schedule(self, name: str) -> None:
        """Forgets a schedule; its jobs stay."""
        await self.call("schedule.delete", {"name": name})

    async def trigger_schedule(self, name: str) -> str:
        """Runs a schedule's job now, and returns its id."""
        return str(await self.call("schedule.trigger", {"name": name}))

    # The cluster

    async def members(self) -> list[Member]:
        """The nodes of the cluster, those that are gone too until they are forgotten."""
        return [Member.read(member) for member in await self.call("cluster.members")]

    async def cluster_status(self) -> ClusterStatus:
        return ClusterStatus.read(await self.call("cluster.status"))

    async def node_history(self, node: Optional[str] = None) -> dict[str, Any]:
        """The last hour of the jobs of a node, or of all nodes: lists with a number for each minute."""
        return dict(await self.call("node.history", [node] if node else []))

    async def webhooks(self) -> list[dict[str, Any]]:
        """The servers that are told of the ends of jobs, and what became of their messages, for each node."""
        return [dict(webhook) for webhook in await self.call("webhook.list")]

    async def drain_node(self, node: str, *, undo: bool = False) -> None:
        """Moves the runners of a node to its peers, as before maintenance; `undo` lets it take runners again."""
        await self.call("node.drain", {"node": node, "undo": undo})

    async def forget_node(self, node: str) -> None:
        """Forgets a node that is gone for good, with the jobs that only it has."""
        await self.call("cluster.forget", {"node": node})

    async def confirm_clock(self) -> int:
        """Says that the clock of the node that answers is right; returns by how many seconds its date had leapt."""
        return int((await self.call("store.confirm_clock", {}))["confirmed_seconds"])

    # Keys

    async def create_key(
        self,
        name: str,
        scopes: Sequence[str],
        *,
        runners: Optional[Sequence[str]] = None,
        expires_at: Union[datetime, str, None] = None,
        caller_id: Optional[str] = None,
    ) -> Key:
        """Makes a key; its `key` is answered this once.

        :param scopes: of `admin`, `user`, `register`, `read` and `worker`.
        :param runners: the runners whose jobs it may see and touch; else all.
        :param caller_id: the only one that its jobs may have; else any.
        """
        limits = {"runners": None if runners is None else list(runners), "expires_at": write_time(expires_at)}
        limits["caller_id"] = caller_id
        return Key.read(await self.call("key.create", {"name": name, "scopes": list(scopes), **_given(limits)}))

    async def list_keys(self) -> list[Key]:
        return [Key.read(key) for key in await self.call("key.list", {})]

    async def current_key(self) -> Key:
        """What the key of this client may do."""
        return Key.read(await self.call("key.current"))

    async def revoke_key(self, name: str) -> None:
        await self.call("key.revoke", {"name": name})

    async def discover(self) -> dict[str, Any]:
        """The OpenRPC document of the node."""
        return dict(await self.call("rpc.discover"))


def _given(params: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in params.items() if value is not None}


def _log_part(part: Mapping[str, Any]) -> LogPart:
    data = base64.b64decode(part["data"]) if part["encoding"] == "base64" else part["data"].encode()
    return LogPart(data, part["offset"], part["eof"], part["dropped"], part["attempt"])


def _event_page(page: Mapping[str, Any]) -> EventPage:
    events = [Event.read(event) for event in page["events"][:-1]]
    events += [Event.read({**event, "cursor": page["cursor"]}) for event in page["events"][-1:]]
    return EventPage(events, page["cursor"], tuple(page["gaps"]))
