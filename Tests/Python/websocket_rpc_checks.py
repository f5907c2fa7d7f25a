#!/usr/bin/python3
"""What a client of JSON-RPC over WebSocket sees of a node.

    websocket_rpc_checks.py CASE ws://HOST:PORT KEY…

The tests of the node start it (RPCWebSocketsTests). It needs Debian's python3-websockets.
"""

import asyncio
import base64
import json
import sys
import tempfile

import websockets

name, url, *keys = sys.argv[1:]


def connect(path="/", key=None, protocols=None, **options):
    headers = {"Authorization": f"Bearer {key}"} if key else {}
    return websockets.connect(url + path, extra_headers=headers, subprotocols=protocols, max_size=None, **options)


def request(number, method, params=None):
    call = {"jsonrpc": "2.0", "method": method, "params": params or []}
    return call if number is None else {**call, "id": number}


async def ask(client, *call):
    await client.send(json.dumps(request(*call)))
    answer = await receive(client)
    assert answer["id"] == call[0], answer
    return answer


async def receive(client):
    return json.loads(await asyncio.wait_for(client.recv(), 60))


def job(number, payload):
    fields = {"id": f"j{number}", "caller_id": "c", "context_id": "x", "payload": payload, "runner": "r"}
    return {"job": {**fields, "executor": "shell", "timeout": 60, "env_vars": {}, "created_at": "", "updated_at": ""}}


async def calls():
    for path in "/", "/rpc", "/ws", "/ws?x=1":
        async with connect(path) as client:
            assert (await ask(client, 1, "list_runners"))["result"] == ["r"]
    async with connect() as client:
        assert (await ask(client, "a", "nothing"))["error"]["code"] == -32601
        await client.send("{")
        assert (await receive(client))["error"]["code"] == -32700
        # A notification has no answer; the next is the batch's.
        await client.send(json.dumps(request(None, "list_runners")))
        await client.send(json.dumps([request(1, "list_runners"), request(None, "list_runners"), request(2, "nothing")]))
        answers = {answer["id"]: answer for answer in await receive(client)}
        assert answers[1]["result"] == ["r"] and answers[2]["error"]["code"] == -32601 and len(answers) == 2


async def concurrent_calls():
    async with connect(key=keys[1]) as client:
        await ask(client, 1, "jobs.create", job(1, "sleep 1000"))
        for number in 2, 3:
            await client.send(json.dumps(request(number, "job.result", ["j1"])))
        assert (await ask(client, 4, "list_runners"))["result"] == ["r"]
        await ask(client, 5, "job.start", {"job_id": "j1"})
        await client.send(json.dumps(request(6, "job.stop", {"job_id": "j1"})))
        answers = {answer["id"]: answer["result"] for answer in [await receive(client) for _ in range(3)]}
        assert answers[6] is None and answers[2] == answers[3] == {"error": "stopped"}, answers


async def large_messages():
    async with connect(key=keys[1]) as client:
        for number in range(10):
            # The two jobs conflict, so the one that begins second is refused.
            await client.send(json.dumps(request("large", "jobs.create", job(number, "first"))) + " " * 2_000_000)
            await client.send(json.dumps(request("small", "jobs.create", job(number, "second"))))
            answers = {answer["id"]: answer for answer in [await receive(client) for _ in range(2)]}
            assert "result" in answers["large"] and "error" in answers["small"], answers
        # Neither a large call that waits nor one that is rejected holds up the next.
        await client.send(json.dumps(request(1, "job.result", ["j0"])) + " " * 300_000)
        for text in "{" + " " * 300_000, json.dumps([1] * 100_000):
            await client.send(text)
            assert "error" in await receive(client)
        assert (await ask(client, 2, "list_runners"))["result"] == ["r"]


async def steering():
    async with connect(key=keys[0]) as client, connect(key=keys[0]) as watcher:
        await ask(watcher, 1, "cluster.subscribe")
        for method, event, name, fields in (
                ("runner.pause", "runner.paused", "r", {}), ("runner.update", "runner.updated", "r", {"concurrency": 2}),
                ("runner.resume", "runner.resumed", "r", {}),
                ("schedule.create", "schedule.created", "s", {"cron": "@yearly", "job": {"runner": "r", "payload": ""}}),
                ("schedule.pause", "schedule.paused", "s", {}),
                ("schedule.update", "schedule.updated", "s", {"overlap": "skip"}),
                ("schedule.resume", "schedule.resumed", "s", {}), ("schedule.delete", "schedule.deleted", "s", {})):
            assert "result" in await ask(client, 1, method, {"name": name, **fields})
            told = (await receive(watcher))["params"]["result"]
            assert told["event"] == event and told[event.split(".")[0]] == name, told


