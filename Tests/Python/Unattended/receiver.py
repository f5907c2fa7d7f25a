"""The webhook receiver, which is all that the absent operator sees."""

import http.server
import json
import threading

from machines import OFFICE


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.server.accept(self.headers["webhook-id"], message)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class Receiver(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, sandbox, note):
        super().__init__((OFFICE, 0), Handler)
        self.url, self.note = f"http://{OFFICE}:{self.server_port}/", note
        self.lock, self.messages = threading.Lock(), {}
        self.log = sandbox.enter_context((sandbox.path / "messages.jsonl").open("w", buffering=1))
        threading.Thread(target=self.serve_forever, daemon=True).start()
        sandbox.callback(self.shutdown)

    def accept(self, message_id, message):
        with self.lock:
            print(json.dumps({"id": message_id} | message), file=self.log)
            # Delivery is at least once, so a receiver drops repeated ids.
            if self.messages.setdefault(message_id, message) is message and "problem" in message["data"]:
                self.note("  {event} {kind} {subject}, by {reported_by}: {cause}".format(**message["data"]))

    def events(self, *types):
        with self.lock:
            return [message["data"] for message in self.messages.values() if message["type"] in types]

    def completed(self, prefix=""):
        return {event["job"] for event in self.events("job.completed") if event["job"].startswith(prefix)}

    def open_problems(self):
        """Returns the kind and subject of each problem whose id has not been resolved."""
        resolved = {event["problem"] for event in self.events("problem.resolved")}
        opened = self.events("problem.opened")
        return [(event["kind"], event["subject"]) for event in opened if event["problem"] not in resolved]
