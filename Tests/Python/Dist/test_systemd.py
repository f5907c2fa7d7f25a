"""The package under systemd, in a virtual machine without a network. `package_checks.py` runs inside.

HERO_CHECKS="cluster confinement" runs only those checks, in that order. A check may rely on an earlier one.
"""

import os
import re
import shutil
from pathlib import Path

import pytest
from containers import CACHE, ROOT, SUITES, artifact, debian, derive, install, run

UNIT = """[Unit]
SuccessAction=poweroff-force
FailureAction=poweroff-force
Wants=basic.target
[Service]
Type=oneshot
ExecStart=/usr/bin/python3 /root/{command}
StandardOutput=file:/dev/ttyS1
StandardError=inherit
"""


def machine_image(suite):
    dependencies = re.sub(r" \(.*?\)|,", "", run("dpkg-deb", "--field", artifact("*.deb"), "Depends"))
    # The kernel finds an NVMe disk without an initrd.
    system = derive(
        debian(suite), "ENV INITRD=No",
        install("systemd-sysv libnss-systemd dbus linux-image-cloud-amd64 python3 postgresql sudo"),
        "RUN rm /etc/systemd/system/timers.target.wants/*",
    )
    return derive(system, install(dependencies))


def mount(image, engine):
    """Returns the root directory of a copy of the image."""
    container = run("buildah", "from", "--pull-never", image)
    engine.callback(run, "buildah", "rm", container)
    return Path(run("buildah", "mount", container))


@pytest.mark.parametrize("suite", SUITES)
def test_service(suite, engine, tmp_path):
    root = mount(machine_image(suite), engine)
    # Uncompressed, because an emulated CPU is slow.
    run("dpkg-deb", "--raw-extract", artifact("*.deb"), tmp_path / "package")
    run("sed", "-i", "s/^Version: .*/&+1/", tmp_path / "package/DEBIAN/control")
    run("dpkg-deb", "-Znone", "--build", tmp_path / "package", root / "root/newer.deb")
    shutil.copy(artifact("*.deb"), root / "root/hero.deb")
    for script in ("machine_checks.py", "Dist/package_checks.py", "Dist/unit_checks.py", "Dist/upgrade_checks.py"):
        shutil.copy(ROOT / "Tests/Python" / script, root / "root")
    shutil.copy(ROOT / "docs/guides/workers.md", root / "root")
    run_checks(suite, root, f"package_checks.py {os.environ.get('HERO_CHECKS', '')}", engine, tmp_path / "disk")


def run_checks(name, root, command, engine, disk):
    """Boots a machine from `root`, and runs a Python script in its /root. `name` names the logs."""
    (root / "etc/systemd/system/checks.service").write_text(UNIT.format(command=command))
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")
    (root / "etc/hostname").write_text("localhost\n")
    run("mke2fs", "-q", "-t", "ext4", "-d", root, disk, "4G")
    engine.callback(disk.unlink)

    has_kvm = os.access("/dev/kvm", os.W_OK) and re.search(r"\b(vmx|svm)\b", Path("/proc/cpuinfo").read_text())
    console, report = CACHE / f"{name}-console.log", CACHE / f"{name}-checks.log"
    run(
        "qemu-system-x86_64", "-accel", "kvm" if has_kvm else "tcg", "-m", "1G", "-nodefaults", "-no-reboot",
        "-display", "none", "-drive", f"file={disk},format=raw,if=none,id=disk,cache=unsafe",
        "-device", "nvme,drive=disk,serial=disk", "-kernel", root / "vmlinuz",
        "-append", "root=/dev/nvme0n1 rw console=ttyS0 panic=-1 mitigations=off systemd.unit=checks.service",
        "-serial", f"file:{console}", "-serial", f"file:{report}",
    )
    print(report.read_text())
    assert re.search(r"^[1-9]\d* passed, 0 failed", report.read_text(), re.MULTILINE), f"see {report} and {console}"
