"""`make deps` on other systems, with fakes of dpkg and apt as the only such tools in PATH."""

import shutil
import subprocess

import pytest
from live_nodes import ROOT

LLHTTP = {"libllhttp-dev", "node-llhttp"}
FAKES = {
    "dpkg-query": """shift 3
        for name; do case " $MISSING " in *" $name "*) ;; *) printf 'install ok installed' ;; esac; done""",
    # It knows no package before an update, and lists one that others only refer to without a candidate.
    "apt-cache": """grep -q update "$CALLS" || exit 0
        case " $OFFERED " in *" $2 "*) echo '  Candidate: 1.0' ;; *) echo '  Candidate: (none)' ;; esac""",
    "apt-get": 'echo "$*" >>"$CALLS"',
    "id": "echo 0",
}


def make_deps(path, missing=(), offered=(), tools=FAKES):
    """Returns the finished process, and the arguments of each call of apt-get."""
    for name in tools:
        (path / name).write_text(f"#!/bin/sh\n{FAKES[name]}\n")
        (path / name).chmod(0o755)
    (path / "grep").symlink_to(shutil.which("grep"))
    calls = path / "calls"
    calls.touch()
    variables = {"PATH": str(path), "CALLS": str(calls), "MISSING": " ".join(missing), "OFFERED": " ".join(offered)}
    done = subprocess.run([shutil.which("make"), "-C", ROOT, "deps"], env=variables, capture_output=True, text=True)
    return done, [line.split() for line in calls.read_text().splitlines()]


@pytest.mark.parametrize(
    "offered, chosen",
    [({"node-llhttp"}, "node-llhttp"), ({"libllhttp-dev"}, "libllhttp-dev"), (LLHTTP, "libllhttp-dev")],
)
def test_llhttp_comes_from_the_package_that_apt_offers(tmp_path, offered, chosen):
    done, calls = make_deps(tmp_path, {*LLHTTP, "libuv1-dev"}, offered)
    assert done.returncode == 0, done.stderr
    assert [word for word in calls[-1] if not word.startswith("-")] == ["install", "libuv1-dev", chosen]


@pytest.mark.parametrize("absent", sorted(LLHTTP))
def test_apt_is_not_called_if_either_llhttp_is_installed(tmp_path, absent):
    done, calls = make_deps(tmp_path, {absent}, LLHTTP)
    assert (done.returncode, calls) == (0, []), done.stderr


def test_nothing_is_installed_if_apt_offers_no_llhttp(tmp_path):
    done, calls = make_deps(tmp_path, {*LLHTTP, "libuv1-dev"})
    assert done.returncode != 0 and [call[0] for call in calls] == ["update"]
    assert "node-llhttp" in done.stderr and "use the tarball" in done.stderr


def test_a_system_without_apt_is_told_to_use_the_tarball(tmp_path):
    done, _ = make_deps(tmp_path, tools=["id"])
    assert done.returncode != 0 and "not found" not in done.stderr
    assert "Build on Debian 12" in done.stderr and "use the tarball" in done.stderr
