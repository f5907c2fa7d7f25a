"""Which files of a runner's code `apply` sends, and what it refuses."""

import json
import os
import shutil
import socket
import subprocess

import pytest
from code_project import Project
from harness import Cluster
from live_nodes import BINARY, KEY, Sandbox, wait_for

PRIVATE_KEY = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"
CREDENTIALS = [".npmrc", ".pypirc", ".netrc", ".git-credentials", ".aws/credentials", "prod.env", "credentials.json"]
LFS_POINTER = f"version https://git-lfs.github.com/spec/v1\noid sha256:{'ab' * 32}\nsize 12345\n"
LFS_ATTRIBUTES = "*.bin filter=lfs diff=lfs merge=lfs -text\n"


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        config = {"jobs": {"max_files": 50, "max_file_bytes": 100_000}, "secrets": {"keys": ["5a" * 32]}}
        yield Cluster(sandbox, sandbox.store("sqlite"), 1, config).nodes[0]


@pytest.fixture
def project(node, request):
    return Project.of_test(node, request)


def listed(project, *flags):
    done = project.apply("--dry-run", *flags)
    lines = done.stdout.split("code of runner")[1].splitlines()[1:]
    return [line.strip() for line in lines if line.startswith("  ")], done.stderr


def refused(project):
    """Returns the refusal of a real `apply`, which must have changed nothing."""
    done = project.apply(check=False)
    assert done.returncode == 2 and not done.stdout, done
    assert project.name not in project.node.call("list_runners")
    # The directory is named after the test, whose words must not count.
    return done.stderr.replace(project.name, "NAME")


def missing(text, *words):
    return [word for word in words if word not in text]


def deployed_commit(project):
    return project.node.call("deployment.list", runner=project.name)[0]["commit"]


def add_submodule(project, path):
    library = Project(project.node, f"{project.name}-library")
    library.write({".gitignore": "*.o\n"})
    library.commit()
    project.commit()
    project.git("submodule", "add", library.path, path)
    project.commit()


# Directories without a commit


@pytest.mark.parametrize("has_repository", [True, False])
def test_keys_stay_behind_without_a_commit(project, has_repository):
    sent = {"ca.pem": "-----BEGIN CERTIFICATE-----\n", "main.py": PRIVATE_KEY.replace("-----BEGIN", "# -----BEGIN")}
    keys = {".env": "", "src/.env.local": "", "tls.key": "", "id_rsa": PRIVATE_KEY, "a.pem": "# a\n" + PRIVATE_KEY}
    project.write(sent | keys | {"data/admin.secret": "", "data/x": ""})
    if has_repository:
        project.git("init")
    files, notes = listed(project.define())
    assert files == sorted([*sent, "version"])
    assert not missing(notes, *keys, "data")
    project.apply()
    assert sorted(project.run("find . -type f -printf '%P\\n'").split()) == files
    assert deployed_commit(project) is None


def test_the_credentials_of_tools_stay_behind_without_a_commit(project):
    project.write(dict.fromkeys(CREDENTIALS, "token"))
    files, notes = listed(project.define())
    assert files == ["version"]
    assert not missing(notes, "may hold keys", *(name.split("/")[0] for name in CREDENTIALS))


def test_a_repository_without_a_commit_leaves_out_what_it_ignores(project):
    sent = {".gitignore": "*.log\n/build/\n!kept.log\n", "kept.log": "", "src/.gitignore": "cache\n", "src/build/a": ""}
    project.write(sent | {"x.log": "", "build/x": "", "src/cache/x": ""})
    project.git("init")
    assert listed(project.define()) == (sorted([*sent, "version"]), "")


@pytest.mark.parametrize("ending", ["\n", "\r\n"], ids=["lf", "crlf"])
def test_an_uncommitted_directory_follows_the_rules_of_its_repository(project, ending):
    project.write({".gitignore": ending.join(["*.sqlite3", "", "local_settings.py", ""])})
    project.commit()
    project.write({"app/main.py": "", "app/db.sqlite3": "", "app/local_settings.py": ""})
    assert listed(project.define({"from": "app"}))[0] == ["main.py"]
    project.apply()
    assert deployed_commit(project) is None


def test_a_directory_that_is_ignored_as_a_whole_is_sent(project):
    project.write({".gitignore": "/dist\n*.js\n"})
    project.commit()
    project.write({"dist/app.js": ""})
    assert listed(project.define({"from": "dist"}))[0] == ["app.js"]


