"""deploy/compose, run by Docker Compose on Podman's Docker API."""

import shutil
import subprocess

import pytest
from api import responds, start_gated_job, wait_for_members
from containers import (
    ROOT, STATE, VARIABLES, Container, attempt, debian, derive, install, postgres_image, product_image, run, tool,
)
from hero_supervisor import Client, Job
from live_nodes import wait_for

SOCKET = STATE / "podman.sock"
NAMES = ("node1", "node2", "node3")


@pytest.fixture
def compose(tmp_path):
    shutil.copytree(ROOT / "deploy/compose", tmp_path, dirs_exist_ok=True, ignore=shutil.ignore_patterns(".env"))
    program = tool("docker-compose", "docker-compose=2")
    return ["env", f"DOCKER_HOST=unix://{SOCKET}", program, "--project-directory", tmp_path]


def test_has_no_default_secrets(compose, tmp_path):
    refused = attempt(*compose, "config")
    assert refused.returncode != 0 and "run ./make-secrets" in refused.stderr
    run(tmp_path / "make-secrets")
    first = (tmp_path / ".env").read_text()
    run(tmp_path / "make-secrets")
    assert (tmp_path / ".env").read_text() == first and (tmp_path / ".env").stat().st_mode & 0o077 == 0
    run(*compose, "config")


def test_survives_a_killed_node_and_new_containers(compose, engine, tmp_path):
    haproxy = derive(
        debian("bookworm"), install("haproxy"), "USER haproxy",
        'CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]',
    )
    run(tmp_path / "make-secrets")
    key = dict(line.split("=") for line in (tmp_path / ".env").read_text().split())["ADMIN_KEY"]
    with open(tmp_path / ".env", "a") as file:
        file.write(f"HERO_IMAGE={product_image()}\nPOSTGRES_IMAGE={postgres_image()}\nHAPROXY_IMAGE={haproxy}\n")
    SOCKET.unlink(missing_ok=True)
    service = subprocess.Popen(["podman", "system", "service", "--time=0", f"unix://{SOCKET}"], env=VARIABLES)
    engine.callback(service.wait)
    engine.callback(service.terminate)
    wait_for("Podman's API", SOCKET.exists)
    engine.callback(run, *compose, "down", "--volumes", "--timeout=0")
    engine.callback(lambda: print(attempt(*compose, "logs", "--tail=40").stdout))
    nodes = {name: Container(f"hero-supervisor-{name}-1") for name in NAMES}

    def up():
        run(*compose, "up", "--detach", "--pull=never")
        for name, node in nodes.items():
            wait_for(f"{name} to be healthy", node.is_healthy)
        wait_for("HAProxy", lambda: responds("http://127.0.0.1:8082/ready"))
        client = engine.enter_context(Client("127.0.0.1:8082", key, patience=60))
        wait_for_members(client, NAMES)
        return client

    client = up()
    assert nodes["node1"].hero("job", "run", "--runner", "default", "echo hello") == "hello"
    job, victim = start_gated_job(client, nodes)
    run(*compose, "kill", victim)
    for name in set(NAMES) - {victim}:
        nodes[name].run("touch", "/tmp/gate")
    result = client.result(job)
    assert result.strip() in set(NAMES) - {victim}

    run(*compose, "down")
    client = up()
    assert client.result(job) == result
    assert client.run(Job("default", "echo again")) == "again\n"
