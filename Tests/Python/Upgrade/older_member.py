"""A cluster with a member of 0.3.0 refuses what that member would misread. Run it with scripts/test-upgrade."""

from live_nodes import BINARY, STORES, Sandbox, wait_for

from .cluster import OLD_BINARY, Cluster, present


def refuse_retry_with_timeout(node):
    """While a member is old, such a retry is refused, and leaves no note that would withhold the run."""

    def call(method, /, **params):
        wait_for(f"{method} to succeed", lambda: "result" in node.respond(method, params))

    call("runner.move", name="main", node=node.name)
    failing = {"runner": "main", "payload": "false"}
    node.call("schedule.create", name="once", cron="@yearly", overlap="replace", job=failing)
    run = node.call("schedule.trigger", name="once")
    call("job.result", job_id=run)
    assert "needs 0.4.0" in node.respond("job.retry", {"job_id": run, "timeout": 60})["error"]["message"]
    call("schedule.update", name="once", overlap="allow")
    call("runner.pause", name="main")
    call("job.retry", job_id=run)
    waiting = node.call("job.get", job_id=run)["waiting"]
    assert "paused" in waiting, waiting
    call("runner.resume", name="main")


def use_new_feature(store):
    """A new feature is refused while a member is old. Its first use keeps old nodes out."""
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store))
        first, _, last = cluster.nodes
        for name in ("main", "further"):
            first.call("register_runner", name=name, queue=name)
        service = {"name": "s", "runner": "main", "payload": "sleep 600", "worker": True, "worker_runners": ["further"]}
        for node in cluster.nodes[:2]:
            cluster.replace(node, BINARY)
        error = first.respond("service.create", service).get("error", {})
        assert error.get("code") == -32003 and last.name in error["message"], error
        error = first.respond("runner.set_defaults", {"workers": "cluster"}).get("error", {})
        assert error.get("code") == -32003 and last.name in error["message"], error
        refuse_retry_with_timeout(first)
        slow = {"name": "s", "cron": "@yearly", "warn_after_seconds": 60, "job": {"runner": "new", "payload": "true"}}
        applied = first.respond("config.apply", {"name": "app", "runners": [{"name": "new"}], "schedules": [slow]})
        assert applied.get("error", {}).get("code") == -32003, applied
        assert "new" not in first.call("list_runners"), "a refused apply has written a part"
        for control in {"node": first.name}, {"stop_target": "main"}, {"healthy_after": 5}:
            plain = {"name": "s", "runner": "main", "payload": "sleep 600"}
            assert first.respond("service.create", plain | control).get("error", {}).get("code") == -32003, control
        assert "--gone" not in error["message"], error
        last.stop()
        wait_for("the hint", lambda: "forget --gone" in str(first.respond("service.create", service)))
        last.start()
        cluster.replace(last, BINARY)
        assert first.call("runner.defaults") == {"workers": None, "concurrency": None}
        wait_for("the service", lambda: "result" in first.respond("service.create", service))
        last.stop()
        log = sandbox.path / f"{last.name}.log"
        log.write_text("")
        last.install(OLD_BINARY)
        last.launch()
        wait_for("the old node to be refused", lambda: "of the protocol, this node" in log.read_text())
        assert last.name not in present(first), "an old node has rejoined"
        print(f"ok: {store}: a new feature keeps old nodes out", flush=True)


def refuse_move():
    """A cluster with an old member does not move to PostgreSQL, whichever node is called."""
    with Sandbox() as sandbox:
        cluster, url = Cluster(sandbox, sandbox.store("sqlite")), sandbox.store("postgres")["postgres"]["url"]
        first, _, last = cluster.nodes
        for node in cluster.nodes[:2]:
            cluster.replace(node, BINARY)
        settings = [node.config.read_text() for node in cluster.nodes]
        for node, words in (first, f"not supported by {last.name}"), (last, "upgrade all members"):
            done = node.cli("store", "move", "--postgres", url, "--yes", binary=BINARY, check=False)
            assert done.returncode == 4 and words in done.stderr, done.stderr
        assert [node.config.read_text() for node in cluster.nodes] == settings
        assert "store move" not in first.http("GET", "/ready")[1]
        cluster.replace(first, OLD_BINARY)
        print("ok: sqlite: a cluster with an old member refuses to move", flush=True)


if __name__ == "__main__":
    for name in STORES:
        use_new_feature(name)
    refuse_move()
