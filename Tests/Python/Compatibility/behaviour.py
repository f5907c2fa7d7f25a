"""Facts about a running cluster: JSON output, exit codes, errors, routes, metrics and settings."""

import functools
import http.client
import json
import re
import shlex
import shutil
import ssl

from live_nodes import Node, Sandbox, job, wait_for

from . import attachments, declarations
from .facts import shape, values
from .receiver import Receiver

# Each runs with --json, in this order.
CERTIFICATE_COMMANDS = """
cluster keygen
cluster keygen --file gossip.keys
cluster certs init --out ca
cluster certs issue n1 --dns n1 --authority ca --out ca
cluster certs issue n2 --dns n2 --ip 127.0.0.1 --authority ca --out ca
cluster certs issue n3 --dns n3 --authority ca --out ca
cluster certs revoke n3 --authority ca
"""
COMMANDS = """
runner register demo
runner set demo --concurrency 2 --rate 1000/1s --retry-on 75 --backoff 1s --prefer ssd
runner pause demo
runner resume demo
runner stop demo
runner start demo
runner stop --all
runner start --all
job run --runner demo --id ok --env A=b 'echo out; echo err >&2'
job run --runner demo --id failed 'echo reason >&2; exit 3'
job run --runner demo --id killed 'kill -9 $$'
job run --runner demo --id slow --timeout 0.1 'exec sleep 600'
job run --runner demo --id dependent --after failed true
job run --runner demo --id expired --after never --start-before +100ms true
job run --runner missing true
job create --runner demo --id later --run-at 2090-01-01T00:00:00Z --priority 1 --unique u --limit k:2 true
job start later
job submit --runner demo --id stopped --after later true
job submit --runner demo --unique u true
job show later
job show ok
job status ok
job status missing
job result ok
job result failed
job wait ok
job wait ok failed
job logs ok
job logs --runner demo
job list
job list --full
job list --no-such-flag
job stop stopped
job stop ok
job stop --runner demo --dry-run
job retry --status failed --dry-run
job delete --status completed --dry-run
job retry ok
job wait ok slow
job delete ok
events --runner demo
runner list
runner status demo
schedule create leap --cron '0 3 29 2 *' --time-zone Europe/Berlin --runner demo true
schedule update leap --overlap skip
schedule pause leap
schedule resume leap
schedule show leap
schedule list
schedule trigger leap
schedule delete leap
key create ci --scope user --runner demo --caller-id ci --expires-at 2090-01-01T00:00:00Z
key list
key revoke ci
webhook list
cluster members
cluster status
store confirm-clock
store export --output jobs.jsonl
store import --data-dir imported jobs.jsonl
config check n1.json
config check missing.json
rpc get_all_runner_status
rpc jobs.query
rpc no.such.method
runner register spare
runner move spare n2
cluster drain n2
cluster drain n2 --undo
runner remove spare
apply -f hero.yaml --dry-run
apply -f hero.yaml
apply -f steps.yaml
rpc secret.set '{"runner": "applied", "name": "password", "value": "correct-horse"}'
secret list
job run --runner applied --id files --input tree --arg a --secret-env S=password --artifact out 'cp tree/tool out'
job run --runner applied --id no-secret --secret-env S=missing true
job run --runner applied --id no-artifact --artifact missing true
job show files
job artifacts files --list
job artifacts files --output saved
secret delete password --runner applied
job run --runner applied --array 1-2 true
job submit --runner applied --id array --array 1-2 false
job wait array
job run --pipeline steps.yaml
job list --all --summary --search reason
job count
job overview
runner workers
cluster top
cluster rebalance --dry-run
store export --cluster --output cluster.jsonl
store resume
health
version
profile list
runner register sized --workers cluster --resource cpus=0.5 --resource memory=256MiB
runner set sized --resource cpus=0.25
runner status sized
job run --runner sized --id pattern --artifact '*.x' --output matched --flatten 'touch a.x'
job run --runner sized --each-file 'tree/t*' --exclude 'two*' true
job submit --runner sized --after missing --must-exist true
job list --since 2020-01-01T00:00:00Z --node n1
apply -f site.yaml
template list
template show greet
template show missing
job run --template greet --id greet:1 --param WHO=world
job run --template greet --resume greet:1
job submit --template greet --param WHO=1
job show greet:1
rpc template.runs '{"name": "greet"}'
key create trigger --template greet
key revoke trigger
schedule create greet --cron '0 3 29 2 *' --template greet --param WHO=cron --late-after 1h
schedule show greet
template delete greet
schedule delete greet
template delete greet
service create clock --runner sized --env A=b --check true --resource cpus=0.1 'echo tick; exec sleep 600'
service update clock --stop-grace 1s --no-wait
service restart clock --no-wait
service scale clock 2 --no-wait
service stop clock
service start clock
service show clock
service show missing
service list
service logs clock
cluster top
webhook create stored --url env:RECEIVER --allow-private --format slack --event job.failed --runner none
webhook update stored --event job.timeout
webhook test stored
webhook list
webhook delete stored
rpc cluster.problems
store compact --data-dir imported
runner defaults --workers cluster --concurrency 4
runner defaults
runner register bounded --max-resource cpus=1
runner defaults --reset
runner status bounded
job run --runner bounded --id needs --resource cpus=0.5 --require ssd --directory /usr 'echo a; sleep 1.1; echo b'
job show needs
job logs needs --timestamps
job run --runner bounded --resource cpus=2 true
job run --runner bounded --id no-directory --directory /missing --require node=n1 true
job run --runner bounded --each-node true
job run --runner bounded --id strict --strict --timeout 60 'false | cat'
job retry strict --timeout 120
job wait strict
job run --pipeline rules.yaml --id rules
job show rules.check
job show rules.skipped
job result rules
job run --pipeline rules.yaml --resume rules --from check --dry-run
job submit --runner bounded --id forced --run-at 2090-01-01T00:00:00Z true
job stop forced --force
schedule create timed --cron '0 3 29 2 *' --warn-after 20m --runner bounded --strict --resource cpus=1 true
schedule show timed
service create pin --runner sized --node n1 --stop-target main --worker --worker-runner bounded 'exec sleep 600'
service show pin
service signal pin WINCH
service signal missing HUP
service update pin --healthy-after 1s --no-wait
service delete pin
rpc template.set '{"name": "noted", "runner": "bounded", "params": {"PERL5LIB": {}}, "job": {"payload": "true"}}'
key create noted --template noted
template delete noted
rpc key.list
rpc node.features
store move --yes
runner create short --retries 1 --backoff 10ms
runner update short --concurrency 2
runner show short
run --runner short --id words -- echo 'a b'
run --runner short --id twice --retries 1 false
ps --status failed,timeout
logs words
job count --since 1h --search twice --node n1
job retry --runner short --since 1h --skip-stopped --dry-run
job delete --runner short --status completed,failed --search words --dry-run
rpc jobs.retry '{"ids": ["twice", "rules.dump"], "dry_run": true}'
rpc jobs.stop '{"ids": ["later"], "dry_run": true}'
apply -f flags.yaml --check
apply -f missing.yaml --check
apply -f flags.yaml
export --name flags
rpc config.export '{"name": "flags"}'
schedule update flags --unset env.A --unset timeout
schedule status flags
service rollback flags --no-wait
service update flags --unset env.A
service rollback flags
service delete flags
key show noted
webhook show idle
profile show other
apply -f code.yaml --dry-run
apply -f code.yaml
runner set coded --env A=c --env B=d
runner set coded --unset env.A
runner show coded
runner rollback coded
runner rollback short
run --runner coded --id coded --patience 1s 'cat tool; echo $A'
job show coded
export --name coded
apply -f broken.yaml
apply -f adopting.yaml --adopt coded --undo-on-failure
apply -f nothing.yaml --disown
run --runner short --id waits --wait-for all '(sleep 0.3; echo late) &'
job show waits
job show array.1
job delete array.2
job wait array --must-exist
job list --ended-since 1h --runner coded
job run --pipeline ordered.yaml --id ordered
service logs clock --all
service logs clock --since 1h --until 2090-01-01T00:00:00Z
cluster rebalance --services --dry-run
rpc node.status '{"node": "n2", "services": true}'
"""
# These come after the metrics, because a restart resets a node's counters.
LAST_COMMANDS = """
service delete clock
runner remove bounded --yes
runner delete short --yes
cluster drain n2 --wait --wait-services
cluster drain n2 --undo
cluster restart n2
cluster restart missing
rpc node.status '{"node": "n2"}'
"""
RULES = """
runner: bounded
strict: true
steps:
  check: {allow_failure: true, payload: exit 3}
  dump: {after: [check], payload: echo reason >&2; false | cat}
  skipped: {after: [dump], payload: "true"}
  teardown: {always: true, payload: echo $HERO_RUN_STATUS $HERO_FAILED_STEPS}
"""
SITE = """
name: site
templates:
  - name: greet
    runner: sized
    params: {WHO: {pattern: "[a-z]+"}}
    steps: {first: {payload: echo $WHO}, second: {payload: cat first/stdout, input_from: [first]}}
"""
FLAGS = """
name: flags
schedules:
  flags: {cron: 0 3 29 2 *, runner: short, command: "false", timeout: 30m, retries: 0, env: {A: b}}
services:
  flags: {runner: short, command: [sleep, 600], healthy_after: 1s, env: {A: b}}
"""
CODE = """
name: coded
runners:
  coded: {env: {A: b}, code: {from: tree, prepare: "%s", before_update: "true"}}
schedules:
  coded: {cron: 0 3 29 2 *, runner: coded, command: "true"}
"""
FILES = {
    "site.yaml": SITE,
    "rules.yaml": RULES,
    "flags.yaml": FLAGS,
    "code.yaml": CODE % "true",
    "broken.yaml": CODE % "false",
    "adopting.yaml": "{name: adopting, schedules: {coded: {cron: 0 3 29 2 *, runner: coded, command: date}}}",
    "nothing.yaml": "name: adopting",
    "ordered.yaml": "{runner: short, sequential: true, steps: {b: {command: 'false'}, a: {command: 'true'}}}",
}
ERRORS = {
    "unknown method": ("no.such.method", {}),
    "invalid parameter": ("jobs.query", {"limit": 0}),
    "wrong key": ("key.list", {"secret": "not-a-key-of-this-cluster"}),
    "unknown job": ("job.status", ["missing"]),
    "unknown runner": ("get_runner_status", ["missing"]),
    "unknown node": ("cluster.forget", {"node": "missing"}),
    "finished job": ("job.stop", {"job_id": "failed"}),
    "taken id": ("jobs.create", {"job": job("failed", "demo")}),
    "taken unique key": ("jobs.create", {"job": job("other", "demo", unique={"key": "u"})}),
    "taken runner name": ("register_runner", {"name": "demo", "queue": "other"}),
    "unknown executor": ("jobs.create", {"job": job("other", "demo", executor="missing")}),
    "unfinished job": ("job.result", {"job_id": "later", "wait_seconds": 0}),
    "unknown template": ("template.run", {"name": "missing"}),
    "unknown service": ("service.stop", {"name": "missing"}),
    "taken service name": ("service.create", {"name": "clock", "runner": "sized", "payload": "other"}),
    "unknown webhook": ("webhook.delete", {"name": "missing"}),
    "job above max_resources": ("jobs.create", {"job": job("other", "bounded", resources={"cpus": 2})}),
    "strict without a shell": ("jobs.create", {"job": job("other", "bounded", executor="python", strict=True)}),
    "rollback of an unknown service": ("service.rollback", {"name": "missing"}),
    "rollback without a release": ("runner.rollback", {"name": "short"}),
}
ENDED = ["failed", "killed", "slow", "dependent", "expired", "stopped", "no-secret", "no-artifact"]
ENDED += ["no-directory", "strict", "forced", "rules.check", "rules.skipped", "rules.teardown", "words", "twice"]
ENDED += ["coded", "waits", "ordered.a"]
# A command that is now refused on purpose is repeated with this change, because later commands need what it creates.
REWORDINGS = {'"PERL5LIB"': '"ENV"'}
WEBHOOK_SECRET = "whsec_c2VjcmV0LWZvci10ZXN0cy1vbmx5LTI0"


