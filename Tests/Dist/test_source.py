"""The source builds on Debian 13, whose llhttp is a library and a major version newer."""

from containers import CACHE, ROOT, derive, run, swift_image, toolchain
from live_nodes import wait_for

# The container has no network, so it uses this checkout's dependencies. Only the tests that involve llhttp are built.
MANIFEST = """
package.dependencies = [%s]
package.targets.removeAll { $0.isTest && !["HTTPServerTests", "SupervisorClientTests"].contains($0.name) }
package.targets.removeAll { ["JobStoreConformance", "GossipSimulator", "gossip-simulator"].contains($0.name) }
"""


def build_host():
    return derive(
        swift_image("trixie"), "WORKDIR /src", "COPY Makefile .", "COPY deps scripts/",
        "RUN make deps && scripts/deps openssl curl python3", files=[ROOT / "Makefile", ROOT / "scripts/deps"],
    )


def test_builds_and_passes_the_http_tests(engine, sources):
    checkouts, products = ROOT / ".build/checkouts", CACHE / "trixie-build"
    products.mkdir(exist_ok=True)
    with open(sources / "Package.swift", "a") as manifest:
        manifest.write(MANIFEST % ", ".join(f'.package(path: "/deps/{path.name}")' for path in checkouts.iterdir()))
    host = engine.start(
        f"-v={toolchain()}:/swift:ro", f"-v={checkouts}:/deps:ro", f"-v={sources}:/src", f"-v={products}:/src/.build",
        build_host(), "sleep", "infinity",
    )
    assert "warning:" not in host.run("scripts/compile", "--build-tests")
    program = ".build/debug/hero-supervisor"
    assert "libllhttp.so.9" in host.run("ldd", program)
    run("podman", "exec", "--detach", host.name, program, "node")
    wait_for("the node", lambda: host.attempt(program, "health", "--ready").returncode == 0)
    host.run(program, "runner", "register", "demo")
    assert host.run(program, "job", "run", "--runner", "demo", "echo built") == "built"
    tests = host.attempt("swift", "test", "--skip-build")
    assert tests.returncode == 0, "\n".join(line for line in tests.stdout.splitlines() if line[:1] not in "✔◇")