def test_an_export_does_not_lose_a_committed_file_that_is_ignored(project):
    project.write({".gitignore": "lib/\n", "static/app.js": "", "static/lib/chart.js": ""})
    project.commit("static/lib/chart.js")
    everything = [".gitignore", "static/app.js", "static/lib/chart.js", "version"]
    assert listed(project.define())[0] == everything
    shutil.rmtree(project.path / ".git")
    assert not missing(refused(project), "no repository", "static/lib", "code.include", "code.exclude")
    assert listed(project.define({"include": ["static/lib"]}))[0] == everything
    assert listed(project.define({"exclude": ["/static/lib"]}))[0] == [".gitignore", "static/app.js", "version"]


# Checkouts


def test_tracked_files_are_sent_as_they_are_on_disk(project):
    project.write({".gitignore": "*.log\n", "deleted": "", "removed": "", "kept.log": "", "ü b/$c": ""})
    project.commit("kept.log")
    project.write({"version": "edited", "staged": "old", "debug.log": ""})
    project.git("add", "staged")
    project.git("rm", "removed")
    project.write(staged="new")
    (project.path / "deleted").unlink()
    assert listed(project.define()) == ([".gitignore", "kept.log", "staged", "version", "ü b/$c"], "")
    project.apply()
    assert project.run("cat version staged") == "editednew"


def test_the_history_has_the_commit_and_whether_the_files_differ(project):
    project.write({".gitignore": "*.log\n", "app/main": "1", "app/other": ""})
    first = project.define({"from": "app"}).commit()
    # Neither an ignored file nor a change outside the code counts.
    project.write({"app/debug.log": "", "version": "2", "notes": ""})
    project.apply()
    assert deployed_commit(project) == first
    project.write({"app/main": "2"})
    project.apply()
    assert deployed_commit(project) == f"{first}+dirty"
    project.write({"app/main": "3"})
    second = project.commit()
    project.apply()
    assert deployed_commit(project) == second
    assert second[:7] in project.node.cli("runner", "history", project.name).stdout
    project.git("rm", "app/other")
    project.apply()
    assert deployed_commit(project) == f"{second}+dirty"


def test_a_clean_checkout_with_new_file_times_is_not_dirty(project):
    commit = project.define().commit()
    os.utime(project.path / "version", (1, 1))
    project.apply()
    assert deployed_commit(project) == commit


def test_untracked_files_are_refused_by_name(project):
    project.commit()
    names = [".npmrc", ".pypirc", ".netrc", "credentials.json", "db.sqlite3", "id_rsa"]
    project.write(dict.fromkeys(names, PRIVATE_KEY) | {"uploads/photo": ""})
    message = refused(project.define())
    assert not missing(message, "untracked", *names, "uploads", "git add", ".gitignore", "code.include", "code.exclude")
    assert "may hold keys" not in message
    assert project.apply("--dry-run", check=False).returncode == 2


@pytest.mark.parametrize(
    ("remedy", "is_sent"), [("add", True), ("include", True), ("ignore", False), ("exclude", False)]
)
def test_what_settles_an_untracked_file(project, remedy, is_sent):
    project.write({".gitignore": "", "src/old.py": ""})
    project.commit()
    project.write({"src/new.py": "", "fresh/deep/new.py": ""})
    paths = ["fresh/deep/new.py", "src/new.py"]
    assert not missing(refused(project.define()), "fresh", "src/new.py")
    if remedy == "add":
        project.git("add", *paths)
    elif remedy == "ignore":
        project.write({".gitignore": "new.py\n"})
    else:
        project.define({remedy: paths})
    assert listed(project)[0] == sorted([".gitignore", "src/old.py", "version", *paths * is_sent])


def test_settling_one_file_of_an_untracked_directory_does_not_settle_the_others(project):
    project.commit()
    project.write({"dist/app.js": "", "dist/dump.sql": ""})
    assert not missing(refused(project.define({"include": ["dist/app.js"]})), "untracked", "dist/dump.sql")


@pytest.mark.parametrize("name", [*CREDENTIALS, ".env", "src/.env.local", "tls.key", "id_rsa"])
def test_a_tracked_key_is_refused_until_it_is_named(project, name):
    project.write({name: PRIVATE_KEY if name == "id_rsa" else "token"})
    project.commit()
    named = name.removesuffix("/credentials")
    assert not missing(refused(project.define()), "may hold keys", named, "code.include", "code.exclude")
    assert listed(project.define({"include": [named]})) == (sorted([name, "version"]), "")
    assert listed(project.define({"exclude": [f"/{named}"]})) == (["version"], "")