def commands(node, lines):
    for line in lines.strip().splitlines():
        words = shlex.split(line)
        words.insert(words.index("--") if "--" in words else len(words), "--json")
        done = node.cli(*words, check=False)
        yield f"`{line}` exits with {done.returncode}"
        for old, new in REWORDINGS.items():
            if old in line and done.returncode != 0:
                done = node.cli(*(word.replace(old, new) for word in words))
        if line.startswith("service restart clock"):
            # Otherwise a rollback has a target only if the restart has overtaken the update before it.
            node.cli("service", "update", "clock", "--stop-grace", "2s", "--no-wait")
        rest = done.stdout.strip()
        while rest:
            try:
                value, end = json.JSONDecoder().raw_decode(rest)
            except ValueError:
                raise AssertionError(f"`{line} --json` printed {rest!r}") from None
            if value and line.startswith("service ") and not line.startswith(("service show", "service list")):
                # After a change, the copies may be in any state.
                value.pop("copies", None)
            if isinstance(value, dict) and line.startswith("service "):
                # It is present only while a copy is young.
                value.pop("unproven", None)
            yield from shape(f"`{line}` output", value)
            rest = rest[end:].lstrip()


def metrics(text):
    for name, kind in re.findall(r"^# TYPE (\w+) (\w+)", text, re.MULTILINE):
        yield f"metric {name} is a {kind}"
    for name, labels in re.findall(r"^(\w+)\{(.*)\}", text, re.MULTILINE):
        yield from (f"metric {name} has label {label}" for label in re.findall(r'(\w+)="[^"]*"', labels))


