"""The recipes of docs/guides/environments.md, on a confined node without privileges."""

import contextlib
import json
import os
import re
import shlex
import shutil
from pathlib import Path

import pytest
from containers import ROOT, artifact, attempt, run
from live_nodes import Node, Sandbox, job, wait_for
from podman_checks import IMAGE, SERVER, STOPS

NEWER_IMAGE = "localhost/newer:1"
NAMES_IMAGE = f"--env=HERO_IMAGE={IMAGE}"
AS_USER = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
FIRST_ID = 3_000_000
# Like a database's entrypoint, it gives a user private directories, and becomes that user.
DROP = """
    echo app:x:101:101::/:/bin/sh >>/etc/passwd; mkdir -m 700 /private private; chown 101:101 /private private
    su app -c 'umask 077; touch /private/file; id -u >private/file'"""


def blocks(path):
    text = (ROOT / "docs/guides/environments.md").read_text().replace("/usr/bin/hero-", f"{path}/bin/hero-")
    return re.findall(r"```\w+\n(.*?)```", text, re.S)


def make_image(archive, name=IMAGE, release="image"):
    """Writes an archive of BusyBox under the name of an image."""
    container = run("buildah", "from", "scratch")
    root = Path(run("buildah", "mount", container))
    run("install", "-D", "/bin/busybox", root / "bin/busybox")
    run("chroot", root, "/bin/busybox", "--install", "-s", "/bin")
    # Real images have files of other users, whom the node's user cannot map.
    run("install", "-D", "-g", "42", "/dev/stdin", root / "etc/os-release", input=f"ID={release}\n")
    run("install", "-D", "-o", "7", "/dev/null", root / "home/other/file")
    run("chown", "7", root / "home/other")
    # Red Hat's images have directories that their owner cannot write to.
    run("chmod", "555", root / "bin")
    run("buildah", "config", "--env=PATH=/image:/bin", "--env=HOME=/image", "--env=LANG=image", container)
    run("buildah", "commit", "--rm", container, f"docker-archive:{archive}:{name}")
    return archive


def as_user(path, *command):
    """Returns a command that runs as the node's user, with the executor's HOME."""
    return [*AS_USER, "env", "-i", f"PATH={path}/bin:/usr/bin:/bin", f"HOME={path}/images", *command]


def with_subordinate_ids(path, more="true"):
    """Returns a command prefix under which the node's user has them. `more` changes other mounts."""
    (path / "ids").write_text(f"nobody:{FIRST_ID}:65536\n")
    script = f'mount --bind "$0" /etc/subuid; mount --bind "$0" /etc/subgid; {more}; exec "$@"'
    return ["unshare", "--mount", "sh", "-ec", script, path / "ids"]


@pytest.fixture(scope="module")
def node(binary):
    with Sandbox() as sandbox:
        path = sandbox.path
        shutil.copytree(binary.parent, path / "bin")
        shutil.copytree(binary.parents[1] / "lib", path / "lib")
        executors = json.loads(blocks(path)[2])["executors"]
        executors["container"]["env"] = {"HOME": f"{path}/images", "PATH": f"{path}/bin:/usr/bin:/bin", "TZ": "node"}
        program, action, payload = executors["container"]["command"]
        executors["alpine"] = executors["container"] | {"command": [program, action, "--image", IMAGE, payload]}
        config = {
            "executors": executors,
            "runners": [{"name": "default", "concurrency": 2, "on_node_loss": "fail"}],
            "jobs": {"confine": True, "kill_grace_seconds": 2},
        }
        node = Node(sandbox, path / "bin" / binary.name, "n1", config)
        archive, newer = make_image(path / "image.tar"), make_image(path / "a newer.tar", NEWER_IMAGE, "newer")
        run("chown", "-R", "nobody:", path)
        run(*as_user(path, "hero-container", "pull", f"docker-archive:{archive}"), cwd=path)
        run(*as_user(path, "hero-container", "load", newer.name), cwd=path)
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


