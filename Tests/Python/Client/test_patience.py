"""For how long a client waits through an outage. A clock that only sleeping moves stands in for the real one."""

import asyncio
import contextlib
import types

import pytest
from fake import FakeNode, LeasingNode
from live_nodes import Sandbox

from hero_supervisor import App, CannotConnect, Client, ConnectionLost, Job, Unavailable, Worker
from hero_supervisor._sync.transport import Transport

CALLS = {
    "status": lambda client: client.status("j"),
    "submit": lambda client: client.submit(Job("r")),
    "run": lambda client: client.run(Job("r")),
    "result": lambda client: client.result("j"),
    "delete": lambda client: client.call("job.delete", {"job_id": "j"}),
    "task": lambda client: task_of(client).submit(1),
}
RESULTS = {
    "job.status": {"job_id": "j", "status": "queued"},
    "jobs.submit": [{"id": "j"}],
    **dict.fromkeys(["job.run", "job.result"], {"success": ""}),
    **dict.fromkeys(["jobs.create", "job.start", "job.delete", "list_runners"], []),
}


def task_of(client):
    app = App("r")
    app.client = client
    return app.task(abs)


@pytest.fixture
def clock(monkeypatch):
    def sleep(seconds):
        clock.now += seconds

    clock = types.SimpleNamespace(now=1000.0, monotonic=lambda: clock.now, sleep=sleep)
    for module in "_patience", "_task_sending", "_sync.calls":
        monkeypatch.setattr(f"hero_supervisor.{module}.time", clock)
    monkeypatch.setattr("hero_supervisor._sync.calls.sleep", sleep)
    return clock


@pytest.fixture
def node():
    with FakeNode({method: lambda params, result=result: result for method, result in RESULTS.items()}) as node:
        yield node


@pytest.fixture
def outage(monkeypatch, clock):
    """Makes calls fail for some seconds. Yields a function that returns the seconds that have passed."""

    @contextlib.contextmanager
    def during(seconds, error=None):
        start, exchange = clock.now, Transport._exchange

        def failing(*arguments):
            if clock.now < start + seconds:
                raise error or CannotConnect("refused")
            return exchange(*arguments)

        with monkeypatch.context() as patch:
            patch.setattr(Transport, "_exchange", failing)
            yield lambda: clock.now - start

    return during


@pytest.mark.parametrize("call", CALLS)
def test_a_call_waits_for_a_minute_once_a_node_has_answered(node, outage, call):
    with Client(node.endpoint, "") as client:
        client.list_runners()
        with outage(50):
            CALLS[call](client)
        with outage(1000) as elapsed:
            for _ in range(3):
                pytest.raises(CannotConnect, CALLS[call], client)
            assert elapsed() == pytest.approx(60, abs=1), "only the first call waits"
        client.list_runners()
        with outage(50):
            CALLS[call](client)


@pytest.mark.parametrize("patience", [0, 5, 300])
@pytest.mark.parametrize("call", CALLS)
def test_a_given_patience_replaces_the_minute(node, outage, call, patience):
    with Client(node.endpoint, "", patience=patience) as client:
        client.list_runners()
        with outage(1000) as elapsed:
            pytest.raises(CannotConnect, CALLS[call], client)
            assert elapsed() == pytest.approx(patience, abs=1)


@pytest.mark.parametrize("data, seconds", [({}, 60), ({"cause": "caller_limit"}, 5)])
def test_a_refusal_is_an_answer_but_a_full_quota_is_no_outage(node, clock, data, seconds):
    def refuse(params):
        raise Unavailable(-32009, "not now", {"retry_after_ms": 2500, **data})

    node.methods["jobs.create"], start = refuse, clock.now
    with Client(node.endpoint, "") as client:
        pytest.raises(Unavailable, client.create, Job("r"))
    assert clock.now - start == pytest.approx(seconds, abs=1)


@pytest.mark.parametrize("trace", ["records", "instance.lock"])
def test_only_a_directory_where_a_node_has_run_stands_for_an_answer(clock, trace):
    with Sandbox() as sandbox:
        socket, start = f"unix:{sandbox.path}/api.sock", clock.now
        for endpoint in socket, f"127.0.0.1:{sandbox.port()}":
            pytest.raises(CannotConnect, Client(endpoint, "").status, "j")
        assert clock.now == start
        (sandbox.path / trace).touch()
        pytest.raises(CannotConnect, Client(socket, "").status, "j")
        assert clock.now - start == pytest.approx(60, abs=1)


def test_probes_bounded_calls_and_unsafe_repeats_do_not_wait(node, outage):
    with Client(node.endpoint, "") as client:
        client.list_runners()
        with outage(50) as elapsed:
            for probe in client.cluster_status, client.cluster_problems, client.cluster_attention:
                pytest.raises(CannotConnect, probe)
            pytest.raises(CannotConnect, client.call, "list_runners", timeout=30)
            assert elapsed() == 0
        with outage(50, ConnectionLost("reset")) as elapsed:
            pytest.raises(ConnectionLost, CALLS["delete"], client)
            assert elapsed() == 0


def test_a_worker_learns_of_an_outage_immediately():
    async def fetch_twice():
        params = {"max": 1, "wait_seconds": 0}
        with LeasingNode() as node:
            client = Worker("r", endpoint=node.endpoint, key="")._client
            await client.call("work.fetch", params)
            await client.close()
        await asyncio.wait_for(client.call("work.fetch", params), 30)

    pytest.raises(CannotConnect, asyncio.run, fetch_twice())
