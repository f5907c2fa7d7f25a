"""A TLS proxy for one PostgreSQL connection, which sends each response in full records of 16 KiB.

Usage: postgres_tls_proxy.py DATA_DIRECTORY SERVER_PORT. Prints its port and continues in the background.
"""

import os
import select
import socket
import ssl
import sys

READY_FOR_QUERY = b"Z\0\0\0\5"
SSL_REQUEST = bytes.fromhex("0000000804d2162f")

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(f"{sys.argv[1]}/server.crt", f"{sys.argv[1]}/server.key")
listener = socket.create_server(("127.0.0.1", 0))
listener.settimeout(120)
print(listener.getsockname()[1], flush=True)
if os.fork():
    sys.exit()

plain, _ = listener.accept()
plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
assert plain.recv(8, socket.MSG_WAITALL) == SSL_REQUEST
plain.sendall(b"S")
client = context.wrap_socket(plain, server_side=True)
server = socket.create_connection(("127.0.0.1", int(sys.argv[2])))
response = b""
while True:
    source = select.select([client, server], [], [])[0][0]
    data = source.recv(1 << 16)
    if not data:
        break
    if source is client:
        server.sendall(data)
        continue
    response += data
    if response[-6:-1] == READY_FOR_QUERY:
        client.sendall(response)
        response = b""