def deploy(node, directory, definition, commands):
    """Runs the guide's `apply` on a definition. Returns the output of the guide's job."""
    file = directory / "hero.yaml"
    file.write_text(definition)
    apply, run_it = (shlex.split(line)[1:] for line in commands.splitlines())
    node.cli(*(file if word == file.name else word for word in apply))
    return node.cli(*run_it).stdout


def test_virtualenv(node):
    project = make_directory(node, "reports")
    wheel = Path(shutil.copy(artifact("*.whl"), project))
    (project / "requirements.txt").write_text(f"--no-index\n./{wheel.name}\n")
    (project / "report.py").write_text("import hero_supervisor; print(hero_supervisor.__file__)")
    definition, commands = blocks(node.sandbox.path)[:2]
    definition = definition.replace("[requirements.txt]", f"[requirements.txt, {wheel.name}]")
    assert "/.venv/lib/" in deploy(node, project, definition, commands)


def test_a_runner_carries_its_image(node):
    path, project = node.sandbox.path, make_directory(node, "shop")
    definition, commands = blocks(path)[3:]
    # The executor's own store has yet another image of this name.
    for release in ("first", "second", "third"):
        archive = make_image(path / f"{release}.tar", release=release)
        archive.chmod(0o644)
        pulling = definition.replace(f"pull {IMAGE}", f"pull docker-archive:{archive}")
        assert deploy(node, project, pulling, commands) == f"ID={release}\n"
    images = "code/*/home/.hero-container"
    wait_for("the first image to be deleted", lambda: len([*node.data.glob(images)]) == 2)
    node.cli("runner", "rollback", "shop")
    assert node.cli(*shlex.split(commands.splitlines()[1])[1:]).stdout == "ID=second\n"


def test_the_code_is_read_only(node):
    path, project = node.sandbox.path, make_directory(node, "site")
    (project / "page").write_text("text\n")
    shutil.copy(path / "image.tar", project)
    code = {"from": ".", "executor": "container", "prepare": "hero-container load image.tar"}
    runner = {"executors": ["container"], "code": code, "env": {"HERO_IMAGE": IMAGE, "HOME": "/runner"}}
    (project / "hero.yaml").write_text(json.dumps({"name": "site", "runners": {"site": runner}}))
    node.cli("apply", "-f", project / "hero.yaml")
    script = """
        echo $PWD $HOME; cat page "$HERO_CODE/page"; cp page "$HERO_WORKSPACE/copy"
        touch new "$HERO_CODE/new" 2>&1 | grep -c Read-only"""
    done = node.cli("run", "--runner=site", "--executor=container", "--artifact=copy", script)
    assert done.stdout == "/work /runner\ntext\ntext\n2\n"
    assert (path / "copy").read_text() == "text\n"


def test_the_code_home_is_the_only_store(node):
    path, home = node.sandbox.path, make_directory(node, "empty home")
    command = as_user(path, f"HERO_CODE_HOME={home}", "hero-container", "run", "--image", IMAGE, "/etc/passwd")
    done = attempt(*command, cwd=home)
    assert done.returncode == 125 and f"code.prepare: hero-container pull {IMAGE}" in done.stderr, done


def test_a_user_with_subordinate_ids_can_delete_the_code_home(node):
    path, home = node.sandbox.path, make_directory(node, "subordinate")
    command = as_user(path, f"HERO_CODE_HOME={home}", "hero-container", "load", path / "image.tar")
    run(*with_subordinate_ids(path), *command)
    assert run("find", home, "-path", "*/home/other/file")
    assert run("find", home, "!", "-user", "nobody", "-o", "!", "-group", "nogroup") == ""
    run(*AS_USER, "rm", "-rf", home / ".hero-container")


