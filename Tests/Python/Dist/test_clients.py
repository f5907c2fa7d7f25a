"""Programs outside the checkout get the clients from a git URL or the wheel, and run a job."""

import re

import pytest
from containers import ONLINE, ROOT, artifact, run
from live_nodes import KEY, Node, Sandbox

MANIFEST = """// swift-tools-version: 6.2
import PackageDescription

let package = Package(
  name: "consumer",
  dependencies: [.package(url: "%s", %s)],
  targets: [
    .executableTarget(name: "consumer", dependencies: [.product(name: "SupervisorClient", package: "hero-supervisor")])
  ])
"""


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
        (package / "Package.swift").write_text(MANIFEST % (url, requirement))
        run(*ONLINE, "swift", "build", "-debug-info-format", "none", cwd=package)
        assert run(package / ".build/debug/consumer", env={"HERO_SECRET": KEY}) == "hello"
        node.cli("job", "delete", "swift-1")
