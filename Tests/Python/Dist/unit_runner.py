"""Process 1 of a test machine. It stands in for systemd, and knows only the settings that the recipe relies on.

It starts the enabled units, and those that `systemctl` names on its pipe. SIGTERM shuts the machine down.
"""

import contextlib
import os
import shlex
import signal
import socket
import string
import subprocess
import threading
import time
from collections import defaultdict
from pathlib import Path

UNITS = Path("/etc/systemd/system")
REQUESTS = "/run/systemd/requests"
shutdown = threading.Event()
started = {}


def log(text):
    print(f"init: {text}", flush=True)


def assignments(path):
    lines = Path(path).read_text().splitlines()
    return [line.split("=", 1) for line in lines if "=" in line and not line.startswith("#")]


class Unit:
    def __init__(self, name):
        self.name, self.settings, self.process = name, defaultdict(list), None
        file = UNITS / name if (UNITS / name).exists() else f"/lib/systemd/system/{name}"
        for path in [file, *sorted(UNITS.glob(f"{name}.d/*.conf"))]:
            for key, value in assignments(path):
                self.settings[key].append(value)
        self.is_active, self.has_settled = False, threading.Event()
        self.thread = threading.Thread(target=self.run)

    def setting(self, key):
        return self.settings[key][-1] if self.settings[key] else None

    def services(self, key):
        return [name for name in " ".join(self.settings[key]).split() if name.endswith(".service")]

    def spawn(self, key, **variables):
        for path in self.settings["EnvironmentFile"]:
            if not path.startswith("-") or os.path.exists(path[1:]):
                variables |= assignments(path.removeprefix("-"))
        words = [string.Template(word).substitute(variables) for word in shlex.split(self.setting(key))]
        user = self.setting("User")
        return subprocess.Popen(
            words, env=os.environ | variables, user=user, group=user, extra_groups=[],
            umask=int(self.setting("UMask") or "022", 8), start_new_session=True,
        )

    def run(self):
        for name in set(self.services("After")) & set(started):
            started[name].has_settled.wait()
        if not all(map(os.path.exists, self.settings["AssertPathExists"])):
            log(f"assertion failed for {self.name}")
        elif self.setting("ExecStart"):
            self.supervise()
        elif not shutdown.is_set():
            self.activate()
        self.has_settled.set()

    def activate(self):
        self.is_active = True
        self.has_settled.set()
        log(f"started {self.name}")

    def supervise(self):
        while not shutdown.is_set():
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notices:
                notices.bind(f"\0{self.name}")
                notices.settimeout(0.1)
                notifies = self.setting("Type") == "notify"
                self.process = self.spawn("ExecStart", **{"NOTIFY_SOCKET": f"@{self.name}"} if notifies else {})
                if not notifies:
                    self.activate()
                while self.process.poll() is None:
                    with contextlib.suppress(TimeoutError):
                        if b"READY=1" in notices.recv(4096):
                            self.activate()
            status, self.is_active = self.process.returncode, False
            self.signal_all(signal.SIGKILL)
            log(f"{self.name} exited with status {status}")
            restarts = self.setting("Restart") == "always" or (self.setting("Restart") == "on-failure" and status)
            if not restarts or str(status) == self.setting("RestartPreventExitStatus"):
                return
            shutdown.wait(float(self.setting("RestartSec")))

    def signal_all(self, number):
        """A session takes the place of the unit's cgroup."""
        for pid in [int(name) for name in os.listdir("/proc") if name.isdigit()]:
            with contextlib.suppress(ProcessLookupError):
                if os.getsid(pid) == self.process.pid:
                    os.kill(pid, number)

    def stop(self):
        if started.pop(self.name, None) is None:
            return
        for later in [unit for unit in started.values() if self.name in unit.services("After")]:
            later.stop()
        if self.is_active and self.setting("ExecStop"):
            log(f"the stop command of {self.name} exited with status {self.spawn('ExecStop').wait()}")
        if self.process and self.setting("KillMode") == "mixed":
            self.process.terminate()
        elif self.process:
            self.signal_all(signal.SIGTERM)
        if self.process:
            self.thread.join()


def start(name):
    if name in started and (started[name].is_active or started[name].thread.is_alive()):
        return
    unit = Unit(name)
    for wanted in unit.services("Wants"):
        start(wanted)
    started[name] = unit
    unit.thread.start()


def serve():
    with open(os.open(REQUESTS, os.O_RDWR)) as requests:
        log("booted")
        while not os.path.exists("/run/network-online"):
            time.sleep(0.01)
        for link in UNITS.glob("multi-user.target.wants/hero-*"):
            start(link.name)
        for line in requests:
            if not shutdown.is_set():
                start(line.strip().removesuffix(".service") + ".service")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: shutdown.set())
    os.makedirs("/run/systemd/system")
    os.mkfifo(REQUESTS, 0o600)
    threading.Thread(target=serve, daemon=True).start()
    while not shutdown.wait(0.1):
        pass
    for unit in list(started.values()):
        unit.stop()
    log("powered off")
    os._exit(0)
