"""The features of docs/guarantees.md as the work of one event, and what that page promises about each."""

import contextlib
import fcntl
import http.server
import itertools
import json
import threading

from harness import Gates
from live_nodes import ROOT, wait_for

from . import invariants, jobs, queues, settings
from .feature import CALLER_LIMIT, Feature, for_all

FEATURES = {
    value.title: value
    for module in (settings, queues, jobs)
    for value in vars(module).values()
    if isinstance(value, type) and issubclass(value, Feature) and value.title
}
KINDS = {"SQLite": ["sqlite"], "PostgreSQL": ["postgres"], "Both": ["sqlite", "postgres"]}
CHECKS = {
    "Holds": "check",
    "Waits": "check_waiting",
    "Lost": "check_lost",
    "Reset": "check_reset",
    "Overlaps": "check_overlapping",
}


def section(heading):
    return (ROOT / "docs/guarantees.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]


def table(heading):
    lines = [line for line in section(heading).splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in lines[2:]]


def promises(kind):
    """Expands the manual's rule and its exceptions for a store, as {feature: {event: cell}}."""
    groups = {}
    for group in section("Features").split("\n### ")[1:]:
        name, *lines = group.splitlines()
        groups[name] = [line.removeprefix("- ") for line in lines if line.startswith("- ")]
    rule = {event: "Holds" for event, _ in table("Events")}
    cells = {title: dict(rule) for titles in groups.values() for title in titles}
    for store, names, events, result in table("Exceptions"):
        if kind not in KINDS[store] or result == "Reruns":
            continue
        titles = [title for name in names.split("; ") for title in groups.get(name, [name])]
        for title, event in itertools.product(titles, events.split("; ")):
            assert cells[title][event] == "Holds", f"two exceptions for {title} and {event}"
            cells[title][event] = result
    return cells


def reruns(kind, event):
    """The running work that starts again. That comes on top of any other exception."""
    rows = [row for row in table("Exceptions") if row[3] == "Reruns"]
    return {title for store, title, events, _ in rows if kind in KINDS[store] and event in events.split("; ")}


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


class Features:
    """Uses every feature at once. The first node owns their runners."""

    is_confined = False

    @staticmethod
    def uses(feature):
        return feature is not jobs.ShortJobs

    def __init__(self, scene, event):
        self.scene, self.event, self.runners, kind = scene, event, [], "postgres" if scene.is_shared else "sqlite"
        self.cells = {title: row[event.title] for title, row in promises(kind).items()}
        # Those of ON_OWNER and ON_PEERS that the manual says start again.
        self.reruns = reruns(kind, event.title)
        self.gates = Gates(scene.sandbox)
        self.overlap_lock = self.gates.path / "overlap.lock"
        self.receiver = scene.sandbox.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        self.receiver.is_up, self.receiver.requests = False, []
        self.receiver.takes_alerts, self.receiver.alerts = False, []
        threading.Thread(target=self.receiver.serve_forever, args=(0.1,), daemon=True).start()
        scene.sandbox.callback(self.receiver.shutdown)
        webhook = {
            "name": "hook",
            "url": f"http://127.0.0.1:{self.receiver.server_port}/",
            "secret": "whsec_" + "A" * 32,
            "runner": "webhooks",
            "allow_private": True,
        }
        alerts = {"name": "alerts", "url": webhook["url"] + "alerts", "runner": "alerts", "events": ["schedule.missed"]}
        limits = {"max_output_bytes": 2 << 20, "max_running_per_caller": CALLER_LIMIT}
        self.config = {"webhooks": [webhook, webhook | alerts], "jobs": limits}

    def arrange(self):
        self.promised = {
            FEATURES[title](self.scene): cell for title, cell in self.cells.items() if self.uses(FEATURES[title])
        }
        self.unchecked = list(self.promised)
        for_all(self.promised, lambda feature: feature.arrange())
        self.firings, self.finished = self.find(settings.Firings), self.find(jobs.Finished)

    def find(self, kind):
        return next(feature for feature in self.promised if isinstance(feature, kind))

    def before_events(self):
        if not self.event.ends_job:
            self.finished.end()
            self.finished.wait("job")

    def before_files_vanish(self):
        pass

    def disks_were_lost(self, nodes):
        pass

    def disks_were_replaced(self, nodes):
        pass

    def busy_peer(self, owner):
        peers = self.find(jobs.Peers)
        names = {peers.get(name)["attempts"][0]["node"] for name in peers.held} - {owner.name}
        return next(node for node in self.scene.cluster.nodes if node.name in names)

    def await_progress(self):
        pass

    def queue_backlog(self, owner):
        pass

    def finish_jobs(self):
        pass

    def outage_began(self):
        self.finished.end()

    @contextlib.contextmanager
    def killing(self):
        """Ends once the owner's guard has killed the job that holds `overlap_lock`."""

        def is_released():
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return True

        with self.overlap_lock.open() as lock:
            # The next owner may be quicker than the guard, so its runs lock a new file.
            self.overlap_lock.unlink()
            yield
            wait_for("the guard to kill the job", is_released)

    def check_some(self, features):
        if features:
            # The cluster works again, and a job that should wait has had the time to start wrongly.
            self.firings.wait_for_more()
        for_all(features, lambda feature: getattr(feature, CHECKS[self.promised[feature]])())
        self.unchecked = [feature for feature in self.unchecked if feature not in features]

    def end_running_jobs(self):
        self.check_some([feature for feature in self.unchecked if feature.is_busy])

    def during(self, event):
        if event.lasts:
            self.check_some(self.unchecked)

    def check(self, events):
        self.check_some(self.unchecked)
        if waiting := [feature for feature, cell in self.promised.items() if cell == "Waits"]:
            self.firings.wait_for_more()
            for_all(waiting, lambda feature: feature.check())
        kept = [feature for feature, cell in self.promised.items() if cell != "Lost"]
        for_all(kept, lambda feature: feature.check_starts())
        rules = (invariants.a_minority_changes_nothing, invariants.a_blip_moves_no_runner)
        return invariants.violations(self.scene.history, rules)


class Windows(Features):
    """A limit for callers rules out windows, so they meet each event in a cluster without it."""

    @staticmethod
    def uses(feature):
        # The events need the other three.
        return feature in (jobs.ShortJobs, jobs.Finished, jobs.Peers, settings.Firings)

    def __init__(self, scene, event):
        super().__init__(scene, event)
        del self.config["jobs"]["max_running_per_caller"]
        self.overlap_lock.touch()
