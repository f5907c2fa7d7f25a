"""Volumes, mounted secrets and probes as container platforms provide them."""

import contextlib
import http.client
import os
import shutil
import subprocess

import pytest
from hero_supervisor.endpoints import _data_directory
from live_nodes import BINARY, ENVIRONMENT, KEY, Node, read_each, wait_for

NOBODY = 65534
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root may chown")


@pytest.fixture
def program(sandbox):
    """A copy of the program that any user can reach."""
    shutil.copy(BINARY.with_name("hero-launcher"), sandbox.path)
    return shutil.copy(BINARY, sandbox.path)


def run(*command, **variables):
    return subprocess.run(command, env=ENVIRONMENT | variables, capture_output=True, text=True)


def test_own_directory_is_tightened(sandbox):
    node = Node(sandbox, BINARY, "n1", {"auth": {"admin_secrets": ["file:n1/key"]}})
    node.data.mkdir()
    node.data.chmod(0o777)
    (node.data / "key").touch(0o600)
    (node.data / "key").write_text(KEY)
    node.start().call("register_runner", name="r", queue="r")
    node.stop()
    run("chmod", "-R", "g+rwX", node.data)
    assert node.start().call("list_runners") == ["r"]
    found = read_each([node.data, *node.data.iterdir()], os.stat)
    assert [path for path, status in found.items() if status.st_mode & 0o022] == []


@needs_root
def test_foreign_file_in_a_writable_directory_is_refused(sandbox):
    node = Node(sandbox, BINARY, "n1", {})
    node.data.mkdir()
    node.data.chmod(0o777)
    (node.data / "admin.secret").write_text(KEY)
    os.chown(node.data / "admin.secret", NOBODY, NOBODY)
    for _ in range(2):
        assert f"admin.secret in it belongs to uid {NOBODY}" in node.cli("node", check=False).stderr


@needs_root
@pytest.mark.parametrize("mode", [0o777, 0o2770, 0o1777], ids=oct)
def test_volume_of_another_owner(sandbox, program, mode):
    volume = sandbox.path / "volume"
    volume.mkdir()
    os.chown(volume, 0, NOBODY)
    volume.chmod(mode)
    variables = {"HERO_DATA_DIR": str(volume)}
    for user, action in [(AS_NOBODY, "register"), ([], "status")]:
        node = sandbox.spawn("node", [*AS_NOBODY, program, "node", "--api", "127.0.0.1:0"], **variables)
        probe = [program, "health", "--ready", "--endpoint", f"unix:{volume}/hero-data/api.sock"]
        wait_for("the node", lambda probe=probe: run(*AS_NOBODY, *probe, **variables).returncode == 0)
        done = run(*user, program, "runner", action, "r", **variables)
        assert done.returncode == 0, done.stderr
        node.terminate()
        node.wait()
        run("chmod", "-R", "g+rwX", volume)
    assert volume.stat().st_mode & 0o7777 == mode
    assert _data_directory(variables) == str(volume / "hero-data")


@needs_root
@pytest.mark.parametrize("is_mounted", [False, True])
def test_advice_about_secrets_can_be_followed(sandbox, program, is_mounted):
    if is_mounted and run("unshare", "--mount", "true").returncode:
        pytest.skip("a mount namespace needs CAP_SYS_ADMIN")
    key = sandbox.path / "key"
    key.write_text(KEY)
    os.chown(key, 0, NOBODY)
    mounted = ["unshare", "--mount", "sh", "-c", 'mount -o bind,ro "$0" "$0" && exec "$@"', key]
    command = [*(mounted if is_mounted else AS_NOBODY), program, "config", "show", "--data-dir", sandbox.path / "data"]
    key.chmod(0o440)
    assert run(*command, HERO_AUTH_ADMIN_SECRETS=f"file:{key}").stderr == ""
    key.chmod(0o444)
    warning = run(*command, HERO_AUTH_ADMIN_SECRETS=f"file:{key}").stderr
    assert ("mode 0440" if is_mounted else "chmod 640") in warning and "chmod 600" not in warning


def test_probes_by_address(sandbox):
    node = Node(sandbox, BINARY, "n1", {})
    node.variables["HERO_API_ALLOWED_HOSTS"] = "hero.example"
    node.start()

    def statuses(host):
        with contextlib.closing(http.client.HTTPConnection(node.address)) as connection:
            for path in ("/health", "/ready?verbose", "/"):
                connection.request("GET", path, headers={"Host": host})
                response = connection.getresponse()
                response.read()
                yield response.status

    assert list(statuses("192.0.2.7:8082")) == list(statuses("[2001:db8::7]")) == [200, 200, 403]
    assert list(statuses("other.example")) == [403, 403, 403]


def test_missing_zone_names_the_package(sandbox):
    node = Node(sandbox, BINARY, "n1", {}).start()
    schedule = dict(name="s", cron="@daily", time_zone="Asia/Nowhere", job={"runner": "r", "payload": "true"})
    assert "tzdata-legacy" in node.respond("schedule.create", schedule)["error"]["message"]
