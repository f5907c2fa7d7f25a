"""`service logs` with --all, --since and --until."""

import json
import time
from datetime import UTC, datetime, timedelta, timezone

import pytest
from harness import Cluster
from live_nodes import BINARY, KEY, Sandbox, wait_for
from shipping import Printer, check_lines, texts

NODES = ("n1", "n2")


@pytest.fixture(scope="module")
def cluster():
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store("sqlite"), size=2)
        cluster.runner("r", cluster.nodes[0], workers="cluster")
        yield cluster


class Service:
    def __init__(self, cluster, name, nodes):
        self.node, self.name, self.nodes = cluster.nodes[0], name, nodes
        self.printer = Printer(cluster.sandbox, name)
        placement = {"nodes": "all"} if nodes == NODES else {"node": nodes[0]}
        self.node.call("service.create", name=name, runner="r", payload=self.printer.payload, **placement)

    def print(self, lines):
        """Each copy prints the lines. Returns a time after them, and before all later ones."""
        self.printer.print("".join(f"{line}\n" for line in lines))

        def last_line(node):
            return texts(self.node.call("service.logs", name=self.name, node=node, tail=1)["lines"])

        wait_for("the lines", lambda: all(last_line(node) == lines[-1:] for node in self.nodes))
        moment = time.time() + 0.002
        wait_for("the clock to advance", lambda: time.time() > moment + 0.002)
        return datetime.fromtimestamp(moment, UTC).isoformat(timespec="milliseconds")

    def logs(self, *options):
        """Returns the lines and the warnings."""
        done = self.node.cli("service", "logs", self.name, "--json", *options)
        return [json.loads(line) for line in done.stdout.splitlines()], done.stderr

    def check(self, options, expected, nodes=None):
        """The command prints these lines of each node, merged by time and without a warning."""
        lines, warnings = self.logs(*options)
        assert warnings == ""
        for node in NODES:
            check_lines(texts(lines, node=node), expected if node in (nodes or self.nodes) else [])
        times = [line["time"] for line in lines]
        check_lines(times, sorted(times))
        return lines


def test_all_lines_of_two_nodes_can_be_read_by_time(cluster):
    service = Service(cluster, "web", NODES)
    # Each period fills more than one page of each node.
    evening, night, morning = (
        [f"{name} {n} {'x' * 20}" for n in range(5000)] for name in ("evening", "night", "morning")
    )
    dusk, dawn, _ = map(service.print, (evening, night, morning))

    service.check(["--all"], evening + night + morning)
    lines = service.check(["--until", dusk], evening)
    plain = cluster.nodes[1].cli("service", "logs", "web", "--until", dusk).stdout.splitlines()
    shown = [f"[{line['text']}]" if line["stream"] == "event" else line["text"] for line in lines]
    expected = [f"{line['time']} {line['node']}/0 {text}" for line, text in zip(lines, shown, strict=True)]
    check_lines(sorted(plain), sorted(expected))
    in_india = (
        datetime.fromisoformat(dusk).astimezone(timezone(timedelta(hours=5.5))).isoformat(timespec="milliseconds")
    )
    service.check(["--since", in_india, "--until", dawn.replace("+00:00", "Z")], night)
    service.check(["--since", "1h", "--until", dusk, "--node", "n2"], evening, nodes=["n2"])
    for options in (["--since", "last night"], ["--since", dawn, "--until", dusk]):
        refused = service.node.cli("service", "logs", "web", *options, check=False)
        assert (refused.returncode, refused.stdout) == (2, "") and "--since" in refused.stderr

    command = [BINARY, "service", "logs", "web", "--json", "--since", dawn, "--follow"]
    follower = cluster.sandbox.spawn("follower", command, HERO_ENDPOINTS=service.node.address, HERO_SECRET=KEY)
    output = cluster.sandbox.path / "follower.log"
    wait_for("the stored lines", lambda: output.read_text().count("morning 4999 ") >= 2)
    service.print(["new"])
    wait_for("the new lines", lambda: output.read_text().count('"new"') >= 2 and output.read_text().endswith("\n"))
    follower.kill()
    followed = [json.loads(line) for line in output.read_text().splitlines()]
    for node in NODES:
        check_lines(texts(followed, node=node), [*morning, "new"])
    service.node.call("service.delete", name="web")


def test_a_warning_tells_that_rotation_cut_the_period(cluster):
    service = Service(cluster, "loud", ("n2",))
    start = service.print(["first"])
    # In bursts that fit the node's backlog, so that nothing is dropped.
    bursts = [[f"{burst} {n} {'x' * 10_000}" for n in range(400)] for burst in range(9)]
    moments = [service.print(burst) for burst in bursts]
    service.print(["last"])

    lines, warnings = service.logs("--all")
    kept = texts(lines)
    assert 2400 < len(kept) < 3600 and "rotated" in warnings
    check_lines(kept, [*sum(bursts, []), "last"][-len(kept) :])
    lines, warnings = service.logs("--since", start, "--until", moments[0])
    assert lines == [] and "rotated" in warnings and "n2" in warnings
    service.check(["--since", moments[-1]], ["last"])
    service.node.call("service.delete", name="loud")
