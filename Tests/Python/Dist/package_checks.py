"""The package's life under systemd. It changes the system, so only test_systemd.py's virtual machine runs it."""

import shutil
import sys
from pathlib import Path

from machine_checks import (
    CHECKS, DATA, UNIT, configure, eventually, expect, journal, main, must, output, ready, reset, unit,
)
from unit_checks import UNIT_CHECKS
from upgrade_checks import expect_installed_program, in_place

# How version 0.1.0 ran the node.
DYNAMIC_UNIT = """[Service]
Type=notify
TimeoutStartSec=infinity
ExecStart=/opt/old/usr/bin/hero-supervisor node --data-dir /var/lib/hero-supervisor
DynamicUser=yes
StateDirectory=hero-supervisor
StateDirectoryMode=0700
"""


def expect_kept_job():
    result = must("hero-supervisor", "job", "result", "kept")
    expect(result == "kept", result)


def takeover():
    """takes over the data directory of a DynamicUser unit that runs during the installation"""
    old = Path(f"/etc/systemd/system/{UNIT}.service")
    must("dpkg-deb", "--extract", "/root/newer.deb", "/opt/old")
    old.write_text(DYNAMIC_UNIT)
    must("systemctl", "start", UNIT)
    for command in (["runner", "register", "old"], ["job", "run", "--runner=old", "--id=kept", "echo kept"]):
        access = ["--endpoint=127.0.0.1:8082", f"--secret-file={DATA}/admin.secret"]
        must("/opt/old/usr/bin/hero-supervisor", *command, *access)
    expect(DATA.is_symlink(), "DynamicUser made no link")
    text = must("dpkg", "--install", "/root/hero.deb")
    expect(f"{old} overrides" in text, text)
    must("systemctl", "stop", UNIT)
    old.unlink()
    must("systemctl", "daemon-reload")
    must("systemctl", "start", UNIT)
    expect_kept_job()
    owners = {path.owner() for path in [DATA, *DATA.iterdir()] if path.suffix != ".new"}
    expect(owners == {UNIT} and not DATA.is_symlink(), str(owners))
    text = output("cp /usr/bin/id . && ./id -un", runner="old")
    expect(text == UNIT, text)
    return f"{must('systemctl', '--version').splitlines()[0]}: the old job is there; a job executed its own file"


def upgrade():
    """is restarted by an upgrade, stopped by a purge, and keeps its data"""
    must("dpkg", "--install", "/root/newer.deb")
    expect_installed_program()
    expect_kept_job()
    must("dpkg", "--purge", UNIT)
    expect(not ready() and not shutil.which(UNIT), "the node or its program remains")
    must("dpkg", "--install", "/root/newer.deb")
    must("systemctl", "start", UNIT)
    expect_kept_job()
    return "the job is there after both"


def cluster():
    """uses what root's `cluster init` wrote, without further flags"""
    reset()
    must("hero-supervisor", "cluster", "init", "--advertise", "127.0.0.1:7946")
    must("systemctl", "start", UNIT)
    text = output("id -un", runner="default")
    expect(text == UNIT and "https://" in journal(), f"{text}\n{journal()}")
    return must("hero-supervisor", "health", "--ready")


def database():
    """waits for a database that is down, and keeps restarting while the database rejects it"""
    reset()
    configure({"store": {"postgres": {"url": "host=/run/postgresql dbname=hero"}}})
    must("systemctl", "start", "--no-block", UNIT)
    eventually("the node waits", lambda: "waiting for the database" in journal())
    must("systemctl", "start", "postgresql")
    eventually("more restarts than systemd's default limit", lambda: int(unit("NRestarts")) > 5)
    expect(unit("StartLimitIntervalUSec") == "0", "the unit has a start limit")
    must("runuser", "-u", "postgres", "--", "createuser", UNIT)
    must("runuser", "-u", "postgres", "--", "createdb", "-O", UNIT, "-E", "UTF8", "-T", "template0", "hero")
    eventually("the node is ready", ready)
    return f"ready after {unit('NRestarts')} restarts"


if __name__ == "__main__":
    ordered = [takeover, upgrade, *CHECKS, cluster, *UNIT_CHECKS, in_place, database]
    known = {check.__name__: check for check in ordered}
    checks = [known[name] for name in sys.argv[1:] or known]
    if takeover not in checks:
        must("dpkg", "--install", "/root/newer.deb")
    sys.exit(main(checks))
