"""`code.install` reuses dependencies, and a prepared tree behaves like a checkout."""

import os
import shutil
import subprocess
import time
from pathlib import Path

import pytest
from code_project import Project
from harness import SHORTEST_DELAYS, Cluster, settled
from live_nodes import ENVIRONMENT, ROOT, Sandbox, wait_for
from package_index import PackageIndex
from test_code_isolation import start
from test_confinement import ABI

PYTHON = "/usr/bin/python3"
# Notes a number for this run, and its directory backwards, so that a copy does not replace the id.
MARK = "cat /proc/sys/kernel/random/uuid >run; pwd | rev >layer"
# Root could write to a tree, and read one whose modes deny it.
without_root = pytest.mark.parametrize("node", ["confined"], indirect=True)
as_other_users = pytest.mark.parametrize("node", ["confined", "user"], indirect=True)


@pytest.fixture(scope="module")
def node(request):
    """Its kind is "plain", "confined" (a node of nobody) or "user" (a node of root, with jobs of nobody)."""
    kind = getattr(request, "param", "plain")
    with Sandbox() as sandbox:
        sandbox.callback(subprocess.run, ["chmod", "-R", "u+rwX", sandbox.path])
        if kind == "plain" or (kind == "confined" and os.geteuid() != 0):
            wrapper = sandbox.path / "hero-container"
            wrapper.write_text('#!/bin/sh\nexec sh "$2"\n')
            wrapper.chmod(0o755)
            executors = {"container": {"command": [str(wrapper), "run", "{payload_file}"], "payload": "file"}}
            yield Cluster(sandbox, sandbox.store("sqlite"), 1, {"executors": executors}, SHORTEST_DELAYS).nodes[0]
        elif os.geteuid() != 0 or ABI < 3:
            pytest.skip("needs root and Landlock")
        else:
            with pytest.MonkeyPatch.context() as patch:
                # The package's user is at home in the data directory.
                patch.setitem(ENVIRONMENT, "HOME", str(sandbox.path / "n1"))
                for name, value in SHORTEST_DELAYS.items():
                    patch.setitem(ENVIRONMENT, name, value)
                started = start(sandbox, kind)
            yield started


@pytest.fixture
def project(node, request):
    return Project.of_test(node, request)


@pytest.fixture
def index(node):
    server = PackageIndex(node.sandbox.port())
    yield server
    server.stop()


def installing(command=MARK, files=("packages",), **code):
    return {"install": {"files": list(files), "command": command}} | code


def deploy(project, version):
    project.write(version=version)
    project.apply()


def tree(project):
    return Path(project.run("echo $HERO_CODE").strip())


def layer(project):
    return Path(project.run("rev layer").strip())


def wait_until_deleted(code):
    wait_for(f"{code} to be deleted", lambda: not code.parent.exists())


def tool(name):
    return Path(subprocess.check_output([ROOT / "scripts/pypi", name], text=True).strip(), name)


# Installers


def run_locally(project, *command, **variables):
    home = {"HOME": str(project.path.with_name(f"{project.name}-home"))}
    done = subprocess.run(command, cwd=project.path, env=ENVIRONMENT | home | variables, capture_output=True, text=True)
    assert done.returncode == 0, done


def pip():
    """The pip that Debian's `venv` installs."""
    return max(Path("/usr/share/python-wheels").glob("pip-*.whl")) / "pip"


def pip_variables(index):
    return {"PIP_CONFIG_FILE": os.devnull, "PIP_INDEX_URL": index.url, "PIP_DISABLE_PIP_VERSION_CHECK": "1"}


def check_reuse(project, index, require, greet, python):
    """`require(VERSION)` writes the files that ask for that version. `greet` and `python` are commands of jobs."""

    def check(version):
        printed, module = project.run(greet).split()
        assert printed == version and tree(project).parent in Path(module).parents
        assert "greeting/__init__.py" in project.run(f"{python} -Bv -c 'import greeting' 2>&1 | grep 'pyc matches'")

    require("1.0")
    project.apply()
    check("1.0")
    require("2.0")
    index.requests.clear()
    project.apply()
    check("2.0")
    assert "/greeting-2.0-py3-none-any.whl" in index.requests
    first = tree(project)
    index.requests.clear()
    deploy(project, "2")
    assert index.requests == []
    index.stop()
    deploy(project, "3")
    wait_until_deleted(first)
    assert project.run("cat version") == "3"
    check("2.0")


@without_root
def test_pip_in_a_virtualenv(project, index):
    def require(version):
        project.write({"requirements.txt": f"greeting=={version}\n"})

    # Without pip of its own, which takes seconds to install.
    command = f"{PYTHON} -m venv --without-pip .venv && .venv/bin/python {pip()} install -r requirements.txt"
    project.define(installing(command, ["requirements.txt"], env=pip_variables(index)))
    check_reuse(project, index, require, ".venv/bin/greet", ".venv/bin/python")