async def work():
    async with connect(key=keys[0]) as client, connect(key=keys[0]) as worker:
        await ask(client, 1, "runner.update", {"name": "r", "workers": "remote"})
        await worker.send(json.dumps(request(1, "work.fetch", {"runner": "r", "worker": "w", "wait_seconds": 60})))
        await client.send(json.dumps(request(2, "job.run", job(1, "payload"))))
        [leased] = (await receive(worker))["result"]
        assert "result" in await ask(worker, 2, "work.renew", {"leases": [leased["lease"]]})
        assert "result" in await ask(worker, 3, "work.finish", {"lease": leased["lease"], "success": "done"})
        assert (await receive(client))["result"] == {"success": "done"}


async def too_many_calls():
    async with connect(key=keys[1]) as client:
        await client.send(json.dumps(request(0, "jobs.create", job(0, "true"))))
        await receive(client)
        for number in range(1, 65):
            await client.send(json.dumps(request(number, "job.result", ["j0"])))
        refused = await ask(client, 65, "list_runners")
        assert refused["error"]["code"] == -32009, refused
        async with connect(key=keys[1]) as other:
            await ask(other, 1, "job.start", {"job_id": "j0"})
        answers = [await receive(client) for _ in range(64)]
        assert {answer["id"] for answer in answers} == set(range(1, 65))
        # A burst of short calls waits for its places.
        for number in range(1000):
            await client.send(json.dumps(request(number, "list_runners")))
        answers = [await receive(client) for _ in range(1000)]
        assert all(answer.get("result") == ["r"] for answer in answers)


async def long_list():
    async with connect(key=keys[1]) as client:
        for number in range(40):
            await client.send(json.dumps(request(number, "jobs.create", job(number, "#" * 20_000))))
        for _ in range(40):
            await receive(client)
        answer = await ask(client, 1, "jobs.list")
        assert len(answer["result"]) == 40
        # A large message needs a key as well, which the connection has shown.
        assert (await ask(client, 2, "list_runners", ["#" * 100_000]))["error"]["code"] == -32602


async def not_text():
    async with connect() as client:
        await client.send(b"{}")
        await client.wait_closed()
        assert client.close_code == 1003, client.close_code


async def foreign_page():
    try:
        async with connect(origin="https://evil.example"):
            raise AssertionError("a page of another site may call")
    except websockets.InvalidStatusCode as error:
        assert error.status_code == 403, error
    async with connect(origin=url.replace("ws:", "http:")) as client:
        await ask(client, 1, "list_runners")


async def keys_():
    def offer(key):
        return ["hero.jsonrpc", "hero.key." + base64.urlsafe_b64encode(key.encode()).decode().rstrip("=")]

    async def code(client, params=None):
        return (await ask(client, 1, "get_all_status", params)).get("error", {}).get("code")

    async with connect() as client:
        assert await code(client) == -32001
        assert await code(client, {"secret": keys[0]}) is None
        # It was that call's.
        assert await code(client) == -32001
        # Nothing is built of a large message without a key.
        refused = await ask(client, 7, "jobs.create", {"secret": "wrong", **job(1, "#" * 100_000)})
        assert refused["error"]["code"] == -32001, refused
        assert (await ask(client, 8, "jobs.create", {"secret": keys[1], **job(1, "#" * 100_000)}))["result"] == "j1"
    async with connect(key=keys[0]) as client:
        assert await code(client) is None
    async with connect(key="wrong") as client:
        assert await code(client) == -32001
    async with connect(protocols=offer(keys[0])) as client:
        assert client.subprotocol == "hero.jsonrpc", client.subprotocol
        assert await code(client) is None
    async with connect(protocols=offer("wrong")) as client:
        assert await code(client) == -32001


async def subscriptions():
    async with connect() as client:
        await client.send(json.dumps([request(1, "count.subscribe", [3]), request(2, "count.subscribe", [2])]))
        first, second = [answer["result"] for answer in sorted(await receive(client), key=lambda answer: answer["id"])]
        assert isinstance(first, str) and first != second
        events = [await receive(client) for _ in range(5)]
        assert all(event["method"] == "count.event" and "id" not in event for event in events), events
        for id, last in (first, 3), (second, 2):
            got = [event["params"]["result"] for event in events if event["params"]["subscription"] == id]
            assert got == list(range(1, last + 1)), events
        assert (await ask(client, 3, "count.unsubscribe", [first]))["result"] is True
        assert (await ask(client, 4, "count.unsubscribe", [first]))["result"] is False
        async with connect() as other:
            assert (await ask(other, 5, "count.unsubscribe", [second]))["result"] is False
    # One that never reads: its connection ends all the same.
    async with connect() as client:
        await ask(client, 1, "count.subscribe", [100_000])


