"""An isolated job can neither change its code nor read that of another runner."""

import os
import shutil

import pytest
from code_project import Project, trees
from live_nodes import BINARY, Node, wait_for
from test_confinement import ABI, own, script
from test_join import NOBODY

SHELL = {"command": ["/bin/sh", "-e", "{payload_file}"], "payload": "file"}
pytestmark = pytest.mark.skipif(os.geteuid() != 0 or ABI < 3, reason="needs root and Landlock")


def start(sandbox, isolation):
    if isolation != "confined":
        executor = SHELL | ({"sandbox": True} if isolation == "sandbox" else {"user": "nobody"})
        return Node(sandbox, BINARY, "n1", {"executors": {"shell": executor}}).start()
    for name in ("hero-supervisor", "hero-launcher"):
        shutil.copy(BINARY.parent / name, sandbox.path)
    become = f"setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups {sandbox.path}/hero-supervisor"
    node = Node(sandbox, script(sandbox.path / "program", become), "n1", {"jobs": {"confine": True}})
    node.data.mkdir(0o700)
    own(node.data), own(node.config)
    node.start().binary = BINARY
    return node


def succeeding(project, commands):
    payload = "".join(f"if ({command}) >/dev/null; then echo {number}; fi\n" for number, command in enumerate(commands))
    return [commands[int(number)] for number in project.run(payload).split()]


@pytest.mark.parametrize("isolation", ["confined", "sandbox", "user"])
def test_code_is_read_only_and_private(sandbox, isolation):
    node = start(sandbox, isolation)
    other, project = Project(node, "other"), Project(node, "own")
    other.define().apply()
    foreign = other.run("echo $HERO_CODE").strip()
    reach = f"cat {foreign}/version || cat {node.data}/records || touch ../new || touch ../../new || echo no"
    build = "mkdir -p deep/er; touch deep/er/file $HOME/cache; chmod 500 deep/er; cp /bin/true ."
    project.define({"prepare": f"{build}; ({reach}) >reached"}).apply()
    allowed = ["cat version deep/er/file", "./true", "cat $HERO_CODE_HOME/cache", "touch $HERO_WORKSPACE/new"]
    denied = [
        *("touch new", "rm version", "mv version other", "rm -r deep", "touch ../new", "touch $HERO_CODE_HOME/new"),
        *("chmod u+w version; echo 2 >version", "chmod u+w .; touch new", "chmod u+w version; truncate -s0 version"),
        "ln version $HERO_WORKSPACE/h && chmod u+w version && echo 2 >$HERO_WORKSPACE/h",
    ]
    # Nothing separates the jobs of one other user from each other.
    if isolation != "user":
        denied += [f"cat {foreign}/version"]
        assert project.run("cat reached") == "no\n"
    assert succeeding(project, allowed + denied) == allowed
    assert project.run("cat version") == "1"
    for version in "23":
        project.write(version=version)
        project.apply()
    wait_for("the first tree to be deleted", lambda: len(trees(node)) == 3)
