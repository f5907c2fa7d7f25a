"""A runner's code and variables while versions are mixed."""

import json

from live_nodes import BINARY, Sandbox, wait_for

from .calls import expect
from .cluster import Cluster


def check(store):
    with Sandbox() as sandbox:
        cluster = Cluster(sandbox, sandbox.store(store), size=2)
        new, old = cluster.nodes
        cluster.replace(new, BINARY)
        (sandbox.path / "app").mkdir()
        (sandbox.path / "app/version").write_text("1")

        def apply(entry, runner):
            (sandbox.path / "hero.yaml").write_text(json.dumps({"name": "app", "runners": {"app": runner}}))
            return entry.cli("apply", "-f", "hero.yaml", binary=BINARY, check=False)

        for runner in {"code": "app"}, {"env": {"A": "1"}}:
            done = apply(new, runner)
            assert done.returncode and old.name in done.stderr, done.stderr
            assert apply(old, runner).returncode, "an old node has ignored a release"
        assert "app" not in new.call("list_runners"), "a refused apply has written a part"

        cluster.replace(old, BINARY)
        wait_for("the deployment", lambda: apply(new, {"code": "app", "workers": "cluster"}).returncode == 0)
        for site in cluster.nodes:
            run = ["run", "--runner", "app", "--require", f"node={site.name}", "cat version"]
            expect(new.cli(*run, binary=BINARY).stdout, "1")
        print(f"ok: {store}: code and variables are refused until every member is upgraded", flush=True)
