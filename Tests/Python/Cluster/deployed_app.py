"""An application whose deployment can be held at each step, and commands that run in the background."""

import contextlib
import functools
import itertools
import re
from pathlib import Path

from code_project import IDLE, Project
from django_shop import Apply
from harness import Cluster, settled
from live_nodes import BINARY, KEY, Sandbox, wait_for

CONFIG = {"secrets": {"keys": ["5a" * 32]}, "jobs": {"slots": 16, "confine": False}}


def names(node, kind):
    listed = node.call(f"{kind}.list")
    return sorted({entry["name"] for entry in (listed["templates"] if kind == "template" else listed)})


class Command(Apply):
    """A command in the background, which outlasts a failover as it does for users."""

    def __init__(self, node, *arguments, key=KEY):
        name = f"command-{next(self.numbers)}"
        self.log = node.sandbox.path / f"{name}.log"
        variables = {"HERO_ENDPOINTS": node.address, "HERO_SECRET": key, "HERO_PATIENCE": ""}
        self.process = node.sandbox.spawn(name, [BINARY, *arguments], **variables)


class App(Project):
    """A runner with the service `web`, the schedule `nightly` and the template `report`, which all name the version.

    The steps `prepare`, `migrate` and `serve` note their starts, and wait while they are held.
    """

    numbers = itertools.count()

    def __init__(self, cluster, name):
        super().__init__(cluster.nodes[0], f"{re.sub(r'[^a-z]+', '-', name)[:30].strip('-')}-{next(self.numbers)}")
        self.cluster, self.marks = cluster, self.path.with_name(f"{self.name}.marks")
        self.marks.mkdir()

    def step(self, name):
        note = f'echo "$(cat version) $HERO_NODE" >>{self.marks}/{name}'
        return f"{note}; while [ -e {self.marks}/{name}-$(cat version).held ]; do sleep 0.1; done"

    def version(self, number, is_broken=False, web=None, code=None, rest=None, **runner):
        """Writes a version. A broken one's service exits after `serve`. `web=False` leaves the service out."""
        self.write(version=str(number))
        serve = self.step("serve")
        command = f"{serve}; echo the flaw of {number} >&2; exit 3" if is_broken else IDLE
        check = {"command": "false" if is_broken else serve, "timeout": 600, "start_period": 600}
        sections = {
            "services": {} if web is False else {"web": self.service(command, check=check, nodes="all") | (web or {})},
            "schedules": {"nightly": self.service(f"echo {number}", cron="@yearly")},
            "templates": {"report": self.service(f"echo {number}")},
        }
        for section, entries in (rest or {}).items():
            sections[section] = sections.get(section, {}) | entries
        steps = {"prepare": self.step("prepare"), "before_update": self.step("migrate")}
        return self.define(steps | (code or {}), sections, **runner)

    @contextlib.contextmanager
    def holding(self, step, version):
        gate = self.marks / f"{step}-{version}.held"
        gate.touch()
        try:
            yield
        finally:
            gate.unlink()

    def lines(self, mark):
        return (self.marks / mark).read_text().splitlines() if (self.marks / mark).exists() else []

    def starts(self, step, version):
        """The node of each start of that version's step."""
        return sorted(line.split()[1] for line in self.lines(step) if line.startswith(f"{version} "))

    def begin(self, *flags, key=KEY):
        return Command(self.node, "apply", "-f", self.file, *flags, key=key)

    def reach(self, step, version, *flags, key=KEY):
        """Returns an `apply` whose deployment has started that step."""
        apply = self.begin(*flags, key=key)
        apply.wait_for(f"the step {step}", lambda: self.starts(step, version))
        return apply

    def roll_back(self, *flags, check=True):
        return self.node.cli("runner", "rollback", self.name, *flags, check=check)

    def key(self, name, scopes=("register", "user"), runners=None):
        fields = {"name": f"{name}-{self.name}", "scopes": scopes, "runners": runners or [self.name]}
        return self.node.call("key.create", **fields)["key"]

    def history(self):
        """The oldest deployment comes first."""
        return settled(self.node, "deployment.list", runner=self.name, limit=100)[::-1]

    def outcomes(self):
        return [entry["outcome"] for entry in self.history()]

    def latest(self):
        return settled(self.node, "deployment.get", id=self.history()[-1]["id"])

    def wait_for_end(self, deployment=None):
        """A deployment that a call has just returned may not be in the history yet, so pass that one."""
        get = functools.partial(settled, self.node, "deployment.get", id=(deployment or self.latest())["id"])
        wait_for(lambda: f"the end of {get()}", lambda: get()["outcome"])
        return get()

    def serving(self, service="web"):
        """The version of each running copy, by its working directory."""
        copies = settled(self.node, "service.get", name=service)["copies"]
        return [int(Path(f"/proc/{copy['pid']}/cwd/version").read_text()) for copy in copies if copy.get("pid")]

    def definitions(self):
        """The versions of the schedule and the template."""
        schedule = settled(self.node, "schedule.get", name="nightly")
        template = settled(self.node, "template.get", name="report")
        return [int(entry["job"]["payload"].removeprefix("echo ")) for entry in (schedule, template)]

    def check(self, version, copies=None):
        """Asserts, without waiting, that only this version is in force. By default each node has a copy."""
        copies = len(self.cluster.running) if copies is None else copies
        runner = settled(self.node, "runner.get", name=self.name)
        assert not runner.keys() & {"next_release", "deployment_id"}, runner
        found = self.serving() if copies else [], self.definitions(), int(self.run("cat version"))
        assert found == ([version] * copies, [version] * 2, version), f"copies, definitions and a job have {found}"

    def remove(self):
        """Leaves the cluster with all its nodes, and without definitions."""
        node = self.node
        self.cluster.start(*[each for each in self.cluster.nodes if each not in self.cluster.running])
        wait_for("all deployments to end", lambda: all(row["outcome"] for row in settled(node, "deployment.list")))
        for kind in "schedule", "template", "webhook":
            for name in names(node, kind):
                settled(node, f"{kind}.delete", name=name)
        for name in node.call("list_runners"):
            settled(node, "stop_runner", actor_id=name, force=True)
            settled(node, "remove_runner", actor_id=name)


@contextlib.contextmanager
def shared_cluster(store, size, variables=None):
    with Sandbox() as sandbox:
        yield Cluster(sandbox, store, size, CONFIG, variables)


@contextlib.contextmanager
def app_of_test(cluster, request):
    app = App(cluster, request.node.name.removeprefix("test_"))
    yield app
    # pytest shows this only for a failed test.
    for node in cluster.nodes:
        log = (cluster.sandbox.path / f"{node.name}.log").read_text(errors="replace")
        print(f"--- {node.name}", *log.splitlines()[-25:], sep="\n")
    app.remove()


def forget_trees(node):
    """Makes a node prepare all its code again."""
    for marker in node.data.glob("code/*.ready"):
        marker.unlink()
