"""A node that has not joined yet must not claim that a job or lease does not exist."""

import contextlib
import signal

from harness import TRANSIENT, Cluster, error_code
from live_nodes import job, wait_for


def test_a_workers_report_is_not_discarded(sandbox, new_store):
    cluster = Cluster(sandbox, new_store("sqlite"), size=1)
    owner, joiner = cluster.nodes[0], cluster.add()
    cluster.runner("r", owner, workers="remote")
    owner.call("jobs.submit", jobs=[job("j", "r")])
    [leased] = owner.call("work.fetch", runner="r", worker="w", executors=["shell"], wait_seconds=30)
    report = {"lease": leased["lease"], "success": "done"}

    def first_response():
        with contextlib.suppress(ConnectionError):
            return error_code(joiner, "work.finish", **report)

    owner.process.send_signal(signal.SIGSTOP)
    joiner.launch()
    assert wait_for("a response", first_response) in TRANSIENT
    owner.process.send_signal(signal.SIGCONT)
    wait_for("the report", lambda: error_code(joiner, "work.finish", **report) is None)
    assert owner.call("job.result", job_id="j") == {"success": "done"}