def test_an_example_of_variables_is_sent_and_an_ignored_key_is_not(project):
    project.write({".gitignore": ".env\n", ".env": "SECRET=1", ".env.example": "SECRET="})
    project.commit()
    assert listed(project.define()) == ([".env.example", ".gitignore", "version"], "")


def test_a_submodule_is_sent_by_its_own_rules(project):
    add_submodule(project, "vendor/library")
    project.write({"vendor/library/main.o": ""})
    files = [".gitmodules", "vendor/library/.gitignore", "vendor/library/version", "version"]
    assert listed(project.define())[0] == files
    project.write({"vendor/library/notes": ""})
    assert not missing(refused(project), "untracked", "vendor/library/notes")


def test_an_empty_submodule_is_refused_until_it_is_named(project):
    add_submodule(project, "vendor/library")
    project.git("submodule", "deinit", "--force", "vendor/library")
    assert not missing(refused(project.define()), "submodule", "vendor/library")
    for remedy in "include", "exclude":
        assert listed(project.define({remedy: ["vendor/library"]}))[0] == [".gitmodules", "version"]
    project.git("submodule", "update", "--init")
    assert "vendor/library/version" in listed(project.define())[0]


def test_a_repository_that_is_no_submodule_is_untracked(project):
    project.commit()
    Project(project.node, f"{project.name}/clone").commit()
    assert not missing(refused(project.define()), "untracked", "clone")


@pytest.mark.parametrize("is_export", [False, True], ids=["clone", "export"])
def test_an_lfs_pointer_is_refused_until_it_is_named(project, is_export):
    others = {".gitattributes": LFS_ATTRIBUTES, "fetched.bin": "weights", "lfs.md": f"A pointer:\n{LFS_POINTER}"}
    project.write(others | {"models/large.bin": LFS_POINTER})
    if not is_export:
        project.commit()
    message = refused(project.define())
    assert not missing(message, "Git LFS", "models/large.bin") and "fetched.bin" not in message
    assert "models/large.bin" in listed(project.define({"include": ["models/large.bin"]}))[0]
    assert listed(project.define({"exclude": ["/models"]}))[0] == sorted([*others, "version"])


@pytest.mark.parametrize("is_checkout", [True, False], ids=["checkout", "plain"])
def test_a_pattern_that_matches_nothing_is_refused(project, is_checkout):
    project.write({"static/logo": ""})
    if is_checkout:
        project.commit()
    install = {"files": ["version", "requirements*.txt"], "command": "true"}
    project.define({"include": ["static/dist"], "exclude": ["absent"], "install": install})
    message = refused(project)
    assert not missing(message, "matches nothing", "static/dist", "requirements*.txt") and "absent" not in message
    project.write({"static/dist/app.js": "", "requirements.txt": ""})
    if is_checkout:
        project.git("add", "requirements.txt")
    assert listed(project)[0] == ["requirements.txt", "static/dist/app.js", "static/logo", "version"]


def test_install_cannot_name_a_file_that_is_not_sent(project):
    project.write({".gitignore": "uv.lock\n", "uv.lock": ""})
    project.commit()
    project.define({"install": {"files": ["uv.lock"], "command": "true"}})
    assert not missing(refused(project), "matches nothing", "uv.lock")


def test_all_refusals_come_at_once(project):
    project.write({"api/tls.key": "", "api/large.bin": LFS_POINTER, ".gitattributes": LFS_ATTRIBUTES, "web/page": ""})
    add_submodule(project, "api/library")
    project.git("submodule", "deinit", "--force", "api/library")
    project.write({"api/notes": "", "web/draft": ""})
    runners = {project.name: {"code": {"from": "api", "include": ["dist"]}}, "second": {"code": {"from": "web"}}}
    message = refused(project.define(rest={"runners": runners}))
    assert not missing(message, "untracked", "may hold keys", "Git LFS", "submodule", "matches nothing")
    assert not missing(message, "notes", "draft", "tls.key", "large.bin", "library", "dist")


