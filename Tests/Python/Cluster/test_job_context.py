"""What a job learns about its attempts and its caller."""

from harness import Cluster, settled
from live_nodes import BINARY, Node, job

TRACES = [f"00-{digit * 32}-{digit * 16}-01" for digit in "12"]


def test_a_worker_learns_the_last_attempt_through_any_node(sandbox):
    cluster = Cluster(sandbox, sandbox.store("sqlite"), size=2)
    owner, other = cluster.running
    cluster.runner("r", owner, workers="remote", max_attempts=4, concurrency=2)
    for name, fields, last in ("default", {}, 4), ("own", {"max_attempts": 2}, 2):
        settled(owner, "jobs.submit", jobs=[job(name, "r", **fields)])
        (leased,) = settled(other, "work.fetch", runner="r", worker="w", wait_seconds=10)
        assert (leased["attempt"], leased["max_attempts"]) == (1, last)


def test_the_cli_passes_its_trace_on(sandbox):
    node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "default"}]}).start()
    node.call("template.set", name="t", runner="default", job={"payload": "echo $TRACEPARENT"})
    # A repeated submission is the same job, from whichever trace it comes.
    for trace in TRACES:
        node.variables["TRACEPARENT"] = trace
        assert node.cli("job", "run", "--id", "a", "echo $TRACEPARENT").stdout.strip() == TRACES[0]
        assert node.cli("job", "run", "--id", "b", "--template", "t").stdout.strip() == TRACES[0]
    node.variables["TRACEPARENT"] = "x\r\nAuthorization: Bearer wrong"
    assert node.cli("job", "run", "echo fine").stdout.strip() == "fine"