@pytest.fixture(scope="module")
def mapping_node(node):
    """A second node, whose user has subordinate IDs."""
    second = Node(node.sandbox, node.binary, "n2", json.loads(node.config.read_text()) | {"api": {}})
    run("chown", "nobody:", second.config)
    yield second.start([*with_subordinate_ids(node.sandbox.path), *AS_USER])
    second.stop()


def workspaces(node):
    return [path for path in node.data.glob("work/*") if path.is_dir()]


def test_subordinate_ids_let_a_container_change_users(mapping_node):
    path, directory = mapping_node.sandbox.path, make_directory(mapping_node, "owners")
    run_job(mapping_node, NAMES_IMAGE, "--artifact=private/file", f"set -e; chmod 755 .; {DROP}")
    assert (path / "private/file").read_text() == "101\n"
    run_job(mapping_node, NAMES_IMAGE, f"--directory={directory}", f"set -e; {DROP}")
    assert (directory / "private/file").stat().st_uid == FIRST_ID + 100
    wait_for(lambda: f"the end of {workspaces(mapping_node)}", lambda: not workspaces(mapping_node))


def test_a_runners_image_gets_subordinate_ids_too(mapping_node):
    path, project = mapping_node.sandbox.path, make_directory(mapping_node, "dropping")
    code = {"from": ".", "executor": "container", "prepare": f"hero-container pull docker-archive:{path}/image.tar"}
    runner = {"executors": ["container"], "code": code, "env": {"HERO_IMAGE": IMAGE}}
    (project / "hero.yaml").write_text(json.dumps({"name": "dropping", "runners": {"dropping": runner}}))
    mapping_node.cli("apply", "-f", project / "hero.yaml")
    script = f"set -e; cd /tmp; chown 101 /etc/os-release; {DROP}; cat private/file"
    assert mapping_node.cli("run", "--runner=dropping", "--executor=container", script).stdout == "101\n"


def test_the_next_container_frees_the_files_of_a_killed_one_but_not_of_a_running_one(mapping_node):
    node, script = mapping_node, f"chmod 755 .; {DROP}; trap '' TERM; sleep 600"
    start(node, "dropped", script)
    (workspace,) = workspaces(node)
    run_job(node, NAMES_IMAGE, "true")
    assert (workspace / "private").stat().st_uid == FIRST_ID + 100
    node.call("job.stop", job_id="dropped")
    wait_for("the node to give up", lambda: "cannot remove a workspace" in (node.sandbox.path / "n2.log").read_text())
    # The node tries again when a job ends, but not more often than every ten seconds.
    wait_for("the removal", lambda: run_job(node, NAMES_IMAGE, "sleep 1") == "" and not workspace.exists())


def test_a_run_without_a_node_changes_no_owner(node):
    path, directory = node.sandbox.path, make_directory(node, "by hand")
    (directory / "script").write_text(f"set -e; {DROP}")
    command = as_user(path, "hero-container", "run", "--image", IMAGE, "script")
    run(*with_subordinate_ids(path), *command, cwd=directory)
    assert sorted(os.listdir(directory)) == ["private", "script"]
    assert (directory / "private").stat().st_uid == FIRST_ID + 100


@pytest.mark.parametrize("obstacle", ["no-newuidmap", "no-new-privileges"])
def test_subordinate_ids_that_cannot_be_mapped_leave_one_user(node, obstacle):
    path, home = node.sandbox.path, make_directory(node, obstacle)
    (home / "script").write_text("wc -l </proc/self/uid_map")
    if obstacle == "no-newuidmap":
        prefix = with_subordinate_ids(path, "mount --bind /dev/null /usr/bin/newuidmap")
    else:
        prefix = [*with_subordinate_ids(path), "setpriv", "--no-new-privs"]
    program = [*prefix, *as_user(path, f"HOME={home}", "hero-container")]
    run(*program, "load", path / "image.tar")
    assert run(*program, "run", "--image", IMAGE, "script", cwd=home) == "1"