def members(sandbox, binary):
    addresses = {name: f"127.0.0.1:{sandbox.port()}" for name in ("n1", "n2")}
    webhook = {"name": "idle", "url": f"http://127.0.0.1:{sandbox.port()}/", "secret": WEBHOOK_SECRET, "runner": "none"}
    for name, address in addresses.items():
        tls = {"certificate": f"ca/{name}.pem", "private_key": f"ca/{name}.key", "ca": "ca/ca.pem"}
        tls["crl"] = "ca/revoked.pem"
        cluster = {"listen": address, "keys": ["file:gossip.keys"], "tls": tls, "labels": ["ssd"]}
        cluster["seeds"] = [addresses["n1"]] if name == "n2" else []
        yield Node(sandbox, binary, name, {"cluster": cluster, "webhooks": [webhook | {"allow_private": True}]})


def attention(sandbox, binary):
    """Uses a node of its own, on which no other problem comes and goes."""
    node = Node(sandbox, binary, "alone", {"runners": [{"name": "r"}]}).start()
    yield from (f"when all is well, {fact}" for fact in commands(node, "status"))
    node.call("schedule.create", name="failing", cron="0 3 29 2 *", job={"runner": "r", "payload": "false"})
    node.call("job.result", job_id=node.call("schedule.trigger", name="failing"))
    wait_for("an item about the failed run", lambda: node.call("cluster.attention")["items"])
    yield from (f"after a failed run, {fact}" for fact in commands(node, "status\nrpc cluster.attention"))


