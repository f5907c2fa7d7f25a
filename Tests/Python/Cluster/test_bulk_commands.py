"""Commands for many jobs work in pages."""

import re

from harness import Cluster
from live_nodes import wait_for


def requests(node, method):
    text = node.http("GET", "/metrics")[1]
    return sum(map(int, re.findall(rf'^hero_rpc_calls_total{{method="{method}".*}} (\d+)$', text, re.MULTILINE)))


def array(sandbox, store, size, script, **settings):
    cluster = Cluster(sandbox, store, 2)
    owner, node = cluster.nodes
    cluster.runner("r", owner, **settings)
    node.cli("job", "submit", "--runner=r", "--id=a", f"--array=1-{size}", script)
    return node


def counts(node):
    return {name: n for name, n in node.call("jobs.count", context_id="a", limit=99_999)["counts"].items() if n}


def test_an_array_that_exceeds_one_plan_is_stopped_and_deleted(sandbox, store):
    node = array(sandbox, store, 10_300, "true", workers="remote")
    node.cli("job", "stop", "a")
    assert counts(node) == {"failed": 10_300}
    node.cli("job", "delete", "a")
    assert counts(node) == {}
    assert (
        requests(node, "jobs.stop") > 0 and sum(requests(node, f"job.{verb}") for verb in ("stop", "get", "delete")) < 9
    )


def test_a_page_of_deletions_names_the_jobs_that_stay(sandbox, store):
    node = array(sandbox, store, 300, "true", workers="remote")
    [running] = wait_for("a lease", lambda: node.call("work.fetch", runner="r", worker="w"))
    name = running["job"]["id"]
    result = node.call("jobs.delete", ids=[name, "a.300", "missing"])
    assert {each["id"]: each["error"]["code"] for each in result["refused"]} == {name: -32003, "missing": -32002}
    assert counts(node) == {"running": 1, "queued": 298}
    node.cli("job", "delete", "--all", "--context=a", "--status=queued")
    assert counts(node) == {"running": 1} and requests(node, "job.delete") == 0


def test_the_results_of_an_array_keep_their_order(sandbox, store):
    node = array(sandbox, store, 150, "echo out $HERO_INDEX; [ $HERO_INDEX != 70 ]", concurrency=4)
    done = node.cli("job", "result", "a", check=False)
    assert done.returncode == 1
    for output in done.stdout, node.cli("job", "logs", "a").stdout:
        assert re.findall(r"out (\d+)", output) == [str(number) for number in range(1, 151)]