def test_files_variables_and_status(node):
    path = node.sandbox.path
    (path / "in").write_text("text\n")
    options = ["--id=files", "--input=in", "--stdin=in", "--artifact=out", "--arg=a b", "--env=APP_X=x"]
    script = 'grep -q localhost /etc/hosts && cat in - >out; echo "$1" $APP_X $HERO_JOB_ID $(ls -A .podman); exit 3'
    done = node.cli("job", "run", "--runner=default", "--executor=alpine", *options, script, check=False)
    assert done.stdout == "a b x files\n" and "exit status 3" in done.stderr
    assert (path / "out").read_text() == "text\ntext\n"


def run_job(node, *arguments, executor="container"):
    done = node.cli("job", "run", "--runner=default", f"--executor={executor}", *arguments)
    assert done.stderr == ""
    return done.stdout


def make_directory(node, name):
    directory = node.sandbox.path / name
    run(*AS_USER, "mkdir", directory)
    return directory


def lines(file):
    return file.read_text().splitlines() if file.exists() else []


@contextlib.contextmanager
def service(node, name, *arguments):
    node.cli(
        "service", "create", name, "--runner=default", "--executor=container", "--no-wait", NAMES_IMAGE, *arguments
    )
    try:
        yield
    finally:
        node.cli("service", "delete", name)
    wait_for(lambda: f"the end of {leftovers(node)}", lambda: not leftovers(node))


def test_variables_arrive_as_text(node):
    text = 'it\'s "$(a)" `b` \\n *\n\nü '
    # The wrapper has variables named `image` and `state`, and Podman would obey the last.
    variables = {"DB_HOST": text, "image": "", "state": "-x", "TZ": "UTC0", "CONTAINERS_STORAGE_CONF": "/missing"}
    options = [f"--env={name}={value}" for name, value in variables.items()]
    script = "printf '%s|' " + " ".join(f'"${{{name}?}}"' for name in [*variables, "PATH", "HOME", "LANG", "1", "2"])
    options += [NAMES_IMAGE, f"--arg={text}", "--arg=--image"]
    seen = node.cli("job", "run", "--runner=default", "--executor=container", *options, f"{script} >/dev/stdout").stdout
    assert seen.split("|")[:-1] == [*variables.values(), "/image:/bin", "/image", "image", text, "--image"]


@pytest.mark.parametrize(
    ("declared", "expected"),
    [
        ([], "/image:/bin /image image node"),
        (["HOME=/job", "TZ=job"], "/image:/bin /job image job"),
        (["PATH=/job", "LANG=C"], "/job /image C node"),
    ],
)
def test_declared_variables_replace_those_of_the_image(node, declared, expected):
    options = [f"--env={variable}" for variable in declared]
    assert run_job(node, NAMES_IMAGE, *options, "echo $PATH $HOME $LANG $TZ $HERO_DECLARED") == f"{expected}\n"


def test_background_processes_finish_or_fail_the_job(node):
    assert node.cli("run", "--executor=alpine", "(sleep 4; echo late) &").stdout == "late\n"
    done = node.cli("run", "--executor=alpine", "sleep 600 &", check=False)
    assert done.returncode == 1 and "killed 1 process still running 10 s after the command ended (sleep)" in done.stderr
    assert not leftovers(node)


def test_daemons_are_killed_and_named(node):
    script = "setsid sleep 600 & setsid sleep 600 & setsid tail -f /dev/null &"
    done = node.cli("run", "--id=left", "--executor=alpine", script)
    note = r"killed 3 processes that the command left running \((sleep, tail|tail, sleep)\); set wait_for"
    assert re.search(note, done.stderr) and re.search(note, node.cli("job", "show", "left").stdout)
    assert not leftovers(node)


