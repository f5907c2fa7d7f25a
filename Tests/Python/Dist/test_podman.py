"""hero-container with Debian's Podman under systemd, in a virtual machine. `podman_checks.py` runs inside."""

import shutil

from containers import ROOT, artifact, derive, install, run
from test_environments import make_image
from test_systemd import machine_image, mount, run_checks


def test_containers_under_the_unit(engine, tmp_path):
    root = mount(derive(machine_image("bookworm"), install("podman runc catatonit")), engine)
    # Installed here, because an emulated CPU is slow.
    shutil.copy(artifact("*.deb"), root / "root/hero.deb")
    run("chroot", root, "dpkg", "--install", "/root/hero.deb")
    make_image(root / "opt/image.tar").chmod(0o644)
    for file in ("Tests/Python/machine_checks.py", "Tests/Python/Dist/podman_checks.py", "docs/guides/environments.md"):
        shutil.copy(ROOT / file, root / "root")
    run_checks("podman", root, "podman_checks.py", engine, tmp_path / "disk")
