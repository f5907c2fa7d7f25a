"""Old and new nodes share one cluster's alerts, and continue from each other's records."""

import http.server
import json
import secrets
import threading
from collections import Counter

from live_nodes import BINARY, Node, Sandbox, wait_for

EVENTS = ["node.failed", "schedule.failing", "schedule.missed"]
PROBLEMS = ["problem.opened", "problem.resolved"]
HOOKS = {"events": EVENTS, "problems": PROBLEMS, "both": EVENTS + PROBLEMS}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        data = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
        subject = data.get("subject") or data.get("schedule") or data["node"]
        self.server.received.append((self.path[1:], data["event"], subject))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def opening(event, subject):
    return [("events", event, subject), ("both", event, subject), ("problems", "problem.opened", subject)]


def resolution(subject):
    return [(hook, "problem.resolved", subject) for hook in ("problems", "both")]


class Scene:
    def __init__(self, sandbox, store, binaries):
        self.server = sandbox.enter_context(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        self.server.received, self.expected = [], Counter()
        threading.Thread(target=self.server.serve_forever, args=[0.05], daemon=True).start()
        sandbox.callback(self.server.shutdown)
        url = f"http://127.0.0.1:{self.server.server_port}"
        hooks = [
            {"name": name, "url": f"{url}/{name}", "events": events, "secret": "s" * 32, "allow_private": True}
            for name, events in HOOKS.items()
        ]
        addresses, keys = [f"127.0.0.1:{sandbox.port()}" for _ in binaries], [secrets.token_hex(32)]
        config, self.nodes = {"store": sandbox.store(store), "webhooks": hooks}, []
        for index, binary in enumerate(binaries):
            cluster = {"listen": addresses[index], "seeds": addresses[:index], "keys": keys}
            self.nodes.append(Node(sandbox, binary, f"n{index + 1}", config | {"cluster": cluster}).start())

    def break_schedule(self, name):
        node = self.nodes[0]
        node.call("register_runner", name=name, queue=name)
        node.call("schedule.create", name=name, every_seconds=31_536_000, job={"runner": name, "payload": "true"})
        wait_for("the removal", lambda: "result" in node.respond("remove_runner", {"actor_id": name}))
        return opening("schedule.failing", name)

    def expect(self, messages):
        """Waits for these messages. All so far must have arrived once."""
        self.expected.update(messages)

        def missing():
            return self.expected - Counter(self.server.received)

        wait_for(lambda: f"the alerts {missing()}", lambda: not missing())
        subjects = {subject for _, _, subject in self.expected}
        extra = Counter(each for each in self.server.received if each[2] in subjects) - self.expected
        assert not extra, f"unexpected alerts: {extra}"
        wait_for("the responses", lambda: not any(hook["waiting"] for hook in self.nodes[0].call("webhook.list")))


def check(store, old_binary):
    """The first node sends. It is upgraded and taken back, while the second always has the other version."""
    with Sandbox() as sandbox:
        scene = Scene(sandbox, store, [old_binary, BINARY, BINARY])
        first, second, third = scene.nodes

        def swap_versions():
            first.binary, second.binary = second.binary, first.binary
            for node in first, second:
                node.stop()
                node.start()

        scene.expect(scene.break_schedule("by-old"))
        swap_versions()
        first.call("schedule.delete", name="by-old")
        # A problem stays open while the node that reported it is down, and that may be the third.
        scene.expect(resolution("by-old"))
        third.process.kill()
        third.process.wait()
        scene.expect(opening("node.failed", "n3") + scene.break_schedule("by-new"))
        swap_versions()
        first.call("schedule.delete", name="by-new")
        third.start()
        scene.expect(resolution("by-new") + resolution("n3") + scene.break_schedule("last"))
        print(f"ok: {store}: old and new nodes sent {len(scene.server.received)} alerts, each once", flush=True)