@pytest.mark.parametrize(
    "arguments",
    [["--wait-for=main", "sleep 600 &"], ["sleep 600 & exit 3"], ["sleep 0.05 &"]],
    ids=["main", "failure", "brief"],
)
def test_background_processes_without_a_note(node, arguments):
    done = node.cli("run", "--executor=alpine", *arguments, check=False)
    assert "killed" not in done.stderr and bool(done.returncode) == ("exit 3" in arguments[-1]), done
    assert not leftovers(node)


def test_wait_for_all(node):
    script = "(sleep 3; echo late) & echo early"
    assert run_job(node, NAMES_IMAGE, "--wait-for=all", script) == "early\nlate\n"


@pytest.mark.parametrize("end", ["timeout", "stop"])
def test_waiting_for_all_can_be_ended(node, end):
    name, log = f"all-{end}", make_directory(node, f"all-{end}") / "log"
    # The first pause outlasts the time that a container gives its background processes anyway.
    script = "(trap 'echo TERM >>log; exit' TERM; sleep 3; echo ready >>log; sleep 600) &"
    options = [f"--id={name}", f"--directory={log.parent}", f"--timeout={20 if end == 'timeout' else 600}"]
    node.cli("run", "--detach", "--executor=alpine", "--wait-for=all", *options, script)
    wait_for("the background process", lambda: lines(log))
    if end == "stop":
        node.call("job.stop", job_id=name)
    assert "error" in node.call("job.result", job_id=name)
    assert node.call("job.status", job_id=name)["status"] == ("timeout" if end == "timeout" else "failed")
    wait_for(lambda: f"the end of {leftovers(node)}", lambda: not leftovers(node))
    assert lines(log) == ["ready", "TERM"]


def test_a_plain_service_command_is_the_main_process(node):
    directory = make_directory(node, "plain")
    (directory / "server").write_text(SERVER)
    with service(node, "plain", f"--directory={directory}", "--stop-target=main", "--stop-grace=10m", "sh server"):
        wait_for("the server", lambda: lines(directory / "log"))
    assert sorted(lines(directory / "log")) == STOPS["main"][1]


def test_a_check_runs_on_the_host_and_needs_no_other_executor(node):
    directory = make_directory(node, "checked")
    node.cli("runner", "register", "containers", "--executors=container")
    options = ["--runner=containers", "--executor=container", NAMES_IMAGE, f"--directory={directory}"]
    check = f"--check=test -e {directory}/ready"
    try:
        node.cli("service", "create", "checked", *options, check, "touch ready; exec sleep 600")
    finally:
        node.cli("service", "delete", "checked", check=False)
    wait_for(lambda: f"the end of {leftovers(node)}", lambda: not leftovers(node))


def test_a_secret_is_in_no_command_line_or_file(node):
    value = os.urandom(16).hex()
    node.call("secret.set", runner="default", name="password", value=value)
    directory = make_directory(node, "secret")
    options = ["--secret-env=DB_PASSWORD=password", f"--directory={directory}"]
    with service(node, "secret", *options, 'echo "$DB_PASSWORD" >seen; exec sleep 600'):
        assert wait_for("the secret", lambda: lines(directory / "seen")) == [value]
        assert value not in run("ps", "-eww", "-o", "args")
        assert attempt("grep", "-rlF", "--devices=skip", value, node.data / "work").stdout == ""


def test_a_directory_works_twice_and_gets_no_state(node):
    directory = make_directory(node, "a b:c,d")
    script = 'echo run >>runs; ls -A; cp runs "$HERO_WORKSPACE"'
    for _ in range(2):
        assert run_job(node, NAMES_IMAGE, f"--directory={directory}", script) == "runs\n"
    with service(node, "twice", f"--directory={directory}", "--count=2", "echo copy >>runs; exec sleep 600"):
        wait_for("both copies", lambda: lines(directory / "runs") == ["run", "run", "copy", "copy"])
        assert os.listdir(directory) == ["runs"]


