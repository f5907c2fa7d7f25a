"""The guide's container executor under the packaged unit. It changes the system, so only test_podman.py runs it."""

import json
import re
import sys
from pathlib import Path

from machine_checks import (
    DATA,
    UNIT,
    eventually,
    expect,
    hero,
    job_groups,
    main,
    must,
    processes,
    use_drop_ins,
)

IMAGE = "docker.io/library/alpine:3"
ARCHIVE = "docker-archive:/opt/image.tar"
# Logs each SIGTERM, also that of a child. It then takes longer to finish than the wrapper waits without a reason.
SERVER = """
trap 'echo HUP >>reloads' HUP
trap 'echo TERM >>log; stopping=1' TERM
(trap 'echo child >>log; exit' TERM; echo ready >>log; while :; do sleep 1; done) &
until [ "$stopping" ]; do sleep 1; done
for second in 1 2 3; do sleep 1; done
echo finished >>log
"""
# For each stop_target: the command, and the sorted log after a stop. With `all`, the outer shell dies immediately.
STOPS = {
    "all": ("sh server; echo survived >>log", ["TERM", "child", "finished", "ready"]),
    "main": ("exec sh server", ["TERM", "finished", "ready"]),
}
OPTIONS = ["--runner=default", "--executor=container", f"--env=HERO_IMAGE={IMAGE}"]
SHARED = Path("/srv/shared")


def make_directory(name):
    must("install", "-d", "-o", UNIT, str(SHARED / name))
    return SHARED / name


def log(name):
    file = SHARED / name / "log"
    return sorted(file.read_text().split()) if file.exists() else []


def guide():
    """deploys the guide's runner, and runs its job in a container"""
    _, section = Path("/root/environments.md").read_text().split("## A container image")
    executor, definition, commands = re.findall(r"```\w+\n(.*?)```", section, re.S)
    Path("/root/hero.yaml").write_text(definition.replace(f"pull {IMAGE}", f"pull {ARCHIVE}"))
    # The other checks use a runner without code.
    home = make_directory("images")
    must("runuser", "-u", UNIT, "--", "env", f"HOME={home}", "hero-container", "pull", ARCHIVE)
    must("hero-supervisor", "cluster", "init", "--advertise", "127.0.0.1:7946")
    executors = json.loads(executor)["executors"]
    executors["container"]["env"] = {"HOME": str(home)}
    executors["small"] = executors["container"] | {"limits": {"memory_max_bytes": 128 << 20}}
    settings = {"executors": executors, "runners": [{"name": "default", "concurrency": 2}]}
    file = DATA / "node.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | settings))
    use_drop_ins("unrestricted")
    apply, job = commands.splitlines()
    must("sh", "-ec", f"cd /root; {apply}")
    text = must("sh", "-ec", job)
    expect(text == "ID=image", text)
    return text


def restart():
    """keeps the containers of a job and of services through a restart in place"""
    script = "echo ready >>log; until [ -e finish ]; do sleep 1; done; echo finished"
    must("hero-supervisor", "job", "create", "--id=kept", *OPTIONS, f"--directory={make_directory('job')}", script)
    must("hero-supervisor", "job", "start", "kept")
    for target, (command, _) in STOPS.items():
        directory = make_directory(target)
        (directory / "server").write_text(SERVER)
        options = [f"--directory={directory}", f"--stop-target={target}", "--stop-grace=10m", "--no-wait"]
        must("hero-supervisor", "service", "create", target, *OPTIONS, *options, command)
    eventually("all three run", lambda: all(map(log, ["job", *STOPS])))
    text = must("hero-supervisor", "cluster", "restart", "--all")
    (SHARED / "job/finish").touch()
    _, result = hero("job", "result", "kept")
    logs = [log(name) for name in ("job", *STOPS)]
    expect("jobs kept: 1, service copies kept: 2" in text, text)
    expect(result == "finished" and logs == [["ready"]] * 3, f"{result}; {logs}")
    return text


def stop():
    """then gives each service one SIGTERM and the grace period, and leaves nothing"""
    for target in STOPS:
        must("hero-supervisor", "service", "stop", target)
    eventually("the cgroups and workspaces are gone", lambda: not job_groups() and not [*DATA.glob("work/*/.podman")])
    logs = {target: log(target) for target in STOPS}
    expect(logs == {target: expected for target, (_, expected) in STOPS.items()}, str(logs))
    left = [pid for mark in ("conmon", "catatonit", "sh\0server") for pid in processes(mark)]
    expect(not left, f"left: {left}")
    return str(logs)


def memory():
    """applies the executor's memory limit to a container"""
    greedy = "dd if=/dev/zero of=/dev/null bs=300M count=1; echo survived"
    status, text = hero("run", "--executor=small", f"--env=HERO_IMAGE={IMAGE}", greedy)
    expect(status == 1 and "limits.memory_max_bytes" in text and "survived" not in text, text)
    return text


if __name__ == "__main__":
    sys.exit(main([guide, restart, stop, memory]))
