"""With PostgreSQL, a node stands in for one of the other version that is silent or has left."""

import itertools
import secrets
import signal
import subprocess

from live_nodes import BINARY, ENVIRONMENT, Node, Sandbox, job, postgres_program, wait_for

from .calls import expect
from .cluster import OLD_BINARY, present


class Scene:
    def __init__(self, sandbox):
        self.sandbox, self.store = sandbox, sandbox.store("postgres")
        # A silent node must keep its runners.
        self.store["postgres"]["lease_seconds"] = 300
        self.addresses, self.keys = [], [secrets.token_hex(32)]

    def join(self, name, binary):
        cluster = {"listen": f"127.0.0.1:{self.sandbox.port()}", "seeds": self.addresses[:1], "keys": self.keys}
        self.addresses.append(cluster["listen"])
        return Node(self.sandbox, binary, name, {"store": self.store, "cluster": cluster}).start()

    def has_recorded_renewal(self):
        query = "SELECT id FROM hero_jobs WHERE start_ticks > 0"
        command = [postgres_program("psql"), "-XAtc", query, self.store["postgres"]["url"]]
        return bool(subprocess.check_output(command, env=ENVIRONMENT))


def renew_for_silent_owner(scene, owner, peer):
    owner.call("register_runner", name="r", queue="r")
    owner.call("runner.update", name="r", workers="remote")
    owner.call("runner.move", name="r", node=owner.name)
    owner.call("jobs.submit", jobs=[job("leased", "r")])
    lease = peer.call("work.fetch", runner="r", worker="laptop", wait_seconds=60)[0]["lease"]

    def renew():
        peer.respond("work.renew", {"leases": [lease]})
        return scene.has_recorded_renewal()

    owner.process.send_signal(signal.SIGSTOP)
    wait_for("a renewal in the database", renew)
    owner.process.send_signal(signal.SIGCONT)
    wait_for("the report", lambda: "result" in peer.respond("work.finish", {"lease": lease, "success": "done"}))
    expect(owner.call("job.result", job_id="leased"), {"success": "done"})
    expect(owner.call("job.get", job_id="leased")["attempt"], 1)


def replace_member(scene, witness, leaver):
    wait_for("two members", lambda: len(present(witness)) == len(present(leaver)) == 2)
    leaver.stop()
    wait_for("the departure", lambda: witness.call("cluster.status")["members"]["left"])
    scene.join("successor", leaver.binary)
    wait_for("the replacement", lambda: witness.call("cluster.status").get("replaced") == [leaver.name])


def check():
    for binaries in itertools.permutations([OLD_BINARY, BINARY]):
        with Sandbox() as sandbox:
            scene = Scene(sandbox)
            first, second = map(scene.join, ("n1", "n2"), binaries)
            renew_for_silent_owner(scene, first, second)
            replace_member(scene, first, second)
    print("ok: postgres: each version renews leases for the other, and accepts its replacements", flush=True)
