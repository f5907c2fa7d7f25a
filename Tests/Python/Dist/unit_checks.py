"""What jobs may do under the packaged unit and its drop-ins, on the node that `package_checks.cluster` set up."""

import json
import os
import re
import shutil
import signal
from pathlib import Path

from machine_checks import (
    DATA, GROUP, SHELL, UNIT, eventually, expect, journal, must, output, processes, run, run_job, start_job, unit,
    use_drop_ins,
)

HOME = Path("/home/reports")
PORT = Path("/dev/ttyS0")
# `processes` finds it by its arguments, which end with a zero byte.
CODE_SERVICE = "sleep\x0086403"
# Each works in a crontab of the service's user.
NEEDS = {
    "sudo": "sudo -n sh -c 'mount -t tmpfs none /mnt && umount /mnt && touch /etc/from-job'",
    "home": f"touch {HOME}/from-job",
    "write": "touch /srv/reports/from-job",
    "tmp": "test -e /tmp/from-machine",
    "device": f"stty -F {PORT}",
}


def restart(*drop_ins, **executors):
    file = DATA / "node.json"
    executors = {name: SHELL | settings for name, settings in executors.items()}
    runners = [{"name": "default", "workers": "cluster", "executors": ["shell", *executors]}]
    file.write_text(json.dumps(json.loads(file.read_text()) | {"executors": executors, "runners": runners}))
    use_drop_ins(*drop_ins)


def expect_granted(executor, names):
    script = "".join(f"if {command}; then echo granted-{name}; fi\n" for name, command in NEEDS.items())
    text = output(script, executor, "default")
    expect({name for name in NEEDS if f"granted-{name}" in text} == set(names), text)
    return f"{executor}: {sorted(names)}"


def expect_confined():
    files = [path for path in DATA.iterdir() if path.is_file() and path.suffix != ".new"]
    expected = {"admin.secret", "ca.key", "cluster.keys", "secrets.keys", "node.key", "node.json", "recovery.json"}
    expect(expected <= {path.name for path in files}, str(files))
    files.append(f"/proc/{unit('MainPID')}/environ")
    script = f'exec 2>&1; for file in {" ".join(map(str, files))}; do true <"$file"; true >>"$file"; done; true'
    text = output(script, runner="default")
    expect(text.count("Permission denied") == 2 * len(files), text)
    return f"{len(files)} files can be neither read nor written"


def confinement():
    """keeps its keys and configuration from jobs after `cluster init`, while ordinary work succeeds"""
    seen = expect_confined()
    script = "set -e; mkdir -p a ~/.cache; cp /usr/bin/id a; ln a/id id; mktemp >/dev/null; ./id -un"
    text = output(script, runner="default")
    expect(text == UNIT, text)
    return seen


def hardening():
    """gives even an unconfined job no sudo, home directory, device or other writable path"""
    must("install", "-d", "-o", UNIT, str(HOME), "/srv/reports")
    Path("/tmp/from-machine").touch()
    Path(f"/etc/sudoers.d/{UNIT}").write_text(f"{UNIT} ALL=(root) NOPASSWD: ALL\n")
    shutil.chown(PORT, group="dialout")
    PORT.chmod(0o660)
    must("usermod", "-aG", "dialout", UNIT)
    restart(trusted={"confine": False})
    # The files' modes allow this, so it is confinement that denies it to other jobs.
    output(f"true <{DATA}/admin.secret", "trusted", "default")
    return expect_granted("trusted", [])


def devices():
    """grants devices and nothing else with devices.conf"""
    restart("devices")
    return expect_granted("shell", ["device"])


def unrestricted():
    """runs jobs like cron with unrestricted.conf, also beside other drop-ins; sudo needs `confine: false`"""
    restart("unrestricted", "sandbox", "devices", trusted={"confine": False}, boxed={"sandbox": True})
    seen = [expect_granted("trusted", NEEDS), expect_granted("shell", NEEDS.keys() - {"sudo"}), expect_confined()]
    expect(Path("/etc/from-job").owner() == "root", "sudo did not run as root")
    expect((HOME / "from-job").stat().st_mode & 0o777 == 0o644, "the umask is not cron's")
    return "; ".join([*seen, expect_granted("boxed", [])])


def root_processes():
    """stops what a job started through sudo"""
    restart("unrestricted", trusted={"confine": False})
    start_job("as-root", "sudo -n sh -c \"trap '' TERM; touch /tmp/as-root; sleep 8888\"", "default", "trusted")
    eventually("the job runs", Path("/tmp/as-root").exists)
    must("hero-supervisor", "job", "stop", "as-root")
    eventually("root's processes are gone", lambda: not processes("8888"), 60)
    return "no process remains"