async def feeds():
    """What happens to jobs and runners is told as it happens, with what a job writes."""
    admin = keys[0]

    async def events(client, number):
        while True:
            message = await receive(client)
            if message.get("params", {}).get("subscription") == number:
                yield message["params"]["result"]

    async with connect(key=admin) as client, connect(key=admin) as other, connect(key=admin) as third, \
            connect(key=admin) as caller:
        every = (await ask(client, 1, "events.subscribe", [{"kinds": ["job.started", "job.completed"]}]))["result"]
        changes = (await ask(third, 1, "cluster.subscribe"))["result"]
        directory = tempfile.TemporaryDirectory()
        gate = f"{directory.name}/go"
        payload = f"echo one; until [ -e {gate} ]; do sleep 0.02; done; echo two; echo no >&2"
        assert (await ask(caller, 1, "jobs.create", job(1, payload)))["result"] == "j1"
        told = (await ask(other, 2, "job.subscribe", ["j1"]))["result"]
        await ask(caller, 3, "job.start", [{"job_id": "j1"}])
        seen, output = [], {"stdout": "", "stderr": ""}
        async for event in events(other, told):
            if event["event"] == "job.output":
                # As it comes, and not at the end.
                assert output["stdout"] or event["data"] == "one\n", event
                assert event["offset"] == len(output[event["stream"]]) and event["attempt"] == 1, event
                output[event["stream"]] += event["data"]
            else:
                seen.append(event["event"])
            if output["stdout"] and "job.started" in seen:
                open(gate, "w").close()
            if event["event"] == "job.completed":
                break
        assert seen == ["job.created", "job.queued", "job.started", "job.completed"], seen
        assert output == {"stdout": "one\ntwo\n", "stderr": "no\n"}, output
        kinds, cursor = [], None
        async for event in events(client, every):
            assert event["job"] == "j1" and event["node"] == "n1", event
            kinds.append(event["event"])
            cursor = event.get("cursor", cursor)
            if len(kinds) == 2:
                break
        assert kinds == ["job.started", "job.completed"] and cursor, kinds
        # Of an ended job all is told at once.
        again = (await ask(other, 4, "job.subscribe", ["j1"]))["result"]
        last = [event["event"] async for event in until(events(other, again), "job.completed")]
        assert last == ["job.output", "job.output", "job.completed"], last
        await ask(caller, 5, "register_runner", [{"secret": admin, "name": "new", "queue": "q2"}])
        await ask(caller, 6, "stop_runner", ["new", False])
        runners = [event["event"] async for event in until(events(third, changes), "runner.stopped")]
        assert runners == ["runner.registered", "runner.stopped"], runners
        # Another connection goes on where this one was.
        await ask(caller, 7, "job.run", job(2, "true"))
        async with connect(key=admin) as late:
            rest = (await ask(late, 1, "events.subscribe", [{"after": cursor}]))["result"]
            kinds = [event["event"] async for event in until(events(late, rest), "job.completed")]
            assert kinds == ["job.created", "job.queued", "job.started", "job.completed"], kinds


async def revoked_key():
    """Who subscribed with a key that is revoked hears no more."""
    admin = keys[0]
    async with connect(key=admin) as caller:
        made = await ask(caller, 1, "key.create", [{"secret": admin, "name": "temporary", "scopes": ["read"]}])
        async with connect(key=made["result"]["key"]) as client:
            await ask(client, 1, "events.subscribe", [{"kinds": ["job.completed"]}])
            await ask(caller, 2, "job.run", job(1, "true"))
            assert (await receive(client))["params"]["result"]["job"] == "j1"
            await ask(caller, 3, "key.revoke", [{"secret": admin, "name": "temporary"}])
            await ask(caller, 4, "job.run", job(2, "true"))
            message = await receive(client)
            assert message["params"]["error"]["code"] == -32001, message


async def until(events, last):
    async for event in events:
        yield event
        if event["event"] == last:
            return


async def many_events():
    """Events are no calls: a key that may make one in a second hears of all."""
    async with connect(key=keys[1]) as client, connect(key=keys[0]) as admin:
        assert "result" in await ask(client, 1, "events.subscribe", {"kinds": ["job.completed"]})
        jobs = [{**job(number, "")["job"], "executor": "echo"} for number in range(30)]
        await ask(admin, 1, "jobs.submit", {"jobs": jobs})
        heard = {(await receive(client))["params"]["result"]["job"] for _ in jobs}
        assert heard == {job["id"] for job in jobs}, heard


async def idle():
    def resident():
        with open(f"/proc/{keys[0]}/status") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("VmRSS"))

    async def open_clients(count):
        clients = [await connect() for _ in range(count)]
        for client in clients:
            await ask(client, 1, "list_runners")
        return clients

    first = await open_clients(200)
    before = resident()
    clients = await open_clients(1000)
    each = (resident() - before) / 1000
    print(f"an idle WebSocket connection takes {each:.1f} KiB")
    for client in first + clients:
        await ask(client, 2, "list_runners")
    await asyncio.gather(*(client.close() for client in first + clients))
    assert each <= 20, each


asyncio.run(asyncio.wait_for({"keys": keys_}.get(name, globals()[name])(), 240))