@as_other_users
def test_pip_for_the_user(project, index):
    def require(version):
        project.write({"requirements.txt": f"greeting=={version}\n"})

    command = f"{PYTHON} {pip()} install --user --break-system-packages -r requirements.txt"
    project.define(installing(command, ["requirements.txt"], env=pip_variables(index)))
    check_reuse(project, index, require, "$HERO_CODE_HOME/.local/bin/greet", PYTHON)


@without_root
def test_uv(project, index):
    def require(version):
        settings = f"""
            project = {{name = "app", version = "1", requires-python = ">=3.9", dependencies = ["greeting=={version}"]}}
            build-system = {{requires = ["uv_build"], build-backend = "uv_build"}}
            tool.uv.index = [{{url = "{index.url}", default = true}}]"""
        project.write({"pyproject.toml": settings, "src/app/__init__.py": ""})
        run_locally(project, uv, "lock", **variables)

    # The node's user may not reach the checkout.
    uv = shutil.copy(tool("uv"), project.node.sandbox.path)
    variables = {"UV_PYTHON": PYTHON, "UV_PYTHON_DOWNLOADS": "never"}
    install, files = f"{uv} sync --locked --no-install-project", ["pyproject.toml", "uv.lock"]
    project.define(installing(install, files, prepare=f"{uv} sync --locked", env=variables), env=variables)
    check_reuse(project, index, require, f"{uv} run greet", f"{uv} run python")
    own = project.run(f"{uv} run python -c 'import app; print(app.__file__)'")
    assert own == f"{tree(project)}/src/app/__init__.py\n"


def test_poetry(project, index):
    def require(version):
        settings = f"""
            project = {{name = "app", version = "1", requires-python = ">=3.9", dependencies = ["greeting=={version}"]}}
            tool.poetry = {{package-mode = false, source = [{{name = "own", url = "{index.url}"}}]}}"""
        project.write({"pyproject.toml": settings})
        run_locally(project, poetry, "lock", POETRY_VIRTUALENVS_CREATE="false", **variables)

    poetry, variables = tool("poetry"), {"POETRY_KEYRING_ENABLED": "false"}
    project.define(installing(f"{poetry} install --compile", ["pyproject.toml", "poetry.lock"], env=variables))
    check_reuse(project, index, require, ".venv/bin/greet", ".venv/bin/python")
    assert project.run(f"{poetry} run greet").startswith(f"2.0 {tree(project)}/.venv/")


def test_the_variables_of_installers_yield_to_the_users(project):
    note = 'echo "$UV_COMPILE_BYTECODE $POETRY_VIRTUALENVS_IN_PROJECT" >>seen'
    show = 'cat seen; echo "${UV_NO_SYNC-unset} ${PYTHONUSERBASE-unset}"'
    project.write(packages="")
    project.define(installing(note, prepare=note)).apply()
    assert project.run(show) == "1 true\n1 true\nunset unset\n"
    home = project.run("echo $HOME")

    command = f"{note}; mkdir -p .venv $({PYTHON} -c 'import site; print(site.getusersitepackages())')"
    project.define(installing(command, prepare=note)).apply()
    assert project.run(show) == f"1 true\n1 true\n1 {tree(project).parent}/home/.local\n"
    assert project.run("echo $HOME") == home

    own = {"UV_COMPILE_BYTECODE": "0", "POETRY_VIRTUALENVS_IN_PROJECT": "false"}
    project.define(installing(command, prepare=note, env=own), env={"UV_NO_SYNC": "0"}).apply()
    assert project.run("--env=PYTHONUSERBASE=/own", show) == "0 false\n0 false\n0 /own\n"


# Layers


def test_install_sees_only_its_files_and_prepare_sees_all(project):
    project.write({"needs/base.txt": "", "needs/notes.md": "", "wheels/a/b.whl": "", "setup": "", "main.py": ""})
    (project.path / "setup").chmod(0o755)
    listing = "./setup; files=$(find . -type f -printf '%P\\n' | LC_ALL=C sort); echo $files >"
    project.define(installing(f"{listing}a", ["needs/*.txt", "wheels", "setup"], prepare=f"{listing}b")).apply()
    assert project.run("cat a b").splitlines() == [
        "needs/base.txt setup wheels/a/b.whl",
        "a main.py needs/base.txt needs/notes.md setup version wheels/a/b.whl",
    ]


