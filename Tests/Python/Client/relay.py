"""A TCP relay on loopback whose connections a test can cut."""

import contextlib
import select
import socket
import socketserver
import threading


class Relay(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.endpoint = f"http://127.0.0.1:{self.server_address[1]}"
        self.is_cut = False
        #: How many of the next connections end after the client's first bytes.
        self.refusals = 0
        #: Set when a request was discarded.
        self.has_dropped = threading.Event()
        self._port = port
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def finish_request(self, request, address):
        if self.refusals:
            self.refusals -= 1
            request.recv(65536)
            return
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self._port)) as node:
            while True:
                source = select.select([request, node], [], [])[0][0]
                data = source.recv(65536)
                if data and self.is_cut:
                    self.has_dropped.set()
                if not data or self.is_cut:
                    return
                (node if source is request else request).sendall(data)

    def close(self):
        self.shutdown()
        self.server_close()
