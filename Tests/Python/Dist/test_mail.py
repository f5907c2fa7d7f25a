"""Mail through Debian's exim with its stock settings, which listens on one host's loopback."""

import json
import mailbox
from pathlib import Path

import pytest
from containers import ONLINE, run
from hosts import Network, blocks
from live_nodes import STORES, Sandbox, wait_for

# The package goes into a throwaway copy of this machine's root.
OVERLAY = """
mount -t tmpfs tmpfs exim
cd exim
mkdir upper work root
mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
mount --rbind /dev root/dev
cp --remove-destination /etc/resolv.conf /etc/hosts root/etc
printf '#!/bin/sh\\nexit 101\\n' >root/usr/sbin/policy-rc.d
chmod 755 root/usr/sbin/policy-rc.d
touch ready
exec sleep infinity
"""


def start_exim(host):
    """Returns the path of the user ops's mailbox."""
    sandbox = host.sandbox
    (sandbox.path / "exim").mkdir()
    holder = sandbox.spawn("overlay", ["unshare", "--mount", "--propagation=private", "sh", "-ec", OVERLAY])
    seen = Path(f"/proc/{holder.pid}/root{sandbox.path}/exim")
    wait_for("the overlay", (seen / "ready").exists)
    inside = ["nsenter", f"--target={holder.pid}", "--mount", "chroot", sandbox.path / "exim/root"]
    install = ["apt-get", "install", "-y", "--no-install-recommends", "exim4-daemon-light"]
    run(*ONLINE, *inside, *install, env={"DEBIAN_FRONTEND": "noninteractive"})
    run(*inside, "useradd", "--create-home", "ops")
    sandbox.spawn("exim", ["nsenter", f"--net={host.root.parent}/ns/net", *inside, "exim4", "-bdf"])
    wait_for("exim to listen", lambda: host.run("ss -Hlnt sport = 25"))
    return seen / "root/var/mail/ops"


@pytest.mark.parametrize("store", STORES)
def test_every_node_gets_its_mail_to_a_stock_exim(binary, store):
    with Sandbox() as sandbox:
        n1, n2, n3 = Network(sandbox, binary).cluster(store)
        path = start_exim(n2)

        def mails(subject):
            box = mailbox.mbox(path, create=False) if path.exists() else []
            return [mail for mail in box if subject in mail.get("Subject", "")]

        n1.run(blocks("operations/alerts.md", "Use a local mail relay")[0])
        tested = n2.attempt("hero-supervisor webhook test mail")
        assert (tested.returncode, tested.stdout) == (1, "delivered a test message to mail from n2\n"), tested
        assert "node n1 cannot deliver" in tested.stderr and "node n3 cannot deliver" in tested.stderr
        [mail] = wait_for("the test message", lambda: mails("Test of webhook mail"))
        assert "TLS" in mail["Received"]

        n1.stop()
        n1.start()
        # A stock exim refuses an address with a percent sign.
        n1.run("hero-supervisor webhook update mail --to no%body@localhost --to ops@localhost")
        n3.kill()
        wait_for("the alert", lambda: mails("Problem with n3"))

        def problems():
            return str(json.loads(n1.run("hero-supervisor webhook list --json; sleep 0.3")))

        wait_for(lambda: f"the refusal in {problems()}", lambda: "no%body@localhost: 550 " in problems())
        n3.start()
        wait_for("the resolution", lambda: mails("Resolved: problem with n3"))
        ids = [mail["Message-ID"] for mail in mails("")]
        assert len(ids) == len(set(ids))
