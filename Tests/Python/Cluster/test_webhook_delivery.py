"""Delivery through peers, refusals by mail servers, and the length of chat messages. All receivers are on loopback."""

import asyncio
import re

import test_webhooks
from harness import Cluster
from live_nodes import BINARY, Node, job, wait_for
from test_problems import problems
from test_webhooks import FAILURES, SECRET, MailServer, fail, mail_problem

inbox, node, shared_node = test_webhooks.inbox, test_webhooks.node, test_webhooks.shared_node


def test_a_peer_sends_what_a_node_cannot_deliver(sandbox, store, inbox):
    def config(closed, refusing):
        common = {"secret": SECRET, "allow_private": True, "events": ["job.failed", "node.failed"]}
        return {"webhooks": [{"name": "a", "url": closed, **common}, {"name": "b", "url": refusing, **common}]}

    cluster = Cluster(sandbox, store, 0)
    n1 = cluster.add(config=config(f"http://127.0.0.1:{sandbox.port()}/", f"{inbox.url}/down"))
    n2 = cluster.add()
    n3 = cluster.add(config=config(f"{inbox.url}/a", f"{inbox.url}/b"))
    cluster.start(n1, n2, n3)

    def outcomes():
        return [trial["delivered"] for trial in n3.call("webhook.test", name="a")["nodes"]]

    wait_for("a test on each node", lambda: outcomes() == [False, None, True])

    def failed_test():
        done = n3.cli("webhook", "test", "b", check=False)
        return done.returncode == 1 and done

    tested = wait_for("a failed test", failed_test)
    assert tested.stdout == "delivered a test message to b from n3\n"
    assert "node n1 cannot deliver to b: status 500" in tested.stderr and "n2 was not tested" in tested.stderr

    cluster.runner("r", n1)
    fail(n1, "bad")
    cluster.kill(n2)

    def events(path):
        return {(message["type"], message["data"]["node"]) for message in inbox.accepted[path]}

    wait_for("the messages", lambda: {("job.failed", "n1"), ("node.failed", "n2")} <= events("a") & events("b"))
    wait_for("a clean status", lambda: not any(hook["waiting"] or hook["problem"] for hook in n1.call("webhook.list")))
    cluster.stop(n3)
    fail(n1, "waits")
    cluster.start(n3)
    wait_for("the message that had to wait", lambda: "waits" in inbox.jobs("a"))


def test_a_node_without_the_key_sends_through_a_peer(sandbox, inbox):
    cluster = Cluster(sandbox, sandbox.store("sqlite"), 0)
    n1, n2 = (cluster.add(config={"secrets": {"keys": [key * 32]}}) for key in ("ab", "cd"))
    cluster.start(n1)
    n1.call("webhook.create", name="w", url=f"{inbox.url}/w", **FAILURES)
    cluster.start(n2)
    wait_for("the record", lambda: len(n2.call("webhook.list")) == 2)
    cluster.runner("r", n2)
    fail(n2, "bad")
    wait_for("the delivery", lambda: "bad" in inbox.jobs("w"))
    assert "secrets.keys" in str(n2.call("webhook.list"))


class StrictServer(MailServer):
    """Refuses the addresses in `refusals` and mail about spam, and is slow to acknowledge mail about a snail."""

    def __init__(self, node, refusals=None):
        self.refusals, self.spam = refusals or {}, 0
        super().__init__(node, "tls_context")

    async def handle_RCPT(self, _server, _session, envelope, address, _options):
        if refusal := self.refusals.get(address):
            return refusal
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, _server, _session, envelope):
        if b"Job spam" in envelope.content:
            self.spam += 1
            return "554-5.7.1 Looks like spam\r\n554 5.7.1 Ask \x1bthe postmaster"
        self.envelopes.append(envelope)
        await asyncio.sleep(17 if b"Job snail" in envelope.content else 0)
        return "250 OK"

    def jobs(self, address="a@shop"):
        received = [mail.content.decode() for mail in self.envelopes for to in mail.rcpt_tos if to == address]
        return sorted(re.findall(r"Subject: Job (\w+)", "".join(received)))


def create_mail(node, address, name="mail", to=("a@shop",), **fields):
    node.call("webhook.create", name=name, url=f"smtp://{address}", to=to, **{"from": "h@shop"}, **FAILURES | fields)


def status(node, name="mail"):
    return next(hook for hook in node.call("webhook.list") if hook["name"] == name)


