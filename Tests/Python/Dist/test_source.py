"""The source builds on Debian 13, whose llhttp is a library and a major version newer."""

import json
import os
import re
import socket

from containers import CACHE, ROOT, derive, run, swift_image, toolchain
from live_nodes import PATIENCE, wait_for


def build_host():
    return derive(
        swift_image("trixie"), "WORKDIR /src", "COPY Makefile .", "COPY deps scripts/", "RUN make deps",
        files=[ROOT / "Makefile", ROOT / "scripts/deps"],
    )


def malformed_requests():
    """The requests that the Swift tests require llhttp 8 to reject."""
    corpus = (ROOT / "Tests/HTTPServerTests/SmugglingTests.swift").read_text().split("\n  ]\n")[0]
    corpus = re.sub(r"\\u\{(\w+)\}", lambda match: f"\\u{match[1]:0>4}", corpus)
    return [json.loads(literal) for literal in re.findall(r'^    (".*"),$', corpus, re.MULTILINE)]


def status(request):
    with socket.create_connection(("127.0.0.1", 18082), PATIENCE) as connection, connection.makefile("rb") as response:
        connection.sendall(f"{request}GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        return int(response.readline().split()[1])


def test_builds_and_serves_http(engine, sources):
    checkouts, products = ROOT / ".build/checkouts", CACHE / "trixie-build"
    products.mkdir(exist_ok=True)
    # The container cannot fetch them, so it uses this checkout's dependencies.
    dependencies = ", ".join(f'.package(path: "/deps/{path.name}")' for path in checkouts.iterdir())
    with open(sources / "Package.swift", "a") as manifest:
        manifest.write(f"package.dependencies = [{dependencies}]\n")
    host = engine.start(
        f"-v={toolchain()}:/swift:ro", f"-v={checkouts}:/deps:ro", f"-v={sources}:/src", f"-v={products}:/src/.build",
        build_host(), "sleep", "infinity", network=f"ns:/proc/{os.getpid()}/ns/net",
    )
    for product in ("hero-launcher", "hero-supervisor"):
        host.run("scripts/compile", "--product", product)
    program = ".build/debug/hero-supervisor"
    assert "libllhttp.so.9" in host.run("ldd", program)
    run("podman", "exec", "--detach", host.name, program, "node", "--api=127.0.0.1:18082")
    wait_for("the node", lambda: host.attempt(program, "health", "--ready").returncode == 0)
    host.run(program, "runner", "register", "demo")
    assert host.run(program, "job", "run", "--runner", "demo", "echo built") == "built"

    expected = dict.fromkeys(malformed_requests(), 400) | {
        "GET /health HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n": 200,
        "GET /health HTTP/1.0\r\nHost: localhost\r\n\r\n": 200,
        "BREW / HTTP/1.1\r\nHost: localhost\r\n\r\n": 501,
        "GET / HTTP/1.2\r\nHost: localhost\r\n\r\n": 505,
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n": 505,
    }
    assert len(expected) > 50
    assert {request: status(request) for request in expected} == expected