def test_what_installs_again(project):
    def installs(files=None, runner=None, **changes):
        project.write(files)
        code.update(changes)
        project.define(code, **runner or {}).apply()
        runs.append(project.run("cat run"))
        return runs[-1] not in runs[:-1]

    code, runs = installing(files=["needs/*"]), []
    assert installs({"needs/a": "1"})
    assert not installs({"version": "2"})
    assert not installs(prepare="true")
    assert not installs(runner={"env": {"A": "1"}})
    assert not installs(timeout="5m", before_update="true")
    assert installs({"needs/a": "2"})
    assert installs({"needs/b": ""})
    assert installs(env={"B": "1"})
    assert installs(**installing(f"{MARK}; true", ["needs/*"]))
    assert not installs({"version": "3"})


def test_runners_share_no_layer(project):
    other = Project(project.node, f"{project.name}-other")
    for each in project, other:
        each.write(packages="")
        each.define(installing()).apply()
    assert project.run("cat run") != other.run("cat run")


@as_other_users
def test_a_copy_names_its_own_tree(project):
    # The path lies across every boundary at which a reader could split the large file.
    large = "import os; open('large', 'wb').write((b'\\0\\xff\\0' + os.getcwdb()).ljust(257, b'x') * 20000)"
    command = f"""{MARK}; {PYTHON} -c "{large}"
        echo "$PWD $HOME" | tee text >$HOME/text; ln -s $PWD/text link; ln -s $HOME $HOME/link; ln -s text relative
        printf '#!/bin/sh\\necho ran' >tool; chmod 500 tool; mkdir -p empty closed/inner; chmod 500 closed"""
    project.write(packages="")
    project.define(installing(command, prepare="echo more >>text; touch closed/inner/new $HOME/new")).apply()
    deploy(project, "2")
    code = tree(project)
    home = code.with_name("home")
    printed = project.run("cat text $HERO_CODE_HOME/text; ./tool; ls empty")
    assert printed == f"{code} {home}\nmore\n{code} {home}\nran\n"
    assert [os.readlink(path) for path in (code / "link", home / "link", code / "relative")] == [
        f"{code}/text", str(home), "text",
    ]
    is_intact = (code / "large").read_bytes() == (b"\0\xff\0" + bytes(code)).ljust(257, b"x") * 20000
    assert is_intact
    assert project.run("for file in new text closed/inner/new; do (: >>$file) || echo denied; done") == "denied\n" * 3


@pytest.mark.parametrize("node", ["user"], indirect=True)
def test_a_copy_leaves_out_the_files_of_other_users(project):
    foreign = project.path.with_name("foreign")
    foreign.touch()
    foreign.chmod(0o666)
    project.write(packages="")
    project.define(installing(f"ln {foreign} linked; touch own")).apply()
    assert project.run("ls").split() == ["own", "packages", "version"]
    assert foreign.stat().st_mode & 0o777 == 0o666


def test_the_code_replaces_what_install_has_left_in_its_place(project):
    outside = project.path.with_name("outside")
    outside.mkdir()
    (outside / "file").write_text("theirs")
    os.utime(outside / "file", (1, 1))
    before = (outside / "file").stat(), outside.stat()
    project.write(dict.fromkeys(["packages", "file", "folder/file", "shared/ours", "was-folder"], "ours"))
    (project.path / "folder/link").symlink_to("missing")
    command = f"""echo changed >packages; mkdir shared was-folder; echo kept >shared/theirs; touch was-folder/x
        ln -s {outside}/file file; ln -s {outside} folder
        ln -s {outside}/file to-file; ln -s {outside} $HOME/to-folder"""
    project.define(installing(command)).apply()
    assert project.run("cat packages file folder/file was-folder shared/*") == "ours" * 5 + "kept\n"
    deploy(project, "2")
    project.node.cli("runner", "rollback", project.name)
    after = (outside / "file").stat(), outside.stat()
    assert [(each.st_mode, each.st_mtime_ns) for each in after] == [(each.st_mode, each.st_mtime_ns) for each in before]
    assert os.listdir(outside) == ["file"] and (outside / "file").read_text() == "theirs"


def test_a_failed_install_changes_nothing_and_is_not_reused(project):
    obstacle = project.path.with_name("obstacle")
    project.write(packages="1")
    project.define(installing(f"[ ! -e {obstacle} ] || {{ echo no compiler; false; }}\ncp packages done")).apply()
    before = project.settings()
    obstacle.touch()
    project.write(packages="2")
    message = project.refusal()
    assert "install failed" in message and "no compiler" in message
    assert project.settings() == before
    obstacle.unlink()
    project.apply()
    assert project.run("cat done") == "2"


def test_a_failed_prepare_keeps_the_layer_intact(project):
    project.write(packages="")
    project.define(installing()).apply()
    run = project.run("cat run")
    assert "prepare failed" in project.define(installing(prepare="echo broken >run; false")).refusal()
    project.define(installing(prepare="true")).apply()
    assert project.run("cat run") == run


