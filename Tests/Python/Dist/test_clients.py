"""Programs outside the checkout get the clients from a git URL or the wheel, and run a job."""

import http.client
import re
import shutil

import pytest
from containers import ONLINE, ROOT, artifact, run
from live_nodes import KEY, Node, Sandbox, wait_for

MANIFEST = """// swift-tools-version: 6.2
import PackageDescription

let package = Package(
  name: "consumer",
  dependencies: [.package(url: "%s", %s)],
  targets: [
    .executableTarget(name: "consumer", dependencies: [.product(name: "%s", package: "hero-supervisor")])
  ])
"""
SWIFT_BUILD = [*ONLINE, "swift", "build", "-debug-info-format", "none"]


@pytest.fixture
def node(binary):
    with Sandbox() as sandbox:
        yield Node(sandbox, binary, "n1", {"runners": [{"name": "default"}]}).start()


@pytest.fixture
def url(sources):
    for command in ("init --initial-branch=main", "add .", "commit --message=Snapshot", "tag 1.0.0"):
        run("git", "-C", sources, "-c", "user.name=Test", "-c", "user.email=test@example.invalid", *command.split())
    return sources.as_uri()


@pytest.mark.parametrize("origin", ["git", "wheel"])
def test_python(origin, url, node, tmp_path):
    run("/usr/bin/python3", "-m", "venv", tmp_path / "venv")
    python = [tmp_path / "venv/bin/python", "-I"]
    requirement = f"git+{url}#subdirectory=clients/python" if origin == "git" else artifact("*.whl")
    run(*ONLINE, *python, "-m", "pip", "install", requirement)
    program = "from hero_supervisor import Client, Job; print(Client().run(Job('default', 'echo hello')))"
    assert run(*python, "-c", program, env={"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY}) == "hello"


def test_swift(url, node, tmp_path):
    program = re.search(r"```swift\n(.*?)```", (ROOT / "docs/guides/swift-client.md").read_text(), re.DOTALL)[1]
    package = tmp_path / "consumer"
    (package / "Sources/consumer").mkdir(parents=True)
    (package / "Sources/consumer/main.swift").write_text(program.replace("127.0.0.1:8082", node.address))
    # SwiftPM has had stricter rules for the build flags of a dependency by version.
    for requirement in ('from: "1.0.0"', 'branch: "main"'):
        (package / "Package.swift").write_text(MANIFEST % (url, requirement, "SupervisorClient"))
        run(*SWIFT_BUILD, cwd=package)
        assert run(package / ".build/debug/consumer", env={"HERO_SECRET": KEY}) == "hello"
        node.cli("job", "delete", "swift-1")


def test_swift_configuration_product(url, tmp_path):
    package = tmp_path / "consumer"
    (package / "Sources/consumer").mkdir(parents=True)
    (package / "Sources/consumer/main.swift").write_text('import Configuration\nprint("built")\n')
    (package / "Package.swift").write_text(MANIFEST % (url, 'from: "1.0.0"', "Configuration"))
    run(*SWIFT_BUILD, cwd=package)
    assert run(package / ".build/debug/consumer") == "built"


def test_swift_server(url, node, tmp_path):
    package = shutil.copytree(ROOT / "examples/swift-server", tmp_path / "server", ignore=shutil.ignore_patterns(".*"))
    manifest, local = (package / "Package.swift").read_text(), 'name: "hero-supervisor", path: "../.."'
    assert local in manifest
    (package / "Package.swift").write_text(manifest.replace(local, f'url: "{url}", from: "1.0.0"'))
    run(*SWIFT_BUILD, cwd=package)
    port = node.sandbox.port()
    variables = {"HERO_ENDPOINTS": node.address, "HERO_SECRET": KEY, "PORT": str(port)}
    node.sandbox.spawn("server", [package / ".build/debug/swift-server"], **variables)

    def request(method, path):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        try:
            connection.request(method, path)
            return connection.getresponse().read().decode()
        except ConnectionRefusedError:
            return None
        finally:
            connection.close()

    job_id = wait_for("the server", lambda: request("POST", "/greetings/Ada"))
    assert request("GET", f"/output/{job_id}") == "Hello, Ada\n"
