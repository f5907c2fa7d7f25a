"""A webhook receiver on loopback."""

import http.server
import json
import threading


class Receiver:
    def __init__(self, sandbox, status=200):
        self.status, self.requests = status, []
        receiver = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                receiver.requests.append((self.headers, self.rfile.read(int(self.headers["Content-Length"]))))
                self.send_response_only(receiver.status)
                self.end_headers()

        server = sandbox.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        sandbox.callback(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}/"

    def messages(self):
        return [json.loads(body) for _, body in self.requests]
