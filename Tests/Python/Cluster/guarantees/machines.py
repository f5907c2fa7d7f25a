"""The network, the disks and the variables that a plan's events need its nodes to have."""

from volumes import Volume

from .loop_volume import LoopVolume
from .network import Network


class Machines:
    def __init__(self, sandbox, plan):
        self.sandbox, events = sandbox, plan.events
        self.variables = {name: value for event in events for name, value in event.variables.items()}
        self.network = Network(sandbox) if any(event.needs_network for event in events) else None
        self.has_loop_devices = any(event.needs_loop_devices for event in events)
        has_volumes = self.has_loop_devices or any(event.needs_volumes for event in events)
        names = [f"n{number + 1}" for number in range(plan.most_nodes) if has_volumes]
        self.volumes = {name: self.new_volume(name) for name in names}

    def new_volume(self, name):
        volume = (LoopVolume if self.has_loop_devices else Volume)(self.sandbox, self.sandbox.path / name, 64)
        # Landlock would keep a deleted file that is right beside the data directory.
        volume.filler = volume.path / "other-program/filler"
        volume.filler.parent.mkdir()
        return volume

    def launch(self, node, command):
        wrapper = self.network.wrapper(node) if self.network else []
        process = self.sandbox.spawn(node.name, [*wrapper, *command], **node.variables, **self.variables)
        if self.has_loop_devices:
            self.volumes[node.name].adopt(process)
        return process