def test_each_recipient_succeeds_or_fails_alone(node):
    server = StrictServer(node, {"gone@shop": "550 5.1.1 No such user", "grey@shop": "450 4.2.0 Greylisted"})
    create_mail(node, server.address, to=["gone@shop", "a@shop", "grey@shop", "a@shop"])
    for name in ("one", "two"):
        fail(node, name)
        wait_for("the mail", lambda name=name: name in server.jobs())
    both = "gone@shop: 550 5.1.1 No such user; grey@shop: 450 4.2.0 Greylisted"
    wait_for(lambda: f"both refusals: {status(node)}", lambda: status(node)["problem"] == both)
    del server.refusals["grey@shop"]
    wait_for("the end of the retries", lambda: not status(node)["waiting"])
    assert server.jobs() == server.jobs("grey@shop") == ["one", "two"]
    assert status(node)["given_up"] == 2
    assert status(node)["problem"] == mail_problem(node, to=["gone@shop"]) == "gone@shop: 550 5.1.1 No such user"


def test_only_a_private_relay_without_a_login_may_have_any_certificate(node):
    server = MailServer(node, "tls_context")
    create_mail(node, server.address)
    assert mail_problem(node) is None
    assert "certificate" in mail_problem(node, url=f"smtp://me:word@{server.address}") and not server.passwords
    assert "certificate" in mail_problem(node, url=f"smtps://{MailServer(node, 'ssl_context').address}")
    # The certificate names only the address.
    by_name = server.address.replace("127.0.0.1", "smtp://localhost")
    assert "certificate" in mail_problem(node, url=by_name, ca=(node.sandbox.path / "mail.crt").read_text())


def test_neither_a_slow_acknowledgement_nor_a_permanent_refusal_repeats_a_mail(node):
    server = StrictServer(node)
    create_mail(node, server.address)
    create_mail(node, f"me:wrong@{server.address}", "login", ca=(node.sandbox.path / "mail.crt").read_text())
    fail(node, "spam")
    wait_for("the refusals", lambda: status(node)["failed"] and status(node, "login")["failed"])
    fail(node, "snail")
    wait_for("the acknowledgement", lambda: status(node)["delivered"])
    assert (server.jobs(), server.spam, server.passwords) == (["snail"], 1, [b"wrong"])
    assert status(node)["problem"].endswith("554 5.7.1 Looks like spam 5.7.1 Ask ?the postmaster")
    assert "535 5.7.8" in status(node, "login")["problem"]

    repaired = MailServer(node, "tls_context")
    node.call("webhook.update", name="login", url=f"smtp://me%40shop:p%2Fw@{repaired.address}")
    wait_for("the held mails", lambda: len(repaired.envelopes) == 2)


def test_chat_messages_fit_discord_and_say_what_they_omit(node, inbox):
    node.call("webhook.create", name="chat", url=f"{inbox.url}/chat", format="slack", **FAILURES)
    fail(node, "wordy", payload=f"for n in $(seq 10); do echo '{'&😀' * 35}' end$n >&2; done; exit 1")
    [single] = wait_for("the message", lambda: list(inbox.accepted["chat"]))
    assert single["text"].startswith("Job wordy failed") and "end10\n" in single["text"]
    assert re.search(r"\(\d+ characters omitted\)\nhttp\S+/wordy$", single["text"])

    node.call("webhook.update", name="chat", url=f"{inbox.url}/down")
    node.batch([("job.run", {"job": job(f"long{n}", "r", f"echo '{'<' * 150}' >&2; exit 1")}) for n in range(20)])
    node.call("webhook.update", name="chat", url=f"{inbox.url}/summary")
    summary = wait_for("the summary", lambda: inbox.accepted["summary"])[0]
    assert re.search(r"\nand \d+ more\n\(\d+ characters omitted\)\n", summary["text"])
    assert summary["text"].count("\n- Job ") == 10
    assert all(len(message["text"].encode("utf-16-le")) // 2 < 2000 for message in (single, summary))


def test_a_paused_import_is_no_failure_of_a_webhook(sandbox, store, inbox):
    config = {"secrets": {"keys": ["ab" * 32]}}
    old = Node(sandbox, BINARY, "old", config).start()
    old.call("webhook.create", name="w", url=f"{inbox.url}/w", **FAILURES)
    old.stop()
    old.cli("store", "export", "--output", "backup")
    cluster = Cluster(sandbox, store, 0, config)
    n1, n2 = cluster.add(), cluster.add()
    n1.cli("store", "import", "--paused", "backup")
    cluster.start(n1, n2)
    # Each round takes at least four checks for problems, and a failing webhook is reported after five.
    for _ in range(2):
        cluster.kill(n2)
        wait_for("another problem", lambda: ("node_down", "n2") in problems(n1))
        cluster.start(n2)
        wait_for("its end", lambda: ("node_down", "n2") not in problems(n1))
    assert ("webhook_failing", "w") not in problems(n1) and "--paused" in status(n1, "w")["problem"]
