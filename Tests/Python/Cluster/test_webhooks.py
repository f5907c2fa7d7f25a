"""Stored webhooks, mail, and the pace of deliveries. All receivers are on loopback."""

import base64
import email
import email.policy
import hmac
import http.server
import json
import re
import shlex
import signal
import ssl
import subprocess
import threading
import time
from collections import defaultdict

import pytest
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from harness import Cluster, error_code
from hero_supervisor import Client
from live_nodes import BINARY, KEY, Node, Sandbox, job, wait_for

SIGNING_KEY = b"k" * 24
SECRET = "whsec_" + base64.b64encode(SIGNING_KEY).decode()
FAILURES = {"allow_private": True, "events": ["job.failed"]}


class Handler(http.server.BaseHTTPRequestHandler):
    """Refuses everything at /down, and more than one message a second at /limited."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        accepted, status = self.server.accepted[self.path[1:]], 204
        if self.path == "/down":
            status = 500
        elif self.path == "/limited" and accepted and time.monotonic() < accepted[-1]["time"] + 1:
            status = 429
        message = json.loads(body) | {"body": body, "headers": self.headers, "time": time.monotonic()}
        (accepted if status == 204 else self.server.refused).append(message)
        self.send_response_only(status)
        self.end_headers()


@pytest.fixture
def inbox():
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket.listen(64)
        server.accepted, server.refused, server.url = defaultdict(list), [], f"http://127.0.0.1:{server.server_port}"
        server.jobs = lambda path: [message["data"].get("job") for message in server.accepted[path]]
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def shared_node():
    with Sandbox() as sandbox:
        node = Node(sandbox, BINARY, "n1", {"log": {"audit_file": str(sandbox.path / "audit")}})
        node.start()
        node.call("register_runner", name="r", queue="r")
        options = "-subj /CN=mail -addext subjectAltName=IP:127.0.0.1 -keyout mail.key -out mail.crt"
        command = f"openssl req -x509 -newkey ed25519 -nodes {options}".split()
        subprocess.run(command, cwd=sandbox.path, check=True, capture_output=True)
        yield node


@pytest.fixture
def node(shared_node):
    yield shared_node
    for hook in shared_node.call("webhook.list"):
        shared_node.call("webhook.delete", name=hook["name"])


def fail(node, job_id, runner="r", payload="exit 1"):
    node.respond("job.run", {"job": job(job_id, runner, payload)})


@pytest.mark.parametrize("kind", ["sqlite", "postgres"])
def test_a_stored_webhook_covers_a_node_that_joins(sandbox, new_store, inbox, kind):
    cluster = Cluster(sandbox, new_store(kind), 0, {"secrets": {"keys": ["ab" * 32]}})
    n1 = cluster.add(config={"webhooks": [{"name": "own", "url": "env:CHAT", "format": "slack", **FAILURES}]})
    n1.variables["CHAT"] = f"{inbox.url}/own"
    cluster.start(n1)
    assert n1.call("webhook.test", name="own")["delivered"] and inbox.accepted["own"]
    n1.call("webhook.create", name="all", url=f"{inbox.url}/down", **FAILURES)
    cluster.start(n2 := cluster.add())
    cluster.runner("r", n2)
    wait_for("the record", lambda: len(n2.call("webhook.list")) == 3)
    assert "webhook own is missing on n2" in n2.cli("webhook", "list").stderr
    for name in ("own", "all"):
        assert error_code(n2, "webhook.create", name=name, url=inbox.url) == -32004

    fail(n2, "pending")
    wait_for("an attempt", lambda: inbox.refused)
    cluster.kill(n2)
    # With PostgreSQL, n1 delivers for n2.
    if kind == "sqlite":
        cluster.start(n2)
    n1.call("webhook.update", name="all", url=f"{inbox.url}/up")
    wait_for("the delivery", lambda: "pending" in inbox.jobs("up"))


def test_messages_wait_while_the_key_is_missing(sandbox, inbox):
    node = Node(sandbox, BINARY, "n1", {})
    node.start()
    node.call("register_runner", name="r", queue="r")
    node.call("webhook.create", name="w", url=f"{inbox.url}/w", **FAILURES)
    node.stop()
    moved = (node.data / "secrets.keys").rename(sandbox.path / "moved")
    node.start()
    fail(node, "waits")
    assert "secrets.keys" in node.call("webhook.list")[0]["problem"]
    assert error_code(node, "secret.set", runner="r", name="s", value="v") == -32003
    moved.rename(node.data / "secrets.keys")
    node.process.send_signal(signal.SIGHUP)
    wait_for("the delivery", lambda: inbox.jobs("w") == ["waits"])


def test_a_private_address_without_permission_gets_a_warning(node, inbox):
    assert "--allow-private" in node.cli("webhook", "create", "w", "--url", f"{inbox.url}/w").stderr
    assert "warning" not in node.cli("webhook", "update", "w", "--allow-private").stderr
    node.cli("webhook", "delete", "w")
    # A dry run stores and sends nothing.
    hosts = {"a": "localhost", "b": "[::1]", "c": "10.0.0.1:8080", "d": "hooks.example"}
    hooks = [{"name": name, "url": f"http://{host}/"} for name, host in hosts.items()]
    (node.sandbox.path / "private.json").write_text(json.dumps({"name": "private", "webhooks": hooks}))
    warnings = node.cli("apply", "-f", "private.json", "--dry-run").stderr
    assert re.findall(r"webhook (\w) cannot deliver", warnings) == ["a", "b", "c"]


def test_defaults_signatures_and_hidden_credentials(node, inbox):
    path = node.sandbox.path
    (path / "signing").write_text(SECRET + "\n")
    node.variables["HOOK"] = f"{inbox.url}/T0K3N"
    shown = node.cli("webhook", "create", "w", "--url", "env:HOOK", "--signing-secret-file", "signing", "--json").stdout
    refused = node.cli("webhook", "test", "w", check=False)
    assert refused.returncode == 1 and "private address" in refused.stderr and not inbox.accepted
    node.cli("webhook", "update", "w", "--allow-private")

    fail(node, "unscheduled")
    node.call("schedule.create", name="s", cron="@yearly", job={"runner": "r", "payload": "exit 1"})
    run = node.call("schedule.trigger", name="s")
    wait_for("the delivery", lambda: inbox.accepted["T0K3N"] and not node.call("webhook.list")[0]["waiting"])
    assert [job_id for job_id in inbox.jobs("T0K3N") if job_id] == [run]
    headers, body = (inbox.accepted["T0K3N"][0][key] for key in ("headers", "body"))
    signed = f"{headers['webhook-id']}.{headers['webhook-timestamp']}.".encode() + body
    assert headers["webhook-signature"] == "v1," + base64.b64encode(hmac.digest(SIGNING_KEY, signed, "sha256")).decode()

    wait_for("the audit entry", lambda: "webhook.update" in (path / "audit").read_text())
    written = "".join(file.read_text("latin-1") for file in (path / "audit", path / "n1.log", node.data / "records"))
    assert not re.search(f"T0K3N|{SECRET}", shown + refused.stderr + written + str(node.call("webhook.list")))


@pytest.mark.parametrize(
    "fields",
    [
        {"url": "env:T0K3N"},
        {"url": "file:T0K3N"},
        {"url": "http://"},
        {"url": "http://user:T0K3N/x@127.0.0.1/"},
        {"url": "smtp://a@b:T0K3N@127.0.0.1"},
        {"signing_secret": "T0K3N"},
        {"signing_secret": "file:/a/long/path/T0K3N"},
        {"events": []},
        {"events": ["job.started"]},
        {"format": "xml"},
        {"ca": "mail.crt"},
        {"to": ["a@b"]},
        {"to": ["a@b\r\nBcc: c"], "from": "a@b", "url": "smtp://127.0.0.1"},
        {"from": None, "to": ["a@b"], "url": "smtp://127.0.0.1"},
    ],
)
def test_bad_definitions_are_refused(node, fields):
    error = node.respond("webhook.create", {"name": "w", "url": "http://127.0.0.1/"} | fields)["error"]
    assert error["data"]["field"] == f"params.{next(iter(fields))}" and "T0K3N" not in str(error)


def test_apply_hides_credentials_and_prunes_only_for_an_admin_who_knows_webhooks(node, inbox):
    folder = node.sandbox.path / "project"
    folder.mkdir()

    def apply(token):
        (folder / "url").write_text(f"{inbox.url}/{token}\n")
        entry = "webhooks:\n  - {name: w, url: 'file:url', allow_private: true, events: job.failed}\n"
        (folder / "hero.yaml").write_text("name: shop\n" + (entry if token else ""))
        return node.cli("apply", "-f", "project/hero.yaml", "--prune").stdout

    assert "T0K3N" not in apply("T0K3N") and apply("T0K3N") == "no changes\n"
    assert apply("other") == 'update webhook w\n  - url: "***"\n  + url: "*** (new)"\napplied 1 change\n'
    assert node.call("config.apply", name="shop", prune=True)["changes"] == []
    key = node.call("key.create", name="ci", scopes=["user", "register"])["key"]
    for hooks in ([], [{"name": "w", "url": f"{inbox.url}/other", **FAILURES}]):
        response = node.respond("config.apply", {"name": "shop", "prune": True, "webhooks": hooks}, key)
        assert response["error"]["code"] == -32001
    assert node.call("webhook.test", name="w")["delivered"] and inbox.accepted["other"]
    assert apply(None).startswith("delete webhook w") and node.call("webhook.list") == []

    too_many = [{"name": f"w{n}", "url": inbox.url} for n in range(33)]
    assert error_code(node, "config.apply", name="shop", webhooks=too_many) == -32003


def test_the_python_client_manages_webhooks(node, inbox):
    with Client(node.address, key=KEY) as client:
        assert client.create_webhook("w", f"{inbox.url}/w", runner="r", allow_private=True)["runner"] == "r"
        assert "runner" not in client.update_webhook("w", runner=None)
        assert client.test_webhook("w")["delivered"] and inbox.accepted["w"][0]["type"] == "webhook.test"
        client.delete_webhook("w")
        assert client.apply_config("py", webhooks=[{"name": "w", "url": inbox.url}])["changes"][0]["action"] == "create"


def test_chat_gets_a_paced_summary_and_programs_get_every_event(node, inbox):
    node.call("webhook.create", name="chat", url=f"{inbox.url}/limited", format="slack", **FAILURES)
    node.call("webhook.create", name="json", url=f"{inbox.url}/json", **FAILURES)
    # The dependents fail together, however slow the machine is.
    dependents = [job(f"burst{n}", "r", "true", after=["first"]) for n in range(39)]
    node.call("jobs.submit", jobs=[job("first", "r", "exit 1"), *dependents])
    wait_for("the deliveries", lambda: [hook["delivered"] for hook in node.call("webhook.list")] == [40, 40])
    summaries = [message["text"].partition(" (runner r")[0] for message in inbox.accepted["limited"]]
    for verb, count in ("failed", 1), ("not run", 39):
        assert sum(int(number or 1) for number in re.findall(rf"(?:(\d+) jobs? )?{verb}", str(summaries))) == count
    assert len(summaries) < 10 and not inbox.refused
    assert len(set(inbox.jobs("json"))) == 40


def test_an_alert_overtakes_the_backlog_of_a_limited_receiver(node, inbox):
    events = ["job.completed", "schedule.missed"]
    node.call("webhook.create", name="w", url=f"{inbox.url}/limited", allow_private=True, events=events)
    node.call("jobs.submit", jobs=[job(f"echo{n}", "r", executor="echo") for n in range(100)])
    wait_for("a refusal", lambda: inbox.refused)
    node.call("schedule.create", name="bad", cron="* * * * * *", job=dict(runner="r", executor="unknown", payload=""))
    wait_for("the alert", lambda: None in inbox.jobs("limited"))
    node.call("schedule.delete", name="bad")
    assert inbox.jobs("limited").index(None) < 50
    assert sum(message["type"] == "schedule.missed" for message in inbox.refused) <= 2


class MailServer:
    """Offers a login even without TLS, and records every password that it gets."""

    def __init__(self, node, tls_option=None):
        self.envelopes, self.passwords, path = [], [], node.sandbox.path
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(path / "mail.crt", path / "mail.key")
        options = {"authenticator": self.login, "auth_require_tls": False} | ({tls_option: tls} if tls_option else {})
        port = node.sandbox.port()
        controller = Controller(self, "127.0.0.1", port, server_hostname="mail", ready_timeout=60, **options)
        controller.start()
        node.sandbox.callback(controller.stop)
        self.address = f"127.0.0.1:{port}"

    def login(self, _server, _session, _envelope, _mechanism, data):
        self.passwords.append(data.password)
        return AuthResult(success=(data.login, data.password) == (b"me@shop", b"p/w"), handled=False)

    async def handle_DATA(self, _server, _session, envelope):
        self.envelopes.append(envelope)
        return "250 OK"


def mail_problem(node, **changes):
    node.call("webhook.update", name="mail", **changes)
    return node.call("webhook.test", name="mail")["problem"]


@pytest.mark.parametrize(("scheme", "tls_option"), [("smtp", "tls_context"), ("smtps", "ssl_context")])
def test_mail_with_tls_and_a_login(node, scheme, tls_option):
    server = MailServer(node, tls_option)
    url = f"{scheme}://me%40shop:p%2Fw@{server.address}"
    node.cli(*f"webhook create mail --url {url} --from hero@shop --to a@shop --to b@shop --event job.failed".split())
    assert "private address" in mail_problem(node)
    assert "certificate" in mail_problem(node, allow_private=True) and not server.passwords
    node.cli("webhook", "update", "mail", "--receiver-ca-file", "mail.crt")

    job_id = f"{scheme} =?utf-8?q?=0ABcc:x@y?= " + "é" * 40
    fail(node, job_id, payload=r"printf 'x\r\n.\r\nRCPT TO:<x@y>\nBcc: x@y\n\nvoilà =41' >&2; exit 1")
    [envelope] = wait_for("the mail", lambda: server.envelopes)
    message = email.message_from_bytes(envelope.content, policy=email.policy.strict)
    assert (envelope.mail_from, envelope.rcpt_tos, message["Bcc"]) == ("hero@shop", ["a@shop", "b@shop"], None)
    assert job_id in message["Subject"] and "voilà =41" in message.get_content() and message["Date"].datetime
    assert max(map(len, message.get_payload().splitlines())) == 76
    assert "\n" not in message.get_content().replace("\r\n", "")
    assert "535" in mail_problem(node, url=url.replace("p%2Fw", "wrong"))


def test_a_crontab_shows_the_mail_command_and_no_password_is_sent_without_tls(node):
    server = MailServer(node)
    (node.sandbox.path / "table").write_text("MAILTO=ops, o'neil@shop\n@daily true\n")
    advice = node.cli("schedule", "import-crontab", "table", check=False).stderr
    command = re.search(r"hero-supervisor (webhook create .* --url smtp://)localhost(.*)", advice)
    node.cli(*shlex.split(command[1] + server.address + command[2]))
    assert mail_problem(node) is None and server.envelopes[0].rcpt_tos == ["ops@localhost", "o'neil@shop"]
    assert "STARTTLS" in mail_problem(node, url=f"smtp://me%40shop:p%2Fw@{server.address}")
    assert not server.passwords and len(server.envelopes) == 1
