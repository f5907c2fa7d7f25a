"""With HERO_FREEZE=SECONDS, each test that is not about timing has one node frozen for that long, as by a busy machine.

HERO_SEED and the test's name choose the call before which that happens. The test continues meanwhile.
"""

import contextlib
import random
import signal
import threading

from live_nodes import Node


class Signals:
    """Stands in for the `send_signal` of a node's process, so that a freeze and a test's own pause never overlap."""

    def __init__(self, process):
        self.process, self.send = process, process.send_signal
        self.lock, self.is_paused = threading.Lock(), False
        process.send_signal = self

    def __call__(self, number):
        if number not in (signal.SIGSTOP, signal.SIGCONT):
            return self.send(number)
        with self.lock:
            self.is_paused = number == signal.SIGSTOP
            self.send(number)

    def freeze(self, seconds):
        """Returns the thread that ends the freeze, or None if the process has exited or the test has paused it."""

        def thaw():
            self.send(signal.SIGCONT)
            self.lock.release()

        self.lock.acquire()
        if self.is_paused or self.process.poll() is not None:
            self.lock.release()
            return None
        self.send(signal.SIGSTOP)
        timer = threading.Timer(seconds, thaw)
        timer.start()
        return timer


class Freezer:
    """Freezes the node to which a runner was last moved, or else the node that is called."""

    def __init__(self, seconds, seed):
        self.seconds, self.seed, self.lock = seconds, seed, threading.Lock()
        # By sandbox: the processes by their nodes' names, and the name of the owner.
        self.processes, self.owners = {}, {}
        self.calls_left, self.thaw = None, None

    def watch(self, patch):
        """Observes the starts and calls of all nodes, through a `pytest.MonkeyPatch`."""
        launch, respond, cli = Node.launch, Node.respond, Node.cli

        def watched_launch(node, *arguments):
            launch(node, *arguments)
            self.processes.setdefault(node.sandbox, {})[node.name] = Signals(node.process)

        def watched_respond(node, method, params, *arguments, **options):
            if method == "runner.move":
                self.owners[node.sandbox] = params.get("node")
            # The harness polls this method while a cluster starts.
            if method != "cluster.members":
                self.note_call(node, method)
            return respond(node, method, params, *arguments, **options)

        def watched_cli(node, *arguments, **options):
            self.note_call(node, " ".join(map(str, arguments[:2])))
            return cli(node, *arguments, **options)

        for name, function in ("launch", watched_launch), ("respond", watched_respond), ("cli", watched_cli):
            patch.setattr(Node, name, function)

    @contextlib.contextmanager
    def during(self, name, calls):
        """Freezes a node before one of the block's first `calls` calls. A block that makes fewer may be spared."""
        self.calls_left, self.thaw = random.Random(f"{self.seed} {name}").randrange(calls), None
        try:
            yield
        finally:
            with self.lock:
                self.calls_left = None
            if self.thaw:
                self.thaw.join()

    def note_call(self, node, call):
        with self.lock:
            if self.calls_left is None:
                return
            self.calls_left -= 1
            if self.calls_left >= 0:
                return
            processes = self.processes.get(node.sandbox, {})
            for name in self.owners.get(node.sandbox), node.name:
                if name in processes and (thaw := processes[name].freeze(self.seconds)):
                    self.calls_left, self.thaw = None, thaw
                    print(f"HERO_FREEZE={self.seconds:g} HERO_SEED={self.seed}: froze {name} before {call}")
                    return
