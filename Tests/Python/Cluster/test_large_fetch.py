"""Jobs that do not fit into a worker's response must not stay leased."""

from harness import Cluster
from live_nodes import job


def test_a_fetch_returns_what_fits(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), size=1, config={"api": {"max_response_bytes": 100_000}})
    [node] = cluster.nodes
    cluster.runner("r", node, workers="remote", concurrency=5)
    sizes = {"huge": 120_000, "a": 40_000, "b": 40_000, "c": 40_000, "d": 1}
    node.call("jobs.submit", jobs=[job(name, "r", "x" * size) for name, size in sizes.items()])

    def fetch(count):
        leased = node.call("work.fetch", runner="r", worker="w", executors=["shell"], max=count, wait_seconds=30)
        return [(item["job"]["id"], item["attempt"]) for item in leased]

    assert fetch(5) == [("a", 1), ("b", 1)]
    assert sorted(fetch(1) + fetch(1)) == [("c", 1), ("d", 1)]
    assert "api.max_response_bytes (100000)" in node.call("job.result", job_id="huge")["error"]