def collect(binary):
    with Sandbox() as sandbox:
        node, peer = members(sandbox, binary)
        yield from commands(node, CERTIFICATE_COMMANDS)
        attachments.write_inputs(sandbox.path)
        for name, text in FILES.items():
            (sandbox.path / name).write_text(text)
        for member in (node, peer):
            member.variables |= {"HERO_SECRETS_KEYS": attachments.SECRETS_KEY, "XDG_CONFIG_HOME": str(sandbox.path)}
        node.variables["RECEIVER"] = Receiver(sandbox).url
        node.cli("profile", "add", "other", "--endpoint", node.address)
        node.start()
        peer.variables |= {"HERO_API_TLS_CERTIFICATE": "ca/n2.pem", "HERO_API_TLS_KEY": "ca/n2.key"}
        peer.variables["HERO_LOG_AUDIT_FILE"] = "audit.log"
        context = ssl.create_default_context(cafile=sandbox.path / "ca/ca.pem")
        peer.connect = functools.partial(http.client.HTTPSConnection, context=context)
        peer.start()
        wait_for("two members", lambda: node.call("cluster.status")["members"]["alive"] == 2)
        yield from commands(node, COMMANDS)
        for name, (method, params) in ERRORS.items():
            error = node.respond(method, params).get("error", {})
            yield f"{name}: error {error.get('code')}"
            yield from shape(f"{name}: data", error.get("data"))
            if cause := error.get("data", {}).get("cause"):
                yield f"{name}: cause {cause}"
        for name in ENDED:
            yield from values(f"job {name}", node.respond("job.result", [name]).get("result"))
        for path in ("/", "/health", "/ready", "/metrics", "/openrpc.json", "/ws", "/artifacts", "/missing"):
            yield f"GET {path} returns {node.http('GET', path)[0]}"
        node.cli("cluster", "drain", "n2")
        yield f"GET /ready?drained=404 at a drained node returns {peer.http('GET', '/ready?drained=404')[0]}"
        node.cli("cluster", "drain", "n2", "--undo")
        notification = json.dumps({"jsonrpc": "2.0", "method": "list_runners"})
        yield f"a notification to /rpc returns {node.http('POST', '/rpc', notification)}"
        yield from metrics(node.http("GET", "/metrics")[1] + peer.http("GET", "/metrics")[1])
        yield from commands(node, LAST_COMMANDS)
        peer.stop()
        wait_for("n2 to leave", lambda: node.call("cluster.status")["members"]["left"])
        yield from commands(node, "cluster forget n2\ncluster forget --gone")
        yield from commands(peer, "runner status unreachable")
        yield from attention(sandbox, binary)


