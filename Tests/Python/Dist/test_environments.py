"""The recipes of docs/guides/environments.md, on a confined node without privileges. /srv is a temporary directory."""

import contextlib
import json
import os
import re
import shlex
import shutil
from pathlib import Path

import pytest
from containers import ROOT, artifact, run
from live_nodes import Node, Sandbox, job, wait_for

IMAGE = "docker.io/library/alpine:3"
AS_USER = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]


def blocks(path):
    text = (ROOT / "docs/guides/environments.md").read_text().replace("/srv", str(path))
    return re.findall(r"```\w+\n(.*?)```", text, re.S)


def make_image(path):
    """Returns an archive of BusyBox under the name of the guide's image."""
    container, archive = run("buildah", "from", "scratch"), f"docker-archive:{path}/image.tar"
    root = Path(run("buildah", "mount", container))
    run("install", "-D", "/bin/busybox", root / "bin/busybox")
    run("chroot", root, "/bin/busybox", "--install", "-s", "/bin")
    # Real images have files of other users, whom the node's user cannot map.
    run("install", "-D", "-g", "42", "/dev/stdin", root / "etc/os-release", input="ID=image\n")
    run("buildah", "commit", "--rm", container, f"{archive}:{IMAGE}")
    return archive


@pytest.fixture(scope="module")
def node(binary):
    with Sandbox() as sandbox:
        path = sandbox.path
        create, virtualenv, _, pull, script, container, _ = blocks(path)
        shutil.copytree(binary.parent, path / "bin")
        (path / "in-container").write_text(script)
        (path / "home").mkdir(0o700)
        config = {
            "executors": json.loads(virtualenv)["executors"] | json.loads(container)["executors"],
            "runners": [{"name": "default", "concurrency": 2, "on_node_loss": "fail"}],
            "jobs": {"confine": True, "kill_grace_seconds": 2},
        }
        node, archive = Node(sandbox, path / "bin" / binary.name, "n1", config), make_image(path)
        run("chown", "-R", "nobody:", path)
        # Podman's pause process and locks end with the namespaces.
        private = shlex.split("""unshare --pid --fork --mount-proc sh -ec 'mount -t tmpfs x /dev/shm; "$@"' sh""")
        variables = ["PATH=/usr/bin:/bin", f"HOME={path}/home", f"XDG_RUNTIME_DIR={path}/home"]
        run(*private, *AS_USER, "env", "-i", *variables, "sh", "-ec", create + pull.replace(IMAGE, archive), cwd=path)
        yield node.start(AS_USER)


def leftovers(node):
    """The workspaces, and the processes of Podman and its containers."""
    found = [*node.data.glob("work/*/.podman")]
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.readlink(process / "ns/net") != os.readlink("/proc/self/ns/net"):
                continue
            if os.readlink(process / "ns/user") != os.readlink("/proc/self/ns/user"):
                found += filter(None, [(process / "cmdline").read_text()])
    return found


def start(node, name, script, **fields):
    node.call("jobs.submit", jobs=[job(name, "default", script, executor="alpine", **fields)])
    wait_for(lambda: f"the start of {node.call('job.get', job_id=name)}", lambda: "sleep\x00600\0" in leftovers(node))


def test_virtualenv(node):
    environment = node.sandbox.path / "reports"
    assert node.cli(*shlex.split(blocks(node.sandbox.path)[2])[1:]).stdout == f"{environment}\n"
    run(environment / "bin/pip", "install", "--no-index", artifact("*.whl"))
    script = "import hero_supervisor, shutil; print(shutil.which('pip'))"
    assert node.cli("job", "run", "--runner=default", "--executor=reports", script).stdout == f"{environment}/bin/pip\n"


def test_files_variables_and_status(node):
    path = node.sandbox.path
    assert node.cli(*shlex.split(blocks(path)[-1])[1:]).stdout == "ID=image\n"
    (path / "in").write_text("text\n")
    options = ["--id=files", "--input=in", "--stdin=in", "--artifact=out", "--arg=a b", "--env=APP_X=x"]
    script = 'grep -q localhost /etc/hosts && cat in - >out; echo "$1" $APP_X $HERO_JOB_ID $(ls -A .podman); exit 3'
    done = node.cli("job", "run", "--runner=default", "--executor=alpine", *options, script, check=False)
    assert done.stdout == "a b x files\n" and "exit status 3" in done.stderr
    assert (path / "out").read_text() == "text\ntext\n"


def test_the_end_of_one_container_spares_another(node):
    start(node, "long", "sleep 600")
    node.cli("job", "run", "--runner=default", "--executor=alpine", "true")
    assert "sleep\x00600\0" in leftovers(node)
    node.call("job.stop", job_id="long")
    wait_for(lambda: f"the end of {leftovers(node)}", lambda: not leftovers(node))


@pytest.mark.parametrize("end", ["timeout", "stop", "kill"])
def test_no_container_remains(node, end):
    start(node, end, "trap '' TERM; sleep 600", timeout=20 if end == "timeout" else 600)
    if end == "stop":
        node.call("job.stop", job_id=end)
    if end == "kill":
        node.process.kill()
        node.process.wait()
        wait_for(lambda: f"the end of {leftovers(node)}", lambda: all(isinstance(x, Path) for x in leftovers(node)))
        node.start(AS_USER)
    assert "error" in node.call("job.result", job_id=end)
    assert node.call("job.status", job_id=end)["status"] == ("timeout" if end == "timeout" else "failed")
    wait_for(lambda: f"the end of {leftovers(node)}", lambda: not leftovers(node))
    assert str(node.sandbox.path) not in Path("/proc/mounts").read_text()
    assert list(node.sandbox.path.glob("images/overlay-containers/*/userdata")) == []