def other_users():
    """runs jobs as other users with other-users.conf, also in a sandbox"""
    guest, boxed = {"user": "daemon"}, {"user": "daemon", "sandbox": True}
    script = f"touch file && id -u && grep CapEff /proc/self/status && cat {DATA}/admin.secret"
    for drop_ins, executor in ((["other-users"], guest), (["other-users", "sandbox"], boxed)):
        restart(*drop_ins, guest=executor)
        status, text = run_job(script, "guest", "default")
        expect(status == 1 and text.split()[:3] == ["1", "CapEff:", "0" * 16], text)
    restart()
    return f"jobs ran as daemon; without the drop-in again, {expect_confined()}"


def deploy(executor):
    """Deploys a runner named like its executor. Its service and its jobs print the moment of `prepare`."""
    project = Path("/root", executor)
    project.mkdir()
    (project / "source").write_text("#!/bin/sh\ncat built\n")
    prepare = "install source program; date +%s%N >built; mkdir ~/.cache"
    code = {"from": ".", "executor": executor, "prepare": prepare, "before_update": "./program"}
    service = {"runner": executor, "executor": executor, "command": "./program && exec sleep 86403"}
    runner = {"executors": [executor], "code": code}
    file = {"name": executor, "runners": {executor: runner}, "services": {executor: service}}
    (project / "hero.yaml").write_text(json.dumps(file))
    must("hero-supervisor", "apply", "-f", str(project / "hero.yaml"))
    eventually("the service runs", lambda: processes(CODE_SERVICE), 90)


def expect_read_only_code(executor):
    """Returns the moment of `prepare`."""
    writes = ["echo >>program", "touch new", "rm -f built", "mv source other", 'touch "$HERO_CODE_HOME/new"']
    # A confined job owns the files, so their modes alone would not stop it.
    script = "exec 2>/dev/null; chmod u+w . program; "
    script += "".join(f"if ({write}); then echo 'allowed: {write}'; fi; " for write in writes)
    text = output(script + 'touch "$HERO_WORKSPACE/file" && ./program', executor, executor)
    expect(text.isdigit(), text)
    return text


def remove_deployment(name):
    must("hero-supervisor", "service", "delete", name)
    must("hero-supervisor", "runner", "remove", name, "--yes")
    eventually("the code is deleted", lambda: not [*(DATA / "code").iterdir()], 120)


def code():
    """deploys a runner's code, which its jobs cannot change, and keeps it through a restart in place"""
    deploy("shell")
    before = expect_read_only_code("shell"), processes(CODE_SERVICE)
    text = must("hero-supervisor", "cluster", "restart", "--all")
    after = expect_read_only_code("shell"), processes(CODE_SERVICE)
    expect("service copies kept: 1" in text and before == after, f"{text}; before: {before}; after: {after}")
    remove_deployment("shell")
    return "prepare ran once, and the service kept its process"


def code_with_drop_ins():
    """also deploys code for a sandbox and for another user, with their drop-ins"""
    executors = {
        "boxed": (["sandbox"], {"sandbox": True}),
        "guest": (["other-users"], {"user": "daemon"}),
        "boxed-guest": (["other-users", "sandbox"], {"user": "daemon", "sandbox": True}),
    }
    for name, (drop_ins, settings) in executors.items():
        restart(*drop_ins, **{name: settings})
        deploy(name)
        expect_read_only_code(name)
        remove_deployment(name)
    restart()
    return ", ".join(executors)


def declared_memory():
    """kills a job or a service that exceeds its declared memory, also after a crash"""
    greedy, size = "head -c 300M /dev/zero | tail >/dev/null; echo survived", "--resource=memory=64MiB"
    must("hero-supervisor", "runner", "register", "sized", size)
    slots = must("hero-supervisor", "rpc", "cluster.slots")
    expect(re.search(r'"memory_enforced":\s*true', slots), slots)
    controllers = (GROUP / "cgroup.subtree_control").read_text()
    expect("memory" not in controllers, f"enabled before any job needs it: {controllers}")
    status, text = run_job(greedy, runner="sized")
    expect(status == 1 and "out of memory" in text and "survived" not in text, text)
    node = unit("MainPID")
    os.kill(int(node), signal.SIGKILL)
    eventually("another node", lambda: unit("MainPID") not in ("0", node) and unit("ActiveState") == "active", 180)
    group = output("cat /proc/self/cgroup", runner="sized")
    expect("hero-sized-" in group, group)
    must("hero-supervisor", "service", "create", "greedy", "--runner=default", "--no-wait", size, greedy)
    eventually("the kill", lambda: "out of memory" in must("hero-supervisor", "service", "show", "greedy"), 90)
    must("hero-supervisor", "service", "delete", "greedy")
    eventually("the cgroups are gone", lambda: not list(GROUP.glob("hero-sized-*/*/cgroup.procs")), 90)
    return text