def api(binary):
    with Sandbox() as sandbox:
        node = Node(sandbox, binary, "n1", {}).start()
        document = node.call("rpc.discover")
        yield from declarations.openrpc(document)
        for name in (method["name"] for method in document["methods"]):
            if node.respond(name, {"no_such_parameter": 1}).get("error", {}).get("code") != -32601:
                yield f"{name} is served"


def configuration(binary, fixtures):
    """Yields the effective settings of a file that sets every key, of the defaults, and of the environment."""
    with Sandbox() as sandbox:
        node = Node(sandbox, binary, "n1", {})

        def show(name):
            text = node.cli("config", "show", "--json").stdout.replace(str(sandbox.path), ".")
            yield from values(name, json.loads(text)["configuration"])
            yield from shape(f"{name}: output", json.loads(text))

        shutil.copyfile(fixtures / "config.json", node.config)
        yield from show("file")
        node.config.write_text('{"runners": [{"name": "r"}], "executors": {"e": {"command": ["/bin/cat"]}}}')
        yield from show("defaults")
        node.variables |= {"HERO_STORE_POSTGRES_URL": "dbname=hero", "HERO_API_ALLOWED_HOSTS": "a.test,b.test"}
        node.variables |= {"HERO_STORE_POSTGRES_LEASE_SECONDS": "5", "HERO_STORE_POSTGRES_CONNECTIONS": "6"}
        yield from show("environment")
