"""The manual's personal logins, with Debian's nginx and Chromium."""

import base64
import contextlib
import hashlib
import http.client
import http.server
import json
import os
import socket
import ssl
import subprocess
import threading

import pytest
from live_nodes import KEY, PATIENCE, ROOT, BINARY, Node, Sandbox, wait_for
from manual import blocks
from test_join import Machine

HOST = "hero.example"
# The same proxy without the recipe's check of `Origin`.
UNGUARDED = "unguarded.example"
# Carol has a password, but no key.
PASSWORDS = {"alice": "first-password", "bob": "second-password", "carol": "third-password"}
SCOPES = {"alice": "user", "bob": "read"}
# Tries to submit a job in each way that a page has. The ids begin with `name`.
CROSS_SITE_CALLS = """
const [host, name, done] = arguments;
const call = way => JSON.stringify({jsonrpc: "2.0", id: 1, method: "jobs.submit",
  params: {jobs: [{id: `${name}-${way}`, runner: "default", payload: "true"}]}});
const post = (way, mode, type) => fetch(`https://${host}/`,
  {method: "POST", mode, credentials: "include", headers: {"Content-Type": type}, body: call(way)});
const socket = new Promise(resolve => {
  const socket = new WebSocket(`wss://${host}/ws`);
  socket.onopen = () => socket.send(call("socket"));
  socket.onmessage = socket.onclose = resolve;
});
Promise.allSettled([
  socket, post("json", "cors", "application/json"), post("text", "no-cors", "text/plain"),
  post("mixed", "no-cors", "text/plain; application/json"),
  fetch(`https://${host}/`,
    {method: "POST", mode: "no-cors", credentials: "include", body: new Blob([call("untyped")])}),
]).then(() => {
  // A plain-text form sends NAME=VALUE, so the equals sign goes into the payload.
  const [before, after] = call("form").split("true");
  const form = Object.assign(document.createElement("form"),
    {action: `https://${host}/`, method: "POST", enctype: "text/plain"});
  form.append(Object.assign(document.createElement("input"), {name: before + "a", value: "b" + after}));
  document.body.append(form);
  done();
});
"""


class Proxy:
    """Runs a file from deploy/ with the recipe, in which only addresses, paths and keys are replaced."""

    def __init__(self, node, file, keys, certificates, host=HOST):
        sandbox, self.certificates = node.sandbox, certificates
        self.port = sandbox.port()
        directory = sandbox.path / f"nginx-{self.port}"
        directory.mkdir()
        users, location = blocks("operations/keys-and-tls.md", "Personal logins with nginx")
        if host == UNGUARDED:
            location = location[: location.index("if (")]
        text = users + (ROOT / "deploy" / file).read_text().replace("location / {\n", "location / {\n" + location)
        replacements = {
            "127.0.0.1:8082": node.address,
            "listen 443": f"listen 127.0.0.1:{self.port}",
            "/etc/ssl/hero-cluster-ca.pem": node.data / "ca.pem",
            "/etc/ssl/certs/hero.example.pem": certificates / "proxy.pem",
            "/etc/ssl/private/hero.example.key": certificates / "proxy.key",
            "/etc/nginx/hero.htpasswd": directory / "passwords",
        } | {f"{user.upper()}_KEY": key.strip() for user, key in keys.items()}
        for old, new in replacements.items():
            text = text.replace(old, str(new))
        with open(directory / "passwords", "w") as passwords:
            for user, password in PASSWORDS.items():
                passwords.write(
                    f"{user}:" + subprocess.check_output(["openssl", "passwd", "-apr1", password], text=True)
                )
        paths = " ".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (directory / "main.conf").write_text(
            f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths}\n{text}}}"
        )
        self.process = sandbox.spawn(
            directory.name, ["/usr/sbin/nginx", "-p", directory, "-e", "stderr", "-c", "main.conf"]
        )
        wait_for("nginx to listen", self.is_listening)

    def is_listening(self):
        assert self.process.poll() is None
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def submit(self, job_id, user=None, password=None, **headers):
        """Returns the HTTP status unless it is 200, or else the error code or None."""
        if user:
            login = f"{user}:{PASSWORDS[user] if password is None else password}"
            headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
        jobs = [{"id": job_id, "runner": "default", "payload": "true"}]
        call = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "jobs.submit", "params": {"jobs": jobs}})
        context = ssl.create_default_context(cafile=self.certificates / "ca.pem")
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=PATIENCE, context=context)
        with contextlib.closing(connection):
            connection.request("POST", "/", call, {"Host": HOST, "Content-Type": "application/json"} | headers)
            response = connection.getresponse()
            return json.load(response).get("error", {}).get("code") if response.status == 200 else response.status


class Site(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"<!doctype html><body>Another site")

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def site_port(certificates):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates / "proxy.pem", certificates / "proxy.key")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Site) as server:
        # The browser opens spare connections, whose handshakes must not block the server.
        server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server.server_port
        server.shutdown()


