"""How an upgrade of the package restarts a node that runs a job and a service."""

import contextlib
import json
from pathlib import Path

from machine_checks import (
    DATA, ESCAPE, GROUP, UNIT, eventually, expect, must, output, processes, reset, start_job, unit,
)

SETTINGS = DATA / "node.json"
# `processes` finds the job and the service by their arguments, which end with a zero byte.
JOB, SERVICE = "sleep\x0086401", "sleep\x0086402"


def expect_installed_program():
    expect(Path(f"/proc/{unit('MainPID')}/exe").samefile(f"/usr/bin/{UNIT}"), "the node runs the former program")


def pids():
    eventually("the job and the service run", lambda: processes(JOB) and processes(SERVICE))
    return [int(unit("MainPID")), *processes(JOB), *processes(SERVICE)]


def script(name, *arguments):
    """Calls one of the package's scripts as dpkg does. Unpacking is slow on an emulated CPU."""
    return must(f"/var/lib/dpkg/info/{UNIT}.{name}", *arguments)


@contextlib.contextmanager
def replaced(file, text):
    original = file.read_text()
    file.write_text(text)
    try:
        yield
    finally:
        file.write_text(original)


def with_jobs(**changes):
    settings = json.loads(SETTINGS.read_text())
    return json.dumps(settings | {"jobs": settings["jobs"] | changes})


def keeps_work():
    before = pids()
    # The environment of whoever runs dpkg must not redirect the call.
    text = must("env", "HERO_ENDPOINTS=unix:/nowhere", "HERO_SECRET=wrong", "dpkg", "--install", "/root/newer.deb")
    expect("jobs kept: 1, service copies kept: 1" in text and pids() == before, text)
    expect_installed_program()
    expect(output("echo new", runner="default") == "new", "a new job has the wrong result")

    script("prerm", "upgrade", "0.7.0")
    with replaced(SETTINGS, with_jobs(misspelt=1)):
        warning = script("postinst", "configure", "0.6.0")
    expect("warning:" in warning and "misspelt" in warning and pids() == before, warning)

    must("systemctl", "stop", UNIT)
    left = [pid for mark in (JOB, SERVICE, "escaped-job", "hero-launcher") for pid in processes(mark)]
    expect(not left and not GROUP.exists() and unit("Result") == "success", f"{unit('Result')}; left: {left}")
    return [f"{text.splitlines()[-1]}; PIDs {before}", warning]


def explains_full_restarts():
    def configure(reason):
        before = pids()
        text = script("postinst", "configure", "0.6.0")
        expect("full restart" in text and reason in text and set(before).isdisjoint(pids()), text)
        return text

    text = script("postinst", "configure", "0.6.0")
    expect(not text and unit("ActiveState") == "inactive", f"a stopped node: {text}")
    must("systemctl", "start", UNIT)
    seen = []
    service = Path(unit("FragmentPath"))
    for file, text, reason in (
        (service, service.read_text().replace("RestartSec=1", "RestartSec=2"), "unit has changed"),
        (SETTINGS, with_jobs(confine=False), "isolation"),
        (DATA / "admin.secret", "k" * 64, "Unauthorized"),
    ):
        script("prerm", "upgrade", "0.7.0")
        with replaced(file, text):
            seen.append(configure(reason))
    return seen


def in_place():
    """keeps its job and its service through an upgrade, and the package says when it cannot"""
    reset()
    must("hero-supervisor", "cluster", "init", "--advertise", "127.0.0.1:7946")
    SETTINGS.write_text(with_jobs(drain_seconds=0, slots=2))
    must("systemctl", "start", UNIT)
    start_job("long", ESCAPE.format("escaped-job") + "exec sleep 86401", "default")
    must("hero-supervisor", "service", "create", "web", "--runner=default", "--no-wait", "exec sleep 86402")
    return "\n".join(keeps_work() + explains_full_restarts())
