"""A queue that takes several batches to transfer, with an urgent job at its end."""

from live_nodes import wait_for

# A transfer moves 64 jobs at a time.
SIZE = 300


class Backlog:
    """The jobs wait for the owner's only dock, so the next owner can start the first one that it receives."""

    def __init__(self, work, owner, runner):
        self.work, self.runner, scene = work, runner, work.scene
        owner = next(node for node in (owner, *scene.cluster.nodes) if not scene.is_drained(node))
        scene.cluster.runner(runner, owner, concurrency=2, resources={"docks": 1})
        work.runners.append(runner)
        self.gate = work.gate(runner)
        work.gates.append(self.gate)
        blocker = work.submit(f"{runner}-blocker", runner, self.gate)
        wait_for("the dock to be taken", lambda: work.starts(blocker), scene.patience)
        self.ordinary = [f"{runner}-{number}" for number in range(SIZE)]
        work.submit_scripts(runner, dict.fromkeys(self.ordinary, work.script(self.gate)), context_id=runner)
        self.urgent = work.submit(f"{runner}-urgent", runner, priority=100)
        work.history.backlogs[self.urgent] = self.ordinary

    def end(self):
        """Stops the ordinary jobs, which would only keep the machine busy."""
        work = self.work
        work.note_stop(*self.ordinary)
        work.scene.call("jobs.stop", filter={"context_id": self.runner})
        self.gate.open()
        work.gates[:] = [gate for gate in work.gates if gate is not self.gate]
        work.runners.remove(self.runner)
