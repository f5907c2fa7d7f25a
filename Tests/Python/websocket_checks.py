#!/usr/bin/python3
"""A WebSocket server that sends back what it gets does what RFC 6455 demands of it.

    websocket_checks.py ws://HOST:PORT/PATH

The cases follow the sections of the Autobahn test suite, which needs Python 2. Frames that no client library sends are
made by hand; then `websockets` (Debian's python3-websockets) shows that a real client gets on with the server. Prints
the cases that failed, and exits with 1 if there are any.
"""

import asyncio
import os
import socket
import ssl
import struct
import sys
import urllib.parse

import websockets

url = urllib.parse.urlsplit(sys.argv[1])
tls = ssl._create_unverified_context() if url.scheme == "wss" else None
TEXT, BINARY, CLOSE, PING, PONG = 1, 2, 8, 9, 10


def frame(opcode, payload=b"", fin=True, rsv=0, mask=True, length=None):
    """A client's frame; `length` is what it says of itself."""
    length = len(payload) if length is None else length
    head = bytes([fin << 7 | rsv << 4 | opcode])
    bit = mask << 7
    if length < 126:
        head += bytes([bit | length])
    elif length < 1 << 16:
        head += struct.pack(">BH", bit | 126, length)
    else:
        head += struct.pack(">BQ", bit | 127, length)
    if not mask:
        return head + payload
    key = os.urandom(4)
    stream = (key * (len(payload) // 4 + 1))[: len(payload)]
    size = len(payload)
    return head + key + (int.from_bytes(payload, "big") ^ int.from_bytes(stream, "big")).to_bytes(size, "big")


def close(code=1000, reason=b""):
    return frame(CLOSE, struct.pack(">H", code) + reason)


class Connection:
    def __init__(self):
        self.socket = socket.create_connection((url.hostname, url.port), timeout=60)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=url.hostname)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = b""
        self.socket.sendall(
            f"GET {url.path} HTTP/1.1\r\nHost: {url.netloc}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
            "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n".encode()
        )
        while b"\r\n\r\n" not in self.buffer:
            self.buffer += self.socket.recv(4096)
        head, self.buffer = self.buffer.split(b"\r\n\r\n", 1)
        assert head.startswith(b"HTTP/1.1 101 "), head

    def read(self, count):
        while len(self.buffer) < count:
            more = self.socket.recv(1 << 20)
            if not more:
                raise EOFError
            self.buffer += more
        piece, self.buffer = self.buffer[:count], self.buffer[count:]
        return piece

    def frame(self):
        first, length = self.read(2)
        assert first & 0xF0 == 0x80 and length < 128, "an extension, a fragment or a mask"
        if length == 126:
            (length,) = struct.unpack(">H", self.read(2))
        elif length == 127:
            (length,) = struct.unpack(">Q", self.read(8))
        return first & 15, self.read(length)


def exchange(pieces):
    """Everything that a server answers up to its end: frames, close frames as their codes."""
    connection = Connection()
    answers = []
    try:
        for piece in pieces:
            connection.socket.sendall(piece)
    except (BrokenPipeError, ConnectionResetError, ssl.SSLError):
        pass  # It has closed already, and said why.
    try:
        while True:
            opcode, payload = connection.frame()
            answers.append((CLOSE, struct.unpack(">H", payload[:2])[0] if payload else None) if opcode == CLOSE else (opcode, payload))
    except (EOFError, ConnectionResetError, ssl.SSLEOFError):
        pass
    connection.socket.close()
    return answers


failed, count = [], 0


def case(name, frames, expected, chop=None):
    """Sends frames, and then a close frame; `chop` is how many bytes go at a time."""
    global count
    count += 1
    if expected[-1][0] != CLOSE:
        frames, expected = [*frames, close()], [*expected, (CLOSE, 1000)]
    data = b"".join(frames)
    pieces = [data[i : i + chop] for i in range(0, len(data), chop)] if chop else frames
    try:
        got = exchange(pieces)
    except Exception as error:  # A hang is one too.
        got = repr(error)
    if got != expected:
        failed.append(f"{name}: got {str(got)[:200]}, expected {str(expected)[:200]}")


def protocol_error(name, frames, before=()):
    case(name, frames, [*before, (CLOSE, 1002)])


# 1: framing
for opcode in TEXT, BINARY:
    for size in 0, 125, 126, 127, 128, 65535, 65536:
        case(f"1.{opcode} of {size}", [frame(opcode, b"*" * size)], [(opcode, b"*" * size)])
    case(f"1.{opcode} in pieces", [frame(opcode, b"*" * 65536)], [(opcode, b"*" * 65536)], chop=997)

# 2: pings and pongs
for payload in b"", b"Hello", bytes(range(125)):
    case("2 ping", [frame(PING, payload)], [(PONG, payload)])
    case("2 ping, byte by byte", [frame(PING, payload)], [(PONG, payload)], chop=1)
protocol_error("2.5 a ping of 126 bytes", [frame(PING, b"*" * 126)])
case("2.7 a pong that nobody asked for", [frame(PONG), frame(PONG, b"x"), frame(PING, b"y")], [(PONG, b"y")])
case("2.10 ten pings", [frame(PING, bytes([i])) for i in range(10)], [(PONG, bytes([i])) for i in range(10)])

# 3: reserved bits
for rsv in range(1, 8):
    protocol_error(f"3.{rsv} text", [frame(TEXT, b"a"), frame(TEXT, b"b", rsv=rsv)], [(TEXT, b"a")])
    protocol_error(f"3.{rsv} ping", [frame(PING, b"b", rsv=rsv)])
    protocol_error(f"3.{rsv} close", [frame(CLOSE, rsv=rsv)])

# 4: opcodes that mean nothing
for opcode in *range(3, 8), *range(11, 16):
    protocol_error(f"4 opcode {opcode}", [frame(opcode)])
    protocol_error(f"4 opcode {opcode} with bytes", [frame(TEXT, b"a"), frame(opcode, b"x")], [(TEXT, b"a")])

# 5: fragments
protocol_error("5.1 a ping in fragments", [frame(PING, b"a", fin=False), frame(0, b"b")])
protocol_error("5.2 a pong in fragments", [frame(PONG, b"a", fin=False), frame(0, b"b")])
two = [frame(TEXT, b"one", fin=False), frame(0, b"two")]
case("5.3 two fragments", two, [(TEXT, b"onetwo")])
case("5.5 two fragments, byte by byte", two, [(TEXT, b"onetwo")], chop=1)
between = [two[0], frame(PING, b"ping"), two[1]]
case("5.6 a ping between them", between, [(PONG, b"ping"), (TEXT, b"onetwo")])
case("5.8 the same, byte by byte", between, [(PONG, b"ping"), (TEXT, b"onetwo")], chop=1)
for fin in True, False:
    protocol_error(f"5.9 nothing to continue, {fin}", [frame(0, b"x", fin=fin), frame(TEXT, b"a")])
protocol_error("5.15 nothing more to continue", [*two, frame(0, b"x", fin=False), frame(TEXT, b"a")], [(TEXT, b"onetwo")])
protocol_error("5.18 a second message within one", [frame(TEXT, b"a", fin=False), frame(TEXT, b"b")])
many = [frame(TEXT, b"0", fin=False)]
for i in range(1, 5):
    many += [frame(PING, bytes([i])), frame(0, b"%d" % i, fin=i == 4)]
case("5.19 pings between five fragments", many, [*((PONG, bytes([i])) for i in range(1, 5)), (TEXT, b"01234")])
case("5 empty fragments", [frame(TEXT, fin=False), frame(0, fin=False), frame(0)], [(TEXT, b"")])

# 6: UTF-8
greeting = "Hello-µ@ßöäüàá-UTF-8!!".encode()
case("6.2 whole", [frame(TEXT, greeting)], [(TEXT, greeting)])
case("6.2 a fragment for each byte", [
    frame(0 if i else TEXT, greeting[i : i + 1], fin=i == len(greeting) - 1) for i in range(len(greeting))
], [(TEXT, greeting)])
bad = b"\xce\xba\xe1\xbd\xb9\xcf\x83\xce\xbc\xce\xb5\xed\xa0\x80edited"
case("6.3 a surrogate", [frame(TEXT, bad)], [(CLOSE, 1007)])
case("6.4 is refused before the message ends", [frame(TEXT, b"\xce\xba\xf4\x90", fin=False)], [(CLOSE, 1007)])
for text in ["\0", "\x7f", "\x80", "߿", "ࠀ", "\uffff", "\ufffe", "\U00010000", "\U0010ffff", "\ud7ff", "\ue000", "�"]:
    case(f"6 U+{ord(text):04X}", [frame(TEXT, text.encode())], [(TEXT, text.encode())])
for text in [
    b"\xf8\x88\x80\x80\x80", b"\xf4\x90\x80\x80", b"\x80", b"\xbf", b"\x80\xbf", b"\xc0\xaf", b"\xe0\x80\xaf", b"\xc1\xbf",
    b"\xf0\x80\x80\xaf", b"\xf0\x8f\xbf\xbf", b"\xed\xbf\xbf", b"\xfe", b"\xff", b"\xc3", b"\xe2\x82", b"\xf0\x9f\x98",
    b"\xc0 \xc1 ", b"\xed\xa0\x80\xed\xb0\x80",
]:
    case(f"6 {text}", [frame(TEXT, text)], [(CLOSE, 1007)])

# 7: closing
case("7.1 nothing after a close frame", [frame(TEXT, b"a"), close(), frame(TEXT, b"b"), frame(PING)], [(TEXT, b"a"), (CLOSE, 1000)])
case("7.1.5 in the middle of a message", [frame(TEXT, b"a", fin=False), close(), frame(0, b"b")], [(CLOSE, 1000)])
case("7.3.1 no code", [frame(CLOSE)], [(CLOSE, None)])
protocol_error("7.3.2 half a code", [frame(CLOSE, b"\x03")])
case("7.3.4 a reason", [close(1000, b"bye")], [(CLOSE, 1000)])
case("7.3.5 the longest reason", [close(1000, b"*" * 123)], [(CLOSE, 1000)])
protocol_error("7.3.6 one byte more", [close(1000, b"*" * 124)])
case("7.5.1 a reason that is not UTF-8", [close(1000, bad)], [(CLOSE, 1007)])
for code in 1000, 1001, 1002, 1003, 1007, 1008, 1009, 1010, 1011, 3000, 3999, 4000, 4999:
    case(f"7.7 code {code}", [close(code)], [(CLOSE, code)])
for code in 0, 999, 1004, 1005, 1006, 1015, 1016, 1100, 2000, 2999, 5000, 65535:
    protocol_error(f"7.9 code {code}", [close(code)])

# What the suite takes for granted
protocol_error("a frame without a mask", [frame(TEXT, b"a", mask=False)])
protocol_error("a length that is longer than needed", [b"\x81\xfe\x00\x01" + bytes(4) + b"a"])
protocol_error("a length of 2^63", [b"\x82\xff" + b"\x80" + bytes(7) + bytes(4) + b"a"])

# 9: size
for size in 1 << 20, 16 << 20:
    payload = os.urandom(1 << 16) * (size >> 16)
    case(f"9 {size >> 20} MiB", [frame(BINARY, payload)], [(BINARY, payload)])
    fragments = [frame(0 if i else BINARY, payload[i : i + 65536], fin=i + 65536 == size) for i in range(0, size, 65536)]
    case(f"9 {size >> 20} MiB in fragments", fragments, [(BINARY, payload)])
case("9 more than there may be", [frame(BINARY, b"x", length=(16 << 20) + 1)], [(CLOSE, 1009)])
case("9 more than there may be, in fragments", [
    frame(BINARY, bytes(16 << 20), fin=False), frame(0, b"x")
], [(CLOSE, 1009)])


async def library():
    """A real client: its own pings, its closing handshake, many at a time."""
    async with websockets.connect(sys.argv[1], ssl=tls, max_size=None) as client:
        await (await client.ping())
        await client.send(["frag", "ments ", "ü"])
        assert await client.recv() == "fragments ü"
        await client.send(b"\x00\xff")
        assert await client.recv() == b"\x00\xff"
        for number in range(1000):
            await client.send(str(number))
        assert [await client.recv() for _ in range(1000)] == [str(number) for number in range(1000)]
    assert client.close_code == 1000, client.close_code
    clients = await asyncio.gather(*(websockets.connect(sys.argv[1], ssl=tls) for _ in range(50)))
    for client in clients:
        await client.send("x" * 10_000)
    for client in clients:
        assert await client.recv() == "x" * 10_000
    await asyncio.gather(*(client.close() for client in clients))


try:
    count += 1
    asyncio.run(asyncio.wait_for(library(), 120))
except Exception as error:
    failed.append(f"the library websockets: {error!r}")

print(*failed, f"{count - len(failed)} of {count} cases passed", sep="\n")
sys.exit(bool(failed))
