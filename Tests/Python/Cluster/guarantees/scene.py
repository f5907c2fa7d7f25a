"""Three nodes with a webhook receiver. The first node owns every runner, and the events happen to it."""

import contextlib
import fcntl
import http.server
import json
import threading
from collections import Counter

from harness import QUICK_DETECTION, SAFE_LEASE, Cluster, Gates, settled, with_lease
from live_nodes import job, wait_for

CALLER_LIMIT = 2
ON_OWNER, ON_PEERS = "Jobs that run on the owner", "Jobs that run on peers"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["content-length"])))
        if self.path == "/alerts":
            status = 204 if self.server.takes_alerts else 500
            self.server.alerts.append((self.headers["webhook-id"], status))
        else:
            status = 204 if self.server.is_up or self.path == "/stored" else 500
            self.server.requests.append((message["data"]["job"], status))
        self.send_response_only(status)
        self.end_headers()


class Scene:
    def __init__(self, sandbox, kind, new_store, job_lease=None, node_lease=None, detects_quickly=False):
        self.sandbox, self.is_shared, self.gates = sandbox, kind == "postgres", Gates(sandbox)
        self.new_store, self.runners = lambda: new_store(kind), []
        self.new_database = lambda: new_store("postgres")
        self.overlap_lock = self.gates.path / "overlap.lock"
        self.receiver = sandbox.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        self.receiver.is_up, self.receiver.requests = False, []
        self.receiver.takes_alerts, self.receiver.alerts = False, []
        threading.Thread(target=self.receiver.serve_forever, args=(0.1,), daemon=True).start()
        sandbox.callback(self.receiver.shutdown)
        webhook = {
            "name": "hook",
            "url": f"http://127.0.0.1:{self.receiver.server_port}/",
            "secret": "whsec_" + "A" * 32,
            "runner": "webhooks",
            "allow_private": True,
        }
        alerts = {"name": "alerts", "url": webhook["url"] + "alerts", "runner": "alerts", "events": ["schedule.missed"]}
        jobs = {"drain_seconds": 0, "max_output_bytes": 2 << 20, "max_running_per_caller": CALLER_LIMIT}
        config = {"webhooks": [webhook, webhook | alerts], "jobs": jobs, "secrets": {"keys": ["ab" * 32]}}
        config |= QUICK_DETECTION if detects_quickly else {}
        store = self.new_store()
        self.cluster = Cluster(sandbox, with_lease(store, node_lease) if node_lease else store, config=config)
        # With SQLite, a job waits for a killed owner only while its lease lasts.
        self.job_lease = job_lease or (SAFE_LEASE if self.is_shared else 600)
        # Lets a running job exit. `jobs.Finished` sets it.
        self.end_job = None
        self.owner = self.cluster.nodes[0]
        # Those of ON_OWNER and ON_PEERS that the manual says start again.
        self.reruns = set()

    @property
    def node(self):
        """The node that clients call."""
        return self.cluster.running[-1]

    def call(self, method, /, **params):
        return settled(self.node, method, **params)

    def kill(self, *nodes):
        """Kills nodes, the owner among them, and waits until its guard has killed the job that holds `overlap_lock`."""

        def is_released():
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return True

        with self.overlap_lock.open() as lock:
            # The next owner may be quicker than the guard, so its runs lock a new file.
            self.overlap_lock.unlink()
            self.cluster.kill(*nodes)
            wait_for("the guard to kill the job", is_released)


class Feature:
    """`arrange` runs before the event and `check` after it. Each feature has its own runner, named like its class."""

    title = None
    settings = {}
    # Whether jobs run until `check` ends them, which a drain waits for.
    is_busy = False

    def __init__(self, scene):
        self.scene, self.gates, self.call = scene, scene.gates, scene.call
        self.runner, self.stored = type(self).__name__.lower(), []
        # Where each job runs during the event.
        self.held = {}
        scene.cluster.runner(self.runner, scene.owner, **self.settings)
        scene.runners.append(self.runner)

    def id(self, name):
        return f"{self.runner}-{name}"

    def job(self, name, held=False, payload=None, **options):
        options = {"caller_id": self.id(name)} | options
        if payload:
            return job(self.id(name), self.runner, payload, **options)
        return self.gates.job(self.id(name), self.runner, held, **options)

    def submit(self, name, **options):
        [outcome] = self.call("jobs.submit", jobs=[self.job(name, **options)])
        assert "error" not in outcome, outcome
        self.stored.append(self.id(name))

    def hold(self, name, **options):
        self.submit(name, held=True, **options)
        self.gates.wait_for_start(self.id(name))
        self.held[str(name)] = ON_OWNER if self.get(name)["attempts"][0]["node"] == self.scene.owner.name else ON_PEERS

    def get(self, name):
        return self.call("job.get", job_id=self.id(name))

    def wait(self, name, status="completed"):
        wait_for(lambda: f"{status}: {self.get(name)}", lambda: self.get(name)["status"] == status)

    def complete(self, name, **options):
        self.submit(name, **options)
        self.wait(name)

    def starts(self):
        return [start.removeprefix(self.id("")) for start in self.gates.starts(self.id(""))]

    def check_starts(self):
        """A job starts once, unless the event stops the node that executes it."""
        repeated = {name for name, count in Counter(self.starts()).items() if count > 1}
        assert repeated == {name for name, place in self.held.items() if place in self.scene.reruns}

    def check_jobs_fail_with(self, code):
        def responses():
            return [self.scene.node.respond("job.get", {"job_id": job_id}) for job_id in self.stored]

        wait_for(responses, lambda: {response.get("error", {}).get("code") for response in responses()} == {code})

    def check_waiting(self):
        self.check_jobs_fail_with(-32005)

    def check_lost(self):
        self.check_jobs_fail_with(-32002)