def hidden_gpus():
    """warns if it declares GPUs and sees none"""
    file = DATA / "node.json"
    settings = json.loads(file.read_text())
    file.write_text(json.dumps(settings | {"jobs": settings["jobs"] | {"resources": {"gpus": 1}}}))
    restart()
    file.write_text(json.dumps(settings))
    eventually("the warning", lambda: "no GPU device is accessible" in journal(), 60)
    warnings = must("journalctl", "-o", "cat", "-p", "warning", f"_SYSTEMD_INVOCATION_ID={unit('InvocationID')}")
    ordinary = "jobs are contained by"
    expect("no GPU device is accessible" in warnings and ordinary in journal() and ordinary not in warnings, warnings)
    return "`journalctl -p warning` has the warning, and no ordinary line"


def output_file():
    """ships output with output-file.conf, to a file that confined jobs can neither read nor write"""
    file = Path("/var/log/hero-supervisor/output.jsonl")
    restart("output-file", trusted={"confine": False})
    output("echo shipped", runner="default")
    shipper = ["setpriv", "--reuid=nobody", f"--regid={UNIT}", "--clear-groups", "cat", str(file)]
    eventually("a shipper in the group reads the line", lambda: '"shipped"' in must(*shipper), 60)
    expect(run("runuser", "-u", "nobody", "cat", str(file))[0] != 0, "any user can read the file")
    text = output(f"exec 2>&1; true <{file}; true >>{file}; true >{file}.1; rm -f {file}; true", runner="default")
    expect(text.count("Permission denied") == 4, text)
    output(f"true <{file}", "trusted", "default")
    restart()
    return "the group can read the file, and a confined job cannot"


def worker():
    """can restart while a job continues under hero-worker@, set up as the manual says"""
    recipe = re.search(r"with systemd\n.*?```sh\n(.*?)```", Path("/root/workers.md").read_text(), re.S)[1]
    must("sh", "-ec", recipe.replace("https://n1:8082,https://n2:8082", "https://127.0.0.1:8082"))
    keys = f"{DATA}/admin.secret /etc/hero-supervisor/worker-renders.env"
    wait = "sh -c 'until [ -e /srv/gate ]; do sleep 1; done' gated-render"
    writes = "touch file && mkdir -p ~/.cache && mktemp >/dev/null"
    start_job("render", f"{writes} && id -un $HERO_SECRET; cat {keys} 2>/dev/null; {wait}", "renders")
    eventually("the job runs", lambda: processes("gated-render"), 120)
    restart()
    must("systemctl", "disable", "--now", "--no-block", "hero-worker@renders")
    Path("/srv/gate").touch()
    text = must("hero-supervisor", "job", "result", "render", seconds=120)
    attempt = json.loads(must("hero-supervisor", "job", "show", "render", "--json"))["attempt"]
    expect((text, attempt) == ("hero-worker", 1), f"attempt {attempt}: {text}")
    state = ["systemctl", "show", "--property=ActiveState", "--value", "hero-worker@renders"]
    eventually("the worker stops", lambda: must(*state) == "inactive", 120)
    return "the job ran once and could read no key; the stopping worker waited for it"


def worker_purge():
    """leaves no worker running or enabled after a purge"""
    must("systemctl", "enable", "--now", "hero-worker@renders")
    output("true", runner="renders")
    must("dpkg", "--purge", UNIT)
    left = [*processes("--runner=renders"), *Path("/etc/systemd/system").glob("*.wants/hero-*")]
    must("dpkg", "--install", "/root/newer.deb")
    must("systemctl", "start", UNIT)
    expect(not left, str(left))
    return "no process or link remains"


UNIT_CHECKS = [
    confinement, code, declared_memory, hidden_gpus, output_file, worker, worker_purge, hardening, devices,
    unrestricted, root_processes, other_users, code_with_drop_ins,
]