def test_exclude_names_the_tracked_directories_that_it_drops_below_the_top(project):
    project.write({"docs/index.md": "", "templates/docs/page.html": ""})
    project.commit()
    files, notes = listed(project.define({"exclude": ["docs"]}))
    assert files == ["version"] and not missing(notes, "note:", "templates/docs")
    assert listed(project.define({"exclude": ["/docs"]})) == (["templates/docs/page.html", "version"], "")


@pytest.mark.parametrize("state", ["untracked", "tracked", "plain"])
def test_the_key_and_the_ca_of_the_command_stay_behind(project, state):
    authority = project.path.with_name(f"{project.name}-authority")
    project.node.cli("cluster", "certs", "init", "--out", authority)
    if state == "untracked":
        project.commit()
    project.write({"ci/token": KEY, "ci/authority.crt": (authority / "ca.pem").read_text()})
    (project.path / "ci/token").chmod(0o600)
    if state == "tracked":
        project.commit()
    flags = f"--secret-file={project.path}/ci/token", f"--ca-file={project.path}/ci/authority.crt"
    assert listed(project.define(), *flags)[0] == ["version"]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.parametrize("directory", [".", "app"], ids=["top", "below"])
def test_a_checkout_of_another_user_gets_the_remedy_of_git(project, directory):
    project.write({"app/main": ""})
    project.define({"from": directory}).commit()
    subprocess.run(["chown", "-R", "nobody", project.path], check=True)
    assert not missing(refused(project), "dubious ownership", f"--add safe.directory {project.path.parent}")


# Hooks


def push(project, hook):
    """Pushes to a bare repository whose hook runs `hook` with $site and $apply. Returns what that has printed."""
    bare, site = (project.path.with_name(f"{project.name}.{suffix}") for suffix in ("git", "site"))
    site.mkdir()
    project.write({".gitignore": "lib/\n", "static/app.js": "", "static/lib/chart.js": "chart"})
    project.define().commit("static/lib/chart.js")
    project.git("init", "--bare", "--initial-branch=main", bare)
    project.git("--git-dir", bare, "config", "core.hooksPath", "hooks")
    (bare / "hooks/post-receive").write_text(f"""#!/bin/sh
        export HERO_ENDPOINTS={project.node.address} HERO_SECRET={KEY}
        site={site} apply="{BINARY} apply -f {site}/hero.yaml"
        exec >{bare}/printed 2>&1
        {hook}""")
    (bare / "hooks/post-receive").chmod(0o755)
    project.git("push", bare, "main")
    return (bare / "printed").read_text()


@pytest.mark.parametrize(
    "start",
    ["", "GIT_DIR=$PWD; cd $site;", "GIT_DIR=$PWD GIT_WORK_TREE=.; cd $site;"],
    ids=["relative", "absolute", "dot"],
)
def test_a_hook_deploys_the_commit_that_it_has_checked_out(project, start):
    printed = push(project, f"export GIT_WORK_TREE=$site; {start} git checkout --force main && $apply")
    assert "runs release" in printed
    assert project.run("cat static/lib/chart.js") == "chart"
    assert deployed_commit(project) == project.git("rev-parse", "HEAD")


def test_a_hook_without_a_work_tree_is_refused_like_an_export(project):
    printed = push(project, "git --work-tree=$site checkout --force main && $apply")
    assert not missing(printed, "no repository", "static/lib")


def test_the_hook_of_another_repository_does_not_decide(project, monkeypatch):
    other = Project(project.node, f"{project.name}-other")
    other.commit()
    project.write({".gitignore": "*.log\n", "kept.log": "", "debug.log": ""})
    commit = project.define().commit("kept.log")
    variables = {"GIT_DIR": ".git", "GIT_WORK_TREE": "", "GIT_INDEX_FILE": ".git/index"}
    for name, path in variables.items():
        monkeypatch.setitem(project.node.variables, name, str(other.path / path))
    assert listed(project)[0] == [".gitignore", "kept.log", "version"]
    project.apply()
    assert deployed_commit(project) == commit


# Any directory


def test_include_and_exclude(project):
    project.write({".gitignore": "dist\n", "dist/app.js": "", "dist/.env": "", "test.key": "", "docs/a": ""})
    project.git("init")
    project.define({"include": ["dist", "test.key"], "exclude": ["docs", ".gitignore"]})
    assert listed(project)[0] == ["dist/app.js", "test.key", "version"]


