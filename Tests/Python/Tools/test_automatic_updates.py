"""Neither needrestart nor an upgrade of the package restarts a unit in a way that kills its jobs."""

import re
import subprocess

import pytest
from live_nodes import ROOT

DEBIAN = ROOT / "deploy/debian"
# needrestart evaluates the file as Perl, and matches each unit's name against the keys of `override_rc`.
SPARED = r"""
use strict;
use warnings FATAL => 'all';
my %nrconf = (override_rc => {});
eval do { local $/; <STDIN> };
die $@ if $@;
my %rules = %{$nrconf{override_rc}};
for my $unit (@ARGV) { print "$unit\n" if grep { $unit =~ /$_/ && !$rules{$_} } keys %rules }
"""


def test_needrestart_spares_the_node_and_the_workers():
    ours = ["hero-supervisor.service", "hero-worker@renders.service", r"hero-worker@a\x2db.service"]
    others = ["ssh.service", "hero-workers.service", "my-hero-worker@renders.service"]
    rules = (DEBIAN / "needrestart.conf").read_text()
    assert subprocess.check_output(["perl", "-e", SPARED, *ours, *others], input=rules, text=True).split() == ours


@pytest.mark.parametrize("same_unit, restart", [(True, "cluster restart --local"), (False, "try-restart")])
def test_an_upgrade_touches_only_the_node(tmp_path, same_unit, restart):
    """The scripts run with their absolute paths moved into a directory, where the tools only record their calls."""
    calls = tmp_path / "calls"
    (tmp_path / "run/systemd/system").mkdir(parents=True)
    tools = ["bin/systemctl", "bin/deb-systemd-invoke", "bin/hero-supervisor", "share/hero-supervisor/create-user"]
    for tool in (tmp_path / "usr" / name for name in tools):
        tool.parent.mkdir(parents=True, exist_ok=True)
        tool.write_text(f'#!/bin/sh\necho "$*" >>"{calls}"\n')
        tool.chmod(0o755)
    for name, *arguments in ("prerm", "upgrade", "9.0"), ("postrm", "upgrade", "9.0"), ("postinst", "configure", "8"):
        if name == "postinst" and not same_unit:
            (tmp_path / "run/hero-supervisor.old-unit").write_text("RestartSec=2\n")
        script = re.sub(r"(?<![\w/])/(etc|run|usr|var)/", rf"{tmp_path}/\1/", (DEBIAN / name).read_text())
        subprocess.run(["sh", "-c", script, name, *arguments], env={"PATH": f"{tmp_path}/usr/bin:/usr/bin"}, check=True)
    assert restart in calls.read_text() and "worker" not in calls.read_text()