def test_a_layer_stays_while_a_kept_tree_came_from_it(project):
    project.write(packages="1")
    project.define(installing()).apply()
    first, old_layer, run = tree(project), layer(project), project.run("cat run")
    deploy(project, "2")
    project.write(packages="2")
    deploy(project, "3")
    wait_until_deleted(first)
    project.write(packages="1")
    deploy(project, "4")
    assert project.run("cat run") == run
    project.write(packages="3")
    deploy(project, "5")
    deploy(project, "6")
    wait_until_deleted(old_layer)
    last = layer(project)
    settled(project.node, "stop_runner", actor_id=project.name, force=True)
    settled(project.node, "remove_runner", actor_id=project.name)
    wait_until_deleted(last)


def test_each_node_installs_once_and_remembers_it_after_a_restart(sandbox):
    cluster, log = Cluster(sandbox, sandbox.store("sqlite"), 2), sandbox.path / "installs"
    project = Project(cluster.nodes[0], "shop")
    project.write(packages="")
    project.define(installing(f"echo $HERO_NODE >>{log}"), workers="cluster").apply()
    cluster.stop(cluster.nodes[1])
    cluster.start(cluster.nodes[1])
    deploy(project, "2")
    assert sorted(log.read_text().split()) == ["n1", "n2"]


def test_a_container_executor_refuses_install(project):
    project.write(packages="")
    project.define({"executor": "container", "prepare": "true"}, executors=["container"]).apply()
    project.define(installing(executor="container"), executors=["container"])
    message = project.refusal().replace(project.name, "")
    assert "install" in message and "container" in message and "prepare" in message


# Trees


@pytest.mark.parametrize("code", [{}, installing()], ids=["prepare", "install"])
def test_file_times_never_go_back(project, code):
    def publish(page):
        project.write({"static/page": page})
        project.apply()
        return (public / "page").read_text()

    def times():
        return [path.stat().st_mtime_ns for path in (tree(project) / "static/page", tree(project) / "main.py")]

    public = project.path.with_name(f"{project.name}-public")
    public.mkdir()
    project.write({"packages": "", "main.py": ""})
    # Like collectstatic, it copies only what is newer.
    project.define(code | {"before_update": f"cp --force --update static/page {public}"})
    assert [publish(page) for page in ("good", "bad", "good")] == ["good", "bad", "good"]
    good, source = times()
    assert publish("worse") == "worse"
    worse, _ = times()
    project.node.cli("runner", "rollback", project.name)
    assert project.run("cat static/page") == "good"
    assert good < worse < times()[0] and times()[1] == source


def test_a_copy_has_the_present_time_except_for_python_sources(project):
    project.write(packages="")
    project.define(installing("touch --date=@1000 admin.css admin.py")).apply()
    begun = int(time.time()) - 1
    deploy(project, "2")
    style, source = map(int, project.run("stat --format=%Y admin.css admin.py").split())
    assert style >= begun and source == 1000


@without_root
@pytest.mark.parametrize("path", ["..", ".", "deep/er", "deep/er/file"], ids=["root", "top", "directory", "file"])
def test_apply_builds_a_damaged_tree_again(project, path):
    project.write({"packages": "", "deep/er/file": "intact"})
    project.define(installing(prepare="cat /proc/sys/kernel/random/uuid >prepared")).apply()
    code, prepared = tree(project), project.run("cat prepared")
    project.apply()
    assert project.run("cat prepared") == prepared
    (code / path).chmod(0)
    # The node's own survey of its trees may repair their top two directories at any moment.
    if path.startswith("deep"):
        assert project.node.cli("run", "--runner", project.name, "cat deep/er/file", check=False).returncode
    project.apply()
    assert project.run("cat deep/er/file") == "intact" and project.run("cat prepared") != prepared


@without_root
def test_a_damaged_layer_does_not_damage_new_trees(project):
    project.write(packages="")
    project.define(installing(f"{MARK}; mkdir lib; echo intact >lib/module")).apply()
    (layer(project) / "lib").chmod(0)
    deploy(project, "2")
    assert project.run("cat lib/module") == "intact\n"


@without_root
def test_job_show_explains_a_silent_failure_in_read_only_code(project):
    def shown(*arguments):
        name = f"silent-{os.urandom(4).hex()}"
        project.node.cli("run", "--runner", project.name, f"--id={name}", *arguments, check=False)
        done = project.node.cli("job", "show", name)
        return (done.stdout + done.stderr).replace(project.name, "")

    project.define().apply()
    assert "read-only" in shown("mkdir target 2>/dev/null || exit 2")
    assert "read-only" not in shown("true")
    assert "read-only" not in shown("echo no such table >&2; exit 2")
    assert "read-only" not in shown("--directory=/tmp", "exit 2")