def test_a_secret_file_of_the_definition_is_not_sent(project):
    project.write(signing="s" * 32)
    hook = {"url": "http://127.0.0.1:9/", "allow_private": True, "signing_secret_file": "signing"}
    assert listed(project.define(rest={"webhooks": {"hook": hook}}))[0] == ["version"]


@pytest.mark.parametrize("is_checkout", [True, False], ids=["checkout", "plain"])
def test_a_socket_is_skipped(project, is_checkout, monkeypatch):
    if is_checkout:
        project.commit()
    # The absolute path may be too long for a socket.
    monkeypatch.chdir(project.path)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("gunicorn.ctl")
    assert listed(project.define())[0] == ["version"]


def test_modes_and_links_arrive(project):
    project.write({"bin/tool": "#!/bin/sh\necho ran\n"})
    (project.path / "bin/tool").chmod(0o700)
    (project.path / "tools").symlink_to("bin")
    (project.path / "main").symlink_to("bin/tool")
    project.define().apply()
    assert project.run("./main; tools/tool; readlink main tools") == "ran\nran\nbin/tool\nbin\n"


@pytest.mark.parametrize(
    ("target", "reason"),
    [
        ("/etc/passwd", "leads out of the code"),
        ("..", "leads out of the code"),
        ("../missing", "leads out of the code"),
        ("missing/../..", "leads out of the code"),
        (".", "contains it"),
    ],
    ids=["absolute", "parent", "missing", "through-missing", "itself"],
)
def test_a_link_cannot_bring_in_other_files(project, target, reason):
    (project.path / "link").symlink_to(target)
    assert reason in refused(project.define())


@pytest.mark.parametrize("has_target", [True, False], ids=["laptop", "clone"])
def test_a_committed_link_into_a_virtualenv_is_deployed(project, has_target):
    project.write({".gitignore": ".venv\n", "tools/readme": ""} | ({".venv/skill/text": "local"} if has_target else {}))
    (project.path / "tools/skill").symlink_to("../.venv/skill")
    project.define({"prepare": "mkdir -p .venv/skill; echo prepared >.venv/skill/text"}).commit()
    project.apply()
    assert project.settings()["code"]["links"] == {"tools/skill": "../.venv/skill"}
    assert project.run("readlink tools/skill; cat tools/skill/text") == "../.venv/skill\nprepared\n"


def test_a_link_to_a_local_virtualenvs_python_is_deployed(project):
    project.write({".gitignore": ".venv\n", ".venv/bin/activate": ""})
    (project.path / ".venv/bin/python").symlink_to("/usr/bin/python3")
    (project.path / "python").symlink_to(".venv/bin/python")
    project.define().commit()
    project.apply()
    assert project.run("readlink python") == ".venv/bin/python\n"


def test_a_link_to_an_unsent_file_arrives_without_it_and_belongs_to_the_release(project):
    project.write({".env": "SECRET=1"})
    link = project.path / "only/links/here"
    link.parent.mkdir(parents=True)
    for target in "../../.env", "missing":
        link.unlink(missing_ok=True)
        link.symlink_to(target)
        project.define().apply()
        assert project.run("readlink only/links/here; find . -type f") == f"{target}\n./version\n"
    assert "no changes" in project.apply().stdout
    project.node.cli("runner", "rollback", project.name)
    assert project.run("readlink only/links/here") == "../../.env\n"


def send_links(project, links):
    """Deploys the current files with these links, as a client other than the CLI could. Returns the error, if any."""
    node, code = project.node, {"id": project.settings()["code"]["id"], "links": links}
    deploy = {"id": os.urandom(8).hex()}
    params = {"name": project.name, "runners": [{"name": project.name, "code": code}], "deploy": deploy}
    if error := node.respond("config.apply", params).get("error"):
        return error["message"]
    wait_for("the deployment to end", lambda: node.call("deployment.get", **deploy)["outcome"])
    return node.call("deployment.get", **deploy)["error"]


@pytest.fixture(scope="module")
def linked(node):
    project = Project(node, "linked")
    project.write({"bin/tool": "", "deep/er/file": ""})
    (project.path / "deep/er/tools").symlink_to("../../bin")
    project.define().apply()
    return project


def test_a_node_accepts_a_chain_of_links_that_stays_inside(linked):
    assert send_links(linked, {"first": "second/x", "second": "deep/er/tools/missing"}) is None
    assert linked.run("readlink first second") == "second/x\ndeep/er/tools/missing\n"


