"""A stop that another node has forwarded outlasts a restart in place of the job's owner."""

from concurrent.futures import ThreadPoolExecutor

from live_nodes import wait_for
from test_in_place import Scene, is_alive


def test_a_forwarded_stop_succeeds(sandbox, store):
    s, pool, stops = Scene(sandbox, store), ThreadPoolExecutor(2), {}
    for name in ("during", "after"):
        signalled = s.gates.path / f"{name}.term"
        s.begin(name, before=f"trap 'touch {signalled}' TERM")
        stops[name] = pool.submit(s.other.respond, "job.stop", {"job_id": name})
        wait_for("the signal", signalled.exists)
    pool.shutdown(wait=False)

    with s.gap():
        s.gates.open("during")
        wait_for("the exit", lambda: not is_alive(s.pid("during")))
    assert "error" not in stops["during"].result()
    assert not stops["after"].done()
    s.gates.open("after")
    assert "error" not in stops["after"].result()
    assert [s.result(name) for name in stops] == [{"error": "stopped"}] * 2
