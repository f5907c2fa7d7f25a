"""The network, the disks and the variables that a plan's events need its nodes to have."""

from volumes import Volume

from .directories import Directories
from .loop_volume import LoopVolume
from .network import Network


class Machines:
    def __init__(self, sandbox, plan):
        self.sandbox, events = sandbox, plan.events
        self.variables = {name: value for event in events for name, value in event.variables.items()}
        self.network = Network(sandbox) if any(event.needs_network for event in events) else None
        must_differ = any(event.needs_own_directories for event in events)
        self.directories = Directories(sandbox, must_differ) if plan.has_application else None
        # All nodes that have been launched, also those that are still joining or have left.
        self.nodes = []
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
        if node not in self.nodes:
            self.nodes.append(node)
        wrapper = [word for part in (self.directories, self.network) if part for word in part.wrapper(node)]
        process = self.sandbox.spawn(node.name, [*wrapper, *command], **node.variables, **self.variables)
        if self.has_loop_devices:
            self.volumes[node.name].adopt(process)
        return process
