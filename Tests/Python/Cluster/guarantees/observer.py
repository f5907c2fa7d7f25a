"""Watches a cluster as its users do, and adds what they see to the history."""

import http.server
import json
import threading
import time
from datetime import datetime

from harness import is_locked

from .history import Alert, Sighting, Status, handover

INTERVAL = 2


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.server.receive(self.headers["webhook-id"], message)
        self.send_response_only(204)
        self.end_headers()


class Observer:
    def __init__(self, scene):
        self.scene, self.history = scene, scene.history
        # By probe, the file that a service locks while it runs.
        self.services = {}
        # By service and version of the application, the file that its copies lock.
        self.versions = {}
        # By runner of `Scene.roaming`, its owner with when that was seen.
        self.owners = {}
        self.cursor, self.seen_events, self.seen_messages = {}, set(), set()

    def start(self):
        scene = self.scene
        server = scene.sandbox.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        server.receive = self.receive
        threading.Thread(target=server.serve_forever, daemon=True).start()
        scene.sandbox.callback(server.shutdown)
        scene.call("webhook.create", name="default", url=f"http://127.0.0.1:{server.server_port}/", allow_private=True)
        scene.repeat(INTERVAL, self.read_status)
        scene.repeat(INTERVAL, self.read_outcomes)
        scene.repeat(1, self.read_owners)
        scene.repeat(0.25, self.probe_services)

    def receive(self, message_id, message):
        """A message can arrive twice."""
        kind, data = message["type"], message["data"]
        if kind.startswith("problem.") and message_id not in self.seen_messages:
            self.seen_messages.add(message_id)
            self.scene.note(f"webhook: {kind} {data['kind']} of {data['subject']}")
            alert = Alert(time.time(), kind == "problem.opened", data["kind"], data["subject"], data["cause"])
            self.history.alerts.append(alert)

    def read_status(self):
        node = next(reversed(self.scene.healthy or self.scene.available), None)
        if result := node and node.try_call("cluster.attention"):
            items = {(item["kind"], item["subject"]): item["detail"] for item in result["items"]}
            if not self.history.statuses or items.keys() != self.history.statuses[-1].items.keys():
                self.scene.note(f"status at {node.name}: {', '.join(map(' of '.join, items))}")
            self.history.statuses.append(Status(time.time(), node.name, items))

    def read_outcomes(self):
        node = next(reversed(self.scene.available), None)
        page = node and node.try_call("events.list", kinds=["job.completed", "job.failed"], limit=1000, **self.cursor)
        # The cursor may have ended with its store. Without one, the latest events come again.
        self.cursor = {"after": page["cursor"]} if page else {}
        for event in page["events"] if page else []:
            if (key := (event["job"], event["at"])) not in self.seen_events:
                self.seen_events.add(key)
                recorded = datetime.fromisoformat(event["at"]).timestamp()
                self.history.acknowledgements.setdefault(event["job"], []).append((recorded, time.time()))

    def read_owners(self):
        node, since = next(reversed(self.scene.available), None), time.time()
        for status in node and node.try_call("get_all_runner_status") or []:
            runner, owner = status["name"], status.get("node")
            if runner not in self.scene.roaming or not owner:
                continue
            former, seen = self.owners.get(runner, (owner, since))
            self.owners[runner] = (owner, since)
            if owner == former:
                continue
            self.scene.note(f"{runner} has gone from {former} to {owner}")
            # A move has its own excuse.
            if self.scene.heirs.get(runner) != owner:
                # The node that was asked may have been the last to know.
                self.history.excuses.append(handover(self.scene.roaming[runner], former, seen - INTERVAL, time.time()))

    def read_schedule(self):
        node, since = next(reversed(self.scene.available), None), time.time()
        if schedule := node and node.try_call("schedule.get", name="shop"):
            version = schedule["job"]["payload"].removeprefix("echo ")
            self.history.sightings.append(Sighting(since, time.time(), "schedule", version))

    def probe_services(self):
        for (name, version), path in list(self.versions.items()):
            since = time.time()
            if is_locked(path):
                self.history.sightings.append(Sighting(since, time.time(), name, version))
        for probe, path in list(self.services.items()):
            self.history.progress.setdefault(probe, []).extend([time.time()] if is_locked(path) else [])
