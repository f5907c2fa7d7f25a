"""Services, templates, trigger-only keys, stored webhooks and resources while versions are mixed."""

import json

from Compatibility.receiver import Receiver
from live_nodes import job, wait_for

from .calls import expect

APPLIED = """
name: catalog
runners:
  - {name: site}
  - {name: sized, workers: cluster, concurrency: 4, resources: {cpus: 2, memory: 256MiB, gpus: 1}}
  - {name: gate, workers: remote, concurrency: 4}
templates:
  - name: deploy
    runner: sized
    params: {STEP: {pattern: "[a-z0-9-]+"}, FORMAT: {default: pdf, choices: [pdf, csv]}}
    steps:
      build: {array: 1-2, payload: echo $STEP.$FORMAT >out, artifacts: [out]}
      approve: {runner: gate, payload: ask, after: [build]}
      ship: {input_from: [build, approve], payload: cat build.*/artifacts/out approve/stdout; echo %(step)s}
schedules:
  - {name: release, cron: 0 3 29 2 *, late_after_seconds: 7200, template: deploy, params: {STEP: cron}}
services:
  - name: everywhere
    runner: site
    nodes: all
    payload: echo %(step)s ${#S} $HERO_CPUS; exec sleep 6000
    secret_env: {S: token}
    check: {command: "true", interval: 1s, timeout: 1m}
    resources: {cpus: 1}
  - name: single
    runner: site
    payload: exec 9>%(path)s/lock; flock -n 9 || touch %(path)s/overlap; exec sleep 6000
"""


class Catalog:
    def __init__(self, sandbox, nodes):
        self.path, self.nodes, self.receiver = sandbox.path, nodes, Receiver(sandbox)
        self.keys, self.webhooks, self.in_flight = [], [], None
        nodes[0].call("register_runner", name="site", queue="site")
        nodes[0].call("secret.set", runner="site", name="token", value="correct-horse")

    def use(self, entry, step):
        """Changes each definition through `entry`, and uses those of this and all earlier steps through every node."""
        if self.in_flight:
            self.finish_run(entry, *self.in_flight)
        (self.path / "catalog.yaml").write_text(APPLIED % {"step": step, "path": self.path})
        entry.cli("apply", "-f", "catalog.yaml")
        self.check_services(step)
        self.finish_run(entry, entry.call("schedule.trigger", name="release"), "cron", step)
        self.check_keys(entry, step)
        self.check_webhooks(entry, step)
        self.check_resources(entry, step)
        # The next step ends this run, after a node has been replaced.
        run = entry.call("template.run", name="deploy", id=f"deploy:{step}", params={"STEP": step})
        entry.call("job.result", job_id=f"deploy:{step}.build.2")
        self.in_flight = run["id"], step, step

    def finish_run(self, entry, run, parameter, step):
        [leased] = entry.call("work.fetch", runner="gate", worker="w", wait_seconds=60)
        expect(leased["job"]["id"], f"{run}.approve")
        entry.call("work.finish", lease=leased["lease"], success="approved\n")
        assert "success" in entry.call("job.result", job_id=run)
        output = f"{parameter}.pdf\n{parameter}.pdf\napproved\n{step}\n"
        expect(entry.call("job.result", job_id=f"{run}.ship"), {"success": output})
        for node in self.nodes:
            runs = {found["id"]: found["status"] for found in node.call("template.runs", name="deploy")["runs"]}
            expect(runs[run], "completed")

    def check_services(self, step):
        def states(node):
            services = [service for service in node.call("service.list") if service["runner"] != "anywhere"]
            return {service["name"]: (service["state"], service["ready"]) for service in services}

        def printed(node):
            lines = node.call("service.logs", name="everywhere", tail=1000)["lines"]
            return {line["node"] for line in lines if line["text"] == f"{step} 13 1"}

        wanted = {"everywhere": ("running", 3), "single": ("running", 1), "workers": ("running", 3)}
        for node in self.nodes:
            wait_for("the output of the new revision", lambda node=node: len(printed(node)) == 3)
            wait_for(lambda node=node: f"{wanted}, not {states(node)}", lambda node=node: states(node) == wanted)
        assert not (self.path / "overlap").exists(), "two copies of the service `single` ran together"

    def check_keys(self, entry, step):
        entry.call("template.set", name=step, runner="sized", job={"payload": "echo $WORD"}, params={"WORD": {}})
        self.keys.append((step, entry.call("key.create", name=step, templates=[step])["key"]))
        # An edit, by either version, keeps the keys of a template.
        for name, _ in self.keys:
            entry.call("template.set", name=name, runner="sized", job={"payload": f"echo {step}"})
        for node in self.nodes:

            def is_edited(name, node=node):
                return step in json.dumps(node.respond("template.get", [name]).get("result", {}).get("job"))

            wait_for("the templates", lambda: all(is_edited(name) for name, _ in self.keys))
            wait_for("the key", lambda node=node: "result" in node.respond("key.current", {}, self.keys[-1][1]))
            for name, key in self.keys:
                started = node.respond("template.run", {"name": name}, key)
                assert "result" in started, f"the key of {name} at {node.name}: {started}"
                expect(node.respond("job.result", [started["result"]["id"]], key)["result"], {"success": f"{step}\n"})
                refused = node.respond("template.run", {"name": "deploy", "params": {"STEP": "x"}}, key)
                expect(refused["error"]["code"], -32001)

    def check_webhooks(self, entry, step):
        settings = {"events": ["job.failed"], "caller_id": "hooks", "allow_private": True}
        entry.call("webhook.create", name=step, url=self.receiver.url, signing_secret="s" * 32, **settings)
        self.webhooks.append(step)
        wait_for("the webhook", lambda: sum(hook["name"] == step for hook in entry.call("webhook.list")) == 3)
        names = [f"hook-{step}-{node.name}" for node in self.nodes]
        for name, node in zip(names, self.nodes, strict=True):
            entry.call("job.run", job=job(name, f"load-{node.name}", "false", caller_id="hooks", priority=9))

        def deliveries(name):
            signed = [(headers, body) for headers, body in self.receiver.requests if "webhook-signature" in headers]
            return sum(json.dumps(name).encode() in body for _, body in signed)

        wait_for("a message of each webhook", lambda: all(deliveries(name) >= len(self.webhooks) for name in names))

    def check_resources(self, entry, step):
        payload = "echo $HERO_CPUS $HERO_MEMORY $CUDA_VISIBLE_DEVICES $HERO_NODE"
        output = entry.call("job.run", job=job(f"sized-{step}", "sized", payload))["success"]
        assert output in [f"2 268435456 gpu-of-{node.name} {node.name}\n" for node in self.nodes], output
