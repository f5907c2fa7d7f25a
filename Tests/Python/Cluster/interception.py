"""A proxy through which a test changes what a command hears from a node."""

import contextlib
import http.server
import json
import threading

from live_nodes import KEY


@contextlib.contextmanager
def intercepting(node, respond):
    """Yields the proxy's address. `respond(call, forward)` returns the response, and `forward()` that of the node."""

    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            text = self.rfile.read(int(self.headers["Content-Length"])).decode()
            response = respond(json.loads(text), lambda: json.loads(node.http("POST", "/", text, KEY)[1]))
            body = json.dumps(response)
            head = f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n"
            with contextlib.suppress(ConnectionError):
                self.wfile.write(f"{head}{body}".encode())

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def refusal(call, code, message):
    return {"jsonrpc": "2.0", "id": call["id"], "error": {"code": code, "message": message}}
