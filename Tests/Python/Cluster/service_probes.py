"""Services whose copies write down their starts, and tell by a lock whether they run."""

from harness import is_locked, settled
from live_nodes import PATIENCE, wait_for


def wait_for_state(node, name, state="running", nodes=None, patience=PATIENCE):
    """Returns the service once it has the state and, if `nodes` is given, one copy for each of its entries."""

    def reached():
        service = settled(node, "service.get", name=name)
        places = [copy["node"] for copy in service["copies"]]
        return service["state"] == state and nodes in (None, places) and service

    return wait_for(lambda: f"{state} on {nodes}: {node.call('service.get', name=name)}", reached, patience)


class Probe:
    """The program of a service with one copy. It notes an overlap if another copy still runs."""

    def __init__(self, sandbox, name):
        self.lock, self.log = sandbox.path / f"{name}.lock", sandbox.path / f"{name}.starts"
        self.lock.touch()
        self.log.touch()
        self.payload = (
            f"exec 9<{self.lock}; flock -n 9 || echo overlap >>{self.log}; "
            f"trap 'sleep 0.3; exit' TERM; echo $HERO_NODE >>{self.log}; sleep 9999 & wait"
        )

    def starts(self):
        return self.log.read_text().split()

    def is_running(self):
        return is_locked(self.lock)