@pytest.fixture(scope="module")
def node():
    """The node allows every origin, so only the recipe can keep other pages from a person's key."""
    with Sandbox() as sandbox:
        node = Machine(sandbox, "n1")
        node.init()
        config = json.loads((node.data / "node.json").read_text())
        config["api"] |= {"trusted_proxies": ["127.0.0.1"], "allowed_hosts": [HOST, UNGUARDED], "cors_origins": ["*"]}
        (node.data / "node.json").write_text(json.dumps(config | {"log": {"audit_file": "audit.jsonl"}}))
        yield node.start()


@pytest.fixture(scope="module")
def certificates(node):
    path = node.sandbox.path / "public"
    node.run("cluster", "certs", "init", "--out", path)
    node.run("cluster", "certs", "issue", "proxy", "--authority", path, "--dns", HOST, "--ip", "127.0.0.1")
    return path


@pytest.fixture(scope="module")
def keys(node):
    return {user: node.run("key", "create", user, "--scope", scope) for user, scope in SCOPES.items()}


@pytest.fixture(scope="module")
def proxy(node, keys, certificates):
    return Proxy(node, "nginx-https.conf", keys, certificates)


def check_access(proxy, node, admin_key):
    assert proxy.submit("nobody") == 401
    assert proxy.submit("unknown", "mallory", PASSWORDS["alice"]) == 401
    assert proxy.submit("wrong", "alice", PASSWORDS["bob"]) == 401
    assert proxy.submit("empty", "alice", "") == 401
    assert proxy.submit("bearer", Authorization=f"Bearer {admin_key}") == 401
    assert proxy.submit("keyless", "carol") == -32001
    assert proxy.submit("reader", "bob") == -32001
    for origin in "null", f"http://{HOST}", f"https://{HOST}:8443", f"https://{HOST}.example", "https://hero-example":
        assert proxy.submit("foreign", "alice", Origin=origin) == 403
    assert proxy.submit("allowed", "alice", Origin=f"https://{HOST}") is None
    assert [job["id"] for job in node.jobs() if not job["id"].startswith("browser")] == ["allowed"]


def audited_keys(node, job_id):
    def entries():
        return [json.loads(line) for line in (node.data / "audit.jsonl").read_text().split("\n")[:-1] if job_id in line]

    return {entry["key"] for entry in wait_for(f"the audit entry of {job_id}", entries)}


def test_each_person_has_the_rights_and_name_of_their_key(node, proxy):
    check_access(proxy, node, (node.data / "admin.secret").read_text().strip())
    assert audited_keys(node, "allowed") == {'key "alice"'}


def test_a_node_without_tls(sandbox, certificates):
    api = {"trusted_proxies": ["127.0.0.1"], "allowed_hosts": [HOST]}
    node = Node(sandbox, BINARY, "plain", {"api": api, "runners": [{"name": "default"}]}).start()
    keys = {user: node.cli("key", "create", user, "--scope", scope).stdout for user, scope in SCOPES.items()}
    check_access(Proxy(node, "nginx.conf", keys, certificates), node, KEY)


@pytest.mark.skipif(not os.path.exists("/usr/bin/chromedriver"), reason="there is no chromium-driver")
def test_the_dashboard_works_and_another_site_cannot_call(node, proxy, keys, certificates, site_port):
    from browser import Page

    proxies = {HOST: proxy, UNGUARDED: Proxy(node, "nginx-https.conf", keys, certificates, UNGUARDED)}
    public = subprocess.check_output(
        ["openssl", "pkey", "-in", certificates / "proxy.key", "-pubout", "-outform", "der"]
    )
    pin = base64.b64encode(hashlib.sha256(public).digest()).decode()
    rules = ", ".join(f"MAP {host}:443 127.0.0.1:{each.port}, MAP {host} 127.0.0.1" for host, each in proxies.items())
    flags = [f"--ignore-certificate-errors-spki-list={pin}", f"--host-resolver-rules={rules}", "--no-proxy-server"]
    page = Page(None, flags=flags)

    def visit(url):
        page.url = url
        page.load()

    def log_in(host):
        # This stands for the password dialog. The browser then remembers the password.
        page.browser.get(f"https://alice:{PASSWORDS['alice']}@{host}/health")
        page.complaints()
        visit(f"https://{host}/")
        page.find("//button[@title='Logged in with alice']")

    def call_from(site, host):
        page.browser.get(f"https://{site}:{site_port}/")
        page.browser.execute_async_script(CROSS_SITE_CALLS, host, f"browser-{host}")
        page.browser.execute_script("document.forms[0].submit()")
        page.until("the form's response", lambda: page.browser.current_url == f"https://{host}/" and page.text())
        return [job["id"] for job in node.jobs() if job["id"].startswith(f"browser-{host}")]

    try:
        log_in(HOST)
        page.go("#/new")
        page.fill(id="browser-job", payload="echo $((6 * 7))nd")
        page.click("Run")
        page.sees("42nd")
        page.has_no_errors()
        assert audited_keys(node, "browser-job") == {'key "alice"'}

        # Chromium sends the password with any site's form, and with all requests of the same site's other origins.
        for site in "127.0.0.1", HOST:
            assert call_from(site, HOST) == []
            assert "403 Forbidden" in page.text()
        log_in(UNGUARDED)
        assert call_from(UNGUARDED, UNGUARDED) == [f"browser-{UNGUARDED}-socket"]
    finally:
        page.browser.quit()