BAD_LINKS = {
    "absolute": {"a": "/missing"},
    "parent": {"a": "../home"},
    "missing-parent": {"a": "missing/../../home"},
    "chain": {"deep/up": "..", "a": "deep/up/../home"},
    "long-chain": {"a": "b/..", "b": "c", "c": "deep/up", "deep/up": ".."},
    "chain-through-the-files": {"a": "deep/er/tools/../../home"},
    "placed-outside": {"../a": "code/x"},
    "placed-absolutely": {"/missing/a": "x"},
    "placed-in-a-link": {"deep/up": "..", "deep/up/a": "../home"},
    "placed-in-a-link-of-the-files": {"deep/er/tools/a": "../../home"},
    "placed-on-a-file": {"version": "missing"},
    "placed-on-a-directory": {"bin": "missing"},
    "placed-in-a-file": {"version/a": "missing"},
    "empty": {"a": ""},
    "zero": {"a": "x\0/../../.."},
}


@pytest.mark.parametrize("links", BAD_LINKS.values(), ids=BAD_LINKS)
def test_a_node_refuses_links(linked, links):
    before = linked.settings()
    error = (send_links(linked, links) or "").replace(linked.name, "")
    assert "link" in error or any(f'"{path}"' in error for path in links)
    assert linked.settings() == before


@pytest.mark.parametrize(
    ("files", "parts"),
    [
        ({f"modules/{number}": "" for number in range(60)}, "modules (60 files), version (1 file)"),
        ({"media/film": "x" * 100_000, "notes": "xx"}, "media (100000 bytes), notes (2 bytes)"),
    ],
    ids=["count", "size"],
)
def test_a_large_tree_is_refused_before_any_change(project, files, parts):
    project.write(files)
    assert parts in project.define().refusal()
    assert project.name not in project.node.call("list_runners")


def test_a_fresh_checkout_changes_nothing(project):
    project.define(rest={"services": {"fresh": project.service()}}).apply()
    pid = project.pid("fresh")
    os.utime(project.path / "version", (1, 1))
    (project.path / "version").chmod(0o600)
    (project.path / "empty").mkdir()
    done = project.apply()
    assert "no changes" in done.stdout and "uploading" not in done.stderr and project.pid("fresh") == pid
    project.node.call("service.delete", name="fresh")


def test_an_export_applies_without_the_files(project):
    project.define({"prepare": "touch made", "timeout": "5m", "env": {"B": "2"}}, env={"A": "1"}).apply()
    exported = project.node.cli("export", "--name", project.name)
    assert project.settings()["code"]["id"] in exported.stdout and "replace id with from" in exported.stderr
    project.file.write_text(exported.stdout)
    (project.path / "version").unlink()
    assert "no changes" in project.apply().stdout


def test_an_unknown_id_fails_and_is_undone(project):
    project.define().apply()
    before = project.settings()
    project.file.write_text(json.dumps({"name": project.name, "runners": {project.name: {"code": {"id": "ab" * 32}}}}))
    assert "replace code.id with code.from" in project.refusal()
    assert project.settings() == before


@pytest.mark.parametrize(
    ("code", "runner", "message"),
    [
        ({"migrate": "true"}, {}, "before_update"),
        ({"id": "ab" * 32}, {}, "conflicts with id"),
        ({"prepare": " "}, {}, "prepare"),
        ({"timeout": "soon"}, {}, "timeout"),
        ({"install": "pip install ."}, {}, "install"),
        ({"install": {"command": "true"}}, {}, "files"),
        ({"install": {"files": ["version"], "command": " "}}, {}, "command"),
        ({"install": {"files": ["../version"], "command": "true"}}, {}, "inside the code"),
        ({}, {"executors": ["python"]}, "code.executor"),
        ({}, {"env": {"A": "1"}, "secret_env": {"A": "a"}}, "secret_env too"),
        ({}, {"env": {"A": "x" * 20_000}}, "limit is 15360"),
    ],
    ids=["key", "id", "blank", "timeout", "install", "no-files", "no-command", "outside", "executor", "twice", "size"],
)
def test_check_finds_mistakes(project, code, runner, message):
    assert project.define().apply("--check").returncode == 0
    assert message in project.define(code, **runner).refusal("--check").replace(project.name, "")


def test_a_missing_directory_is_refused(project):
    assert "missing" in refused(project.define({"from": "missing"}))