@pytest.mark.parametrize("target", STOPS)
def test_a_service_gets_one_signal_and_the_grace_period(node, target):
    directory, (command, expected) = make_directory(node, target), STOPS[target]
    (directory / "server").write_text(SERVER)
    with service(node, target, f"--directory={directory}", f"--stop-target={target}", "--stop-grace=10m", command):
        wait_for("the server", lambda: lines(directory / "log"))
        if target == "main":
            node.cli("service", "signal", target, "HUP")
            wait_for("the signal", lambda: lines(directory / "reloads") == ["HUP"])
    assert sorted(lines(directory / "log")) == expected


def test_a_rollback_restores_the_image(node):
    log = make_directory(node, "rollback") / "log"
    with service(node, "rollback", f"--directory={log.parent}", "cat /etc/os-release >>log; exec sleep 600"):
        wait_for("the first image", lambda: lines(log) == ["ID=image"])
        node.cli("service", "update", "rollback", "--no-wait", f"--env=HERO_IMAGE={NEWER_IMAGE}")
        wait_for("the newer image", lambda: lines(log) == ["ID=image", "ID=newer"])
        node.cli("service", "rollback", "rollback", "--no-wait")
        wait_for("the first image again", lambda: lines(log) == ["ID=image", "ID=newer", "ID=image"])


def test_the_executor_can_fix_the_image(node):
    assert run_job(node, f"--env=HERO_IMAGE={NEWER_IMAGE}", "cat /etc/os-release", executor="alpine") == "ID=image\n"


def test_running_needs_no_writable_home(node):
    path, directory = node.sandbox.path, make_directory(node, "read-only")
    read_only = ["unshare", "--mount", "sh", "-ec", 'mount --bind -o ro "$0" "$0"; exec "$@"', path / "images"]
    (directory / "a script").write_text("cat /etc/os-release")
    command = as_user(path, "hero-container", "run", "--image", IMAGE, "a script")
    assert run(*read_only, *command, cwd=directory) == "ID=image"


def test_root_leaves_no_cgroup_or_mount(node):
    path, directory = node.sandbox.path, make_directory(node, "root")
    program = ["env", "-i", f"HOME={directory}", path / "bin/hero-container"]
    run(*program, "load", path / "image.tar")
    (directory / "script").write_text("true")
    before = set(Path("/sys/fs/cgroup").glob("**/libpod-*"))
    run(*program, "run", "--image", IMAGE, "script", cwd=directory)
    assert set(Path("/sys/fs/cgroup").glob("**/libpod-*")) <= before
    assert str(path) not in Path("/proc/mounts").read_text()


def test_list_and_remove(node):
    path = node.sandbox.path
    program = as_user(path, f"HOME={make_directory(node, 'another home')}", "hero-container")
    run(*program, "load", path / "image.tar")
    assert "alpine" in run(*program, "list")
    run(*program, "remove", IMAGE)
    assert "alpine" not in run(*program, "list")


@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        ([], 2, "name a command"),
        (["start"], 2, "unknown command start"),
        (["pull"], 2, "pull takes one image"),
        (["load", "missing.tar"], 2, "cannot read the archive missing.tar"),
        (["run", "--image"], 2, "--image needs the name of an image"),
        (["run", "--rm", "/etc/passwd"], 2, "run has no option --rm"),
        (["run", "--image", IMAGE, "missing"], 2, "the script missing is not a file"),
        (["run", "/etc/passwd"], 2, "set the variable HERO_IMAGE"),
        (["run", "--image", "localhost/other", "/etc/passwd"], 125, "run: hero-container pull localhost/other"),
        (["run", "--image", "--privileged", "/etc/passwd"], 125, "cannot start image --privileged"),
    ],
)
def test_errors(node, arguments, status, message):
    done = attempt(*as_user(node.sandbox.path, "hero-container", *arguments), cwd=node.sandbox.path)
    assert done.returncode == status and message in done.stderr, done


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
    assert list(node.sandbox.path.glob("images/**/overlay-containers/*/userdata")) == []
