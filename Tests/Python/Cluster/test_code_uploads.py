"""Which files of a runner's code `apply` sends, and what it refuses."""

import json
import os
import re

import pytest
from code_project import Project
from harness import Cluster
from live_nodes import Sandbox

PRIVATE_KEY = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        config = {"jobs": {"max_files": 50, "max_file_bytes": 100_000}, "secrets": {"keys": ["5a" * 32]}}
        yield Cluster(sandbox, sandbox.store("sqlite"), 1, config).nodes[0]


@pytest.fixture
def project(node, request):
    return Project(node, re.sub(r"\W+", "-", request.node.name)[5:60].strip("-"))


def listed(project):
    done = project.apply("--dry-run")
    return done.stdout.split("code of runner")[1].split("\n", 1)[1].split(), done.stderr


@pytest.mark.parametrize("has_repository", [True, False])
def test_ignored_files_and_keys_stay_behind(project, has_repository):
    sent = {".gitignore": "*.log\n/build/\n!kept.log\n", "kept.log": "", "ca.pem": "-----BEGIN CERTIFICATE-----\n"}
    sent |= {"src/.gitignore": "cache\n", "src/build/main.py": PRIVATE_KEY.replace("-----BEGIN", "# -----BEGIN")}
    keys = {".env": "", "src/.env.local": "", "tls.key": "", "id_rsa": PRIVATE_KEY, "a.pem": "# a\n" + PRIVATE_KEY}
    project.write(sent | keys | {"x.log": "", "build/x": "", "src/cache/x": "", "data/admin.secret": "", "data/x": ""})
    if has_repository:
        project.git("init")
    files, notes = listed(project.define())
    assert files == sorted([*sent, "version"])
    assert all(name in notes for name in [*keys, "data"]) and "x.log" not in notes
    project.apply()
    assert sorted(project.run("find . -type f -printf '%P\\n'").split()) == files


def test_include_and_exclude(project):
    project.write({".gitignore": "dist\n", "dist/app.js": "", "dist/.env": "", "test.key": "", "docs/a": ""})
    project.define({"include": ["dist", "test.key"], "exclude": ["docs", ".gitignore"]})
    assert listed(project)[0] == ["dist/app.js", "test.key", "version"]


def test_a_secret_file_of_the_definition_is_not_sent(project):
    project.write(signing="s" * 32)
    hook = {"url": "http://127.0.0.1:9/", "allow_private": True, "signing_secret_file": "signing"}
    assert listed(project.define(rest={"webhooks": {"hook": hook}}))[0] == ["version"]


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
        ("missing", "leads nowhere"),
        (".", "contains it"),
        (".env", "which is left out"),
    ],
)
def test_a_link_cannot_bring_in_other_files(project, target, reason):
    project.write({".env": "SECRET=1"})
    (project.path / "link").symlink_to(target)
    assert reason in project.define().refusal()
    assert project.name not in project.node.call("list_runners")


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
        ({"before_update": "true"}, {"workers": "remote"}, "workers: both"),
        ({}, {"executors": ["python"]}, "code.executor"),
        ({}, {"env": {"A": "1"}, "secret_env": {"A": "a"}}, "secret_env too"),
        ({}, {"env": {"A": "x" * 20_000}}, "limit is 15360"),
    ],
    ids=["key", "id", "blank", "timeout", "remote", "executor", "twice", "size"],
)
def test_check_finds_mistakes(project, code, runner, message):
    assert project.define().apply("--check").returncode == 0
    assert message in project.define(code, **runner).refusal("--check")


def test_a_missing_directory_and_no_wait_are_refused(project):
    assert "missing" in project.define({"from": "missing"}).refusal()
    assert "--no-wait" in project.define().refusal("--no-wait")
