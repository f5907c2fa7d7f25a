"""What the users of a machine may do without a key on a node that has no configuration."""

import asyncio
import contextlib
import ctypes
import http.client
import json
import os
import shutil
import signal
import socket

import pytest
import websockets
from harness import TRAITS
from live_nodes import BINARY, PATIENCE, Node, Sandbox, job, wait_for

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root may act as other users")
ROOT_USER, OWNER, STRANGER = 0, 60001, 60002
HARMLESS = {"list_runners", "job.status", "get_runner_status", "get_all_runner_status", "get_all_status"}
UNAUTHORIZED = -32001


def connect(node, uid, family=socket.AF_INET, host="127.0.0.1"):
    """A socket belongs to the file system user of the thread that makes it."""
    libc = ctypes.CDLL(None)
    libc.setfsuid(uid)
    try:
        link = socket.socket(family)
    finally:
        libc.setfsuid(ROOT_USER)
    link.settimeout(PATIENCE)
    link.connect((host, node.port))
    return link


def request(method, **params):
    return json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})


def post(body):
    head = f"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
    return f"{head}\r\n\r\n{body}".encode()


def receive(link):
    response = http.client.HTTPResponse(link)
    response.begin()
    return response.status, response.read().decode()


def call(link, method, **params):
    link.sendall(post(request(method, **params)))
    return json.loads(receive(link)[1])


def get(node, uid, path):
    with connect(node, uid) as link:
        link.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        return receive(link)


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        for name in ("hero-supervisor", "hero-launcher"):
            shutil.copy(BINARY.parent / name, sandbox.path)
        node = Node(sandbox, sandbox.path / "hero-supervisor", "n1", {"auth": {}, "runners": [{"name": "default"}]})
        node.data.mkdir(0o700)
        for path in node.data, node.config:
            os.chown(path, OWNER, OWNER)
        node.start(["setpriv", f"--reuid={OWNER}", f"--regid={OWNER}", "--clear-groups"])
        node.key = (node.data / "admin.secret").read_text().strip()
        dump = job("dump", "default", "true", env_vars={"PGPASSWORD": "Hush"})
        assert "result" in node.respond("job.run", {"job": dump}, node.key)
        yield node


def test_another_user_gets_only_the_harmless_methods(node):
    with connect(node, STRANGER) as link:
        # Subscriptions need a WebSocket.
        names = [name for name, traits in TRAITS.items() if traits.get("open") and "subscribe" not in name]
        allowed = {name for name in names if call(link, name).get("error", {}).get("code") != UNAUTHORIZED}
        assert allowed == HARMLESS
        assert call(link, "job.status", job_id="dump")["result"]["status"] == "completed"
        assert "result" in call(link, "rpc.discover")
        message = call(link, "jobs.list")["error"]["message"]
        assert f"from uid {STRANGER}" in message and f"(uid {OWNER})" in message and "auth.open_methods" in message
        assert "Hush" in str(call(link, "jobs.list", secret=node.key)["result"])
    assert get(node, STRANGER, "/metrics")[0] == 200
    assert get(node, STRANGER, "/artifacts?job=dump&path=a")[0] == 401


@pytest.mark.parametrize("uid", [OWNER, ROOT_USER])
def test_the_node_s_user_and_root_need_no_key(node, uid):
    # Java reaches IPv4 addresses through IPv6 sockets.
    for address in (), (socket.AF_INET6, "::ffff:127.0.0.1"):
        with connect(node, uid, *address) as link:
            assert all("Hush" in str(call(link, "jobs.list")["result"]) for _ in range(2))


def test_a_websocket_has_the_rights_of_its_user(node):
    async def responses(uid):
        url = f"ws://{node.address}/ws"
        async with websockets.connect(url, sock=connect(node, uid), open_timeout=PATIENCE) as link:
            found = []
            for method in "list_runners", "jobs.list", "events.subscribe":
                await link.send(request(method))
                found.append(json.loads(await link.recv()).get("error", {}).get("code"))
            return found

    assert asyncio.run(responses(STRANGER)) == [None, UNAUTHORIZED, UNAUTHORIZED]
    assert asyncio.run(responses(OWNER)) == [None, None, None]


@contextlib.contextmanager
def paused(node):
    node.process.send_signal(signal.SIGSTOP)
    try:
        os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def test_a_closed_socket_does_not_pass_for_root_s(node):
    def calls():
        return [line for line in get(node, OWNER, "/metrics")[1].splitlines() if '"remove_runner"' in line]

    before = calls()
    with paused(node), connect(node, STRANGER) as link:
        link.sendall(post(request("remove_runner", actor_id="default")))
    wait_for("the call", lambda: calls() != before)
    with connect(node, OWNER) as link:
        assert call(link, "list_runners")["result"] == ["default"]


@pytest.mark.parametrize("uid", [OWNER, STRANGER])
def test_a_client_that_has_finished_sending_is_still_known(node, uid):
    with paused(node):
        link = connect(node, uid)
        link.sendall(post(request("jobs.list")))
        link.shutdown(socket.SHUT_WR)
    with link:
        assert ("Hush" if uid == OWNER else f"from uid {STRANGER}") in receive(link)[1]


def test_over_ipv6(sandbox):
    node = Node(sandbox, BINARY, "n1", {"auth": {}})
    node.address = node.variables["HERO_API_LISTEN"] = f"[::1]:{node.port}"
    node.start()
    for uid in ROOT_USER, STRANGER:
        with connect(node, uid, socket.AF_INET6, "::1") as link:
            assert ("result" in call(link, "jobs.list")) == (uid == ROOT_USER)


def test_open_methods_true_serves_every_user(sandbox):
    node = Node(sandbox, BINARY, "n1", {"auth": {"open_methods": True}}).start()
    with connect(node, STRANGER) as link:
        assert call(link, "jobs.list")["result"] == []
