"""The HTTP client: one call at a time over a persistent connection. http.client would be too slow."""
import json
import socket
import ssl
import time


def unverified_tls():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


class Connection:
    """Connects on first use. With `retries`, it repeats a request once if the node had closed the idle connection."""

    def __init__(self, address, port, secret, tls=False, retries=True):
        self._endpoint, self._secret, self._retries = (address, port), secret, retries
        self._context = unverified_tls() if tls else None
        self._socket = None

    def post(self, body):
        """Sends a call or a batch. Returns the latency in seconds and the parsed response."""
        text = json.dumps(body).encode()
        started = time.perf_counter()
        _, content = self.request("POST", "/", text)
        seconds = time.perf_counter() - started
        return seconds, json.loads(content)

    def request(self, method, path, body=b""):
        """Returns the status and the body."""
        may_retry = self._retries and self._socket is not None
        try:
            self.send(method, path, body)
            return self.receive()
        except OSError as error:
            self.close()
            if may_retry and isinstance(error, (ConnectionError, ssl.SSLEOFError)):
                return self.request(method, path, body)
            raise

    def send(self, method, path, body=b""):
        """Sends a request without waiting for its response."""
        if not self._socket:
            self._socket = socket.create_connection(self._endpoint, 120)
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self._context:
                self._socket = self._context.wrap_socket(self._socket)
        head = (
            f"{method} {path} HTTP/1.1\r\nHost: {self._endpoint[0]}:{self._endpoint[1]}\r\n"
            f"Content-Type: application/json\r\nAuthorization: Bearer {self._secret}\r\n"
            f"Content-Length: {len(body)}\r\n\r\n"
        )
        self._socket.sendall(head.encode() + body)

    def receive(self):
        """Returns the status and the body of the response to the last request."""
        answer = bytearray()
        while b"\r\n\r\n" not in answer:
            answer += self._more()
        head, _, content = answer.partition(b"\r\n\r\n")
        length = int(head.lower().split(b"content-length:")[1].split(b"\r\n")[0])
        while len(content) < length:
            content += self._more()
        return int(head.split()[1]), content

    def _more(self):
        more = self._socket.recv(1 << 16)
        if not more:
            raise ConnectionResetError("the node closed the connection")
        return more

    def close(self):
        if self._socket:
            self._socket.close()
        self._socket = None
