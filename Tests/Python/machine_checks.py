"""A node as a service of a real machine: under systemd, by its unit, with control groups that have controllers.

It starts, kills and reconfigures the service, so make test-dist runs it in a virtual machine. Each check prints what it
saw; the last line sums up.
"""

import json
import os
import signal
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

UNIT = "hero-supervisor"
GROUP = Path("/sys/fs/cgroup/system.slice/hero-supervisor.service")
CONFIGURATION = Path("/etc/hero-supervisor")
DATA = Path("/var/lib/hero-supervisor")
DRAIN_SECONDS = 10
SHELL = {"command": ["/bin/sh", "{payload_file}"], "payload": "file"}
PYTHON = {"command": ["/usr/bin/python3", "{payload_file}"], "payload": "file"}

# Leaves processes behind that are in no session, group or family of the job, and do not know its environment.
ESCAPE = "setsid env -i /bin/sh -c 'setsid sleep 7777 & while :; do sleep 1; done' {0} </dev/null >/dev/null 2>&1 &\n"


class Failed(Exception):
    pass


def expect(condition, seen):
    if not condition:
        raise Failed(seen)


def run(*words, seconds=600):
    """A command's exit status, and what it wrote."""
    done = subprocess.run(words, capture_output=True, text=True, timeout=seconds, check=False)
    return done.returncode, (done.stdout + done.stderr).strip()


def must(*words, seconds=600):
    status, text = run(*words, seconds=seconds)
    expect(status == 0, f"{' '.join(words)}: status {status}: {text}")
    return text


def hero(*words):
    return run("hero-supervisor", *words)


def run_job(payload, executor="shell", runner="many"):
    """What `job run` says of a job: its exit status, and what it wrote."""
    return hero("job", "run", "--runner", runner, "--executor", executor, payload)


def output(payload, executor="shell", runner="many"):
    """What a job that completes wrote."""
    status, text = run_job(payload, executor, runner)
    expect(status == 0, text)
    return text


def eventually(what, condition, seconds=600):
    """Waits for something that no event tells of; how long that took."""
    start = time.monotonic()
    while not condition():
        expect(time.monotonic() - start < seconds, f"not within {seconds} s: {what}")
        time.sleep(min(0.02 + (time.monotonic() - start) / 4, 2))
    return time.monotonic() - start


def unit(name):
    return must("systemctl", "show", "--property", name, "--value", UNIT)


def journal():
    """What the service has written since it was started last."""
    return must("journalctl", "--no-pager", "-o", "cat", f"_SYSTEMD_INVOCATION_ID={unit('InvocationID')}")


def ready():
    try:
        with urllib.request.urlopen("http://127.0.0.1:8082/ready", timeout=5) as answer:
            return answer.status == 200
    except OSError:
        return False


def configure(configuration):
    (CONFIGURATION / "cluster.json").write_text(json.dumps(configuration), encoding="utf-8")
    (CONFIGURATION / "environment").write_text(f"HERO_CONFIG={CONFIGURATION}/cluster.json\n", encoding="utf-8")
    must("hero-supervisor", "config", "check", f"{CONFIGURATION}/cluster.json")


def link_drop_ins(*names):
    """Replaces the unit's drop-ins with these of the package."""
    directory = Path(f"/etc/systemd/system/{UNIT}.service.d")
    directory.mkdir(exist_ok=True)
    for link in directory.iterdir():
        link.unlink()
    for name in names:
        (directory / f"{name}.conf").symlink_to(f"/usr/share/hero-supervisor/drop-ins/{name}.conf")
    must("systemctl", "daemon-reload")


def use_drop_ins(*names):
    link_drop_ins(*names)
    must("systemctl", "restart", UNIT)


def reset():
    must("systemctl", "stop", UNIT)
    link_drop_ins()
    for path in [*DATA.iterdir(), *CONFIGURATION.iterdir()]:
        must("rm", "-r", str(path))


def processes(mark):
    """Living processes whose command line has the mark."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if mark.encode() in (process / "cmdline").read_bytes():
                found.append(int(process.name))
        except OSError:
            pass  # It has ended.
    return [pid for pid in found if pid != os.getpid()]


def job_groups():
    return [group for group in GROUP.glob("hero-jobs-*/*") if group.is_dir()]


def start_job(name, payload, runner="many", executor="shell"):
    status, text = hero("job", "create", "--runner", runner, "--executor", executor, "--id", name, payload)
    expect(status == 0, text)
    status, text = hero("job", "start", name)
    expect(status == 0, text)


def job_status(name):
    status, text = hero("job", "status", name, "--json")
    expect(status == 0, text)
    return json.loads(text)


# Each returns what it saw.

def service():
    """is found by root right after its start, without any configuration, as the README says"""
    must("systemctl", "daemon-reload")
    must("systemctl", "enable", "--now", UNIT)
    status, text = hero("runner", "list")
    expect(status == 0, f"hero-supervisor runner list: status {status}: {text}")
    must("hero-supervisor", "runner", "register", "demo")
    text = output("import os; print(os.getuid())", "python", "demo")
    expect(int(text) > 0, f"a job has the user id {text}")
    return f"a runner was registered, a job ran as user {text}"


def containment():
    """says in log and metrics that control groups contain its jobs"""
    line = next((line for line in journal().splitlines() if "jobs are contained by" in line), "")
    expect("contained by cgroups" in line, line or journal())
    with urllib.request.urlopen("http://127.0.0.1:8082/metrics", timeout=10) as answer:
        metric = [line for line in answer.read().decode().splitlines() if line.startswith("hero_job_containment{")]
    expect(metric == ['hero_job_containment{means="control_group"} 1'], str(metric))
    return f"{line}; {metric[0]}"


def memory():
    """kills a job that takes more than memory_max_bytes, whole, and says why"""
    node = unit("MainPID")
    greedy = "python3 -c 'b = bytearray(200 << 20); print(len(b))'; echo went on"
    status, text = run_job(greedy, "memory")
    expect(status == 1 and "used more memory than limits.memory_max_bytes" in text and "went on" not in text, text)
    modest = output("echo enough", "memory")
    expect(modest == "enough" and unit("MainPID") == node, f"{modest}, {node}, {unit('MainPID')}")
    return text


def processor():
    """gives a job no more processor time than cpu_max"""
    script = """
import subprocess, time
group = open("/proc/self/cgroup").read().strip().removeprefix("0::")
def read(): return dict(line.split() for line in open("/sys/fs/cgroup" + group + "/cpu.stat")), time.monotonic()
(before, start) = read()
loops = [subprocess.Popen(["timeout", "4", "sh", "-c", "while :; do :; done"]) for _ in range(2)]
for loop in loops: loop.wait()
(after, end) = read()
used = (int(after["usage_usec"]) - int(before["usage_usec"])) / 1e6
print(used / (end - start), end - start, int(after["nr_throttled"]) - int(before["nr_throttled"]))
"""
    share, wall, pauses = map(float, output(script, "processor").split())
    seen = f"{share:.3f} processors of 0.5 in {wall:.1f} s, held back {pauses:.0f} times"
    # Two loops without a pause want two; a period of 0.1 s may be under way at either end.
    expect(share < 0.55 and pauses > 10, seen)
    return seen


def process_number():
    """gives a job no more processes than processes_max"""
    script = """
import subprocess
started = []
try:
    while len(started) < 100: started.append(subprocess.Popen(["sleep", "100"]))
except OSError as error: print(len(started) + 1, error.strerror)
for child in started: child.kill(); child.wait()
"""
    text = output(script, "processes")
    expect(text == "20 Resource temporarily unavailable", text)
    unbounded = output("cat /sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/pids.max")
    expect(unbounded == "4096", f"pids.max of a job without a limit: {unbounded}")
    return f"{text}; without the setting {unbounded}"


def end():
    """leaves nothing of a job after its end, nor its control group"""
    output(ESCAPE.format("mark-end") + "sleep 0.3")
    left = processes("mark-end") + processes("7777")
    expect(not left and not job_groups(), f"{left}, {job_groups()}")
    return f"no process, no group below {GROUP}/hero-jobs-*"


def stop():
    """leaves nothing of a job that is stopped"""
    start_job("stopped", ESCAPE.format("mark-stop") + "trap '' TERM; while :; do sleep 1; done")
    eventually("the job has started its processes", lambda: processes("mark-stop") and processes("7777"))
    before = len(job_groups())
    must("hero-supervisor", "job", "stop", "stopped")
    left = processes("mark-stop") + processes("7777")
    expect(before == 1 and not left, f"{before} groups before, left: {left}")
    eventually("its control group is removed", lambda: not job_groups(), 5)
    return "no process when `job stop` returned"


def kill():
    """ends its jobs when it and its guard are killed, is started again, and treats them as documented"""
    for name, runner in (("again", "many"), ("once", "once")):
        start_job(name, ESCAPE.format(f"mark-kill-{name}") + "echo $HERO_NODE; sleep 600", runner)
        eventually("the job runs", lambda name=name: processes(f"mark-kill-{name}"))
    first, restarts = unit("MainPID"), int(unit("NRestarts"))
    old = processes("mark-kill") + processes("7777")
    guards = processes("--guard-process")
    expect(len(guards) == 1, f"guards: {guards}")
    for pid in (int(first), guards[0]):
        os.kill(pid, signal.SIGKILL)
    gone = eventually("all of the jobs is gone", lambda: not any(Path(f"/proc/{pid}").exists() for pid in old), 5)
    back = eventually("systemd has started another node", lambda: unit("MainPID") not in ("0", first) and ready())
    expect(int(unit("NRestarts")) == restarts + 1, f"NRestarts {unit('NRestarts')}, before {restarts}")
    eventually("the job of on_node_loss requeue runs again", lambda: processes("mark-kill-again"))
    again, (_, once) = job_status("again"), hero("job", "result", "once")
    expect("its node stopped while it ran (attempt 1 of 3)" in once and not processes("mark-kill-once"), once)
    expect("contained by cgroups" in journal(), journal())
    must("hero-supervisor", "job", "stop", "again")
    return f"jobs gone after {gone:.2f} s, node ready after {back:.2f} s; requeue: {again['status']}; fail: {once}"


def drain():
    """lets running jobs end when systemd stops it, and ends what takes longer than drain_seconds"""
    start_job("short", f"until [ -e {DATA}/stopping ]; do sleep 0.1; done; echo finished")
    start_job("long", ESCAPE.format("mark-drain") + "sleep 600")
    eventually("both run", lambda: processes("mark-drain") and len(job_groups()) == 2)
    start = time.monotonic()
    with subprocess.Popen(["systemctl", "stop", UNIT]) as stopping:
        eventually("systemd stops it", lambda: unit("ActiveState") == "deactivating")
        (DATA / "stopping").touch()
        status = stopping.wait(600)
    seconds, result = time.monotonic() - start, unit("Result")
    left = processes("mark-drain") + processes("7777")
    expect(status == 0 and result == "success" and not left and not GROUP.exists(), f"{result}, left: {left}")
    expect(seconds >= DRAIN_SECONDS, f"stopped after {seconds:.1f} s, though drain_seconds is {DRAIN_SECONDS}")
    must("systemctl", "start", UNIT)
    _, short = hero("job", "result", "short")
    expect(short == "finished", short)
    eventually("what was cut off runs again", lambda: processes("mark-drain"))
    must("hero-supervisor", "job", "stop", "long")
    return f"stopped after {seconds:.1f} s; the short job: {short}; the long one ran again after the start"


def reload():
    """opens its audit file again on `systemctl reload`"""
    must("hero-supervisor", "runner", "register", "before")
    (DATA / "audit.log").rename(DATA / "audit.log.1")
    node = unit("MainPID")
    must("systemctl", "reload", UNIT)
    eventually("the file is there again", (DATA / "audit.log").exists, 10)
    must("hero-supervisor", "runner", "register", "after")
    old, new = (DATA / "audit.log.1").read_text(), (DATA / "audit.log").read_text()
    expect("before" in old and "after" in new and "after" not in old, f"{old}\n{new}")
    expect(unit("MainPID") == node, "another node")
    return "the lines that follow are in the new file"


def shortage():
    """lives on when a job without a limit takes all memory of the unit, and says what was short"""
    node = unit("MainPID")
    must("systemctl", "set-property", "--runtime", UNIT, "MemoryMax=400M")
    status, text = run_job("len(bytearray(600 << 20))", "python")
    must("systemctl", "set-property", "--runtime", UNIT, "MemoryMax=infinity")
    expect(status == 1 and "the systemd unit of its node, had no memory left" in text, text)
    expect(unit("MainPID") == node and ready(), "the node has ended")
    return text


def sandbox():
    """does not start with a sandbox that the unit forbids, and with the packaged drop-in runs sandboxed jobs"""
    configuration = limited()
    configuration["executors"]["strangers"] = {**SHELL, "sandbox": True, "limits": {"memory_max_bytes": 64 << 20}}
    configuration["runners"].append({"name": "box", "executors": ["strangers"]})
    configure(configuration)
    status, text = run("systemctl", "restart", UNIT)
    refusal = next((line for line in journal().splitlines() if "executors.strangers.sandbox: " in line), "")
    is_refused = status == 1 and unit("ExecMainStatus") == "2" and "cannot create a sandbox" in refusal
    expect(is_refused, f"{text}\n{journal()}")
    use_drop_ins("sandbox")
    script = "ls -d /proc/[0-9]* | wc -l; ls /var/log 2>&1; touch /usr/x 2>&1; touch x && cat /proc/self/cgroup"
    text = output(script, "strangers", "box")
    processes_seen, *walls, group = text.splitlines()
    expect(int(processes_seen) < 10 and group.startswith("0::/"), text)
    expect("No such file" in walls[0] and "Read-only file system" in walls[1], text)
    status, greedy = run_job("python3 -c 'bytearray(200 << 20)'", "strangers", "box")
    expect(status == 1 and "limits.memory_max_bytes" in greedy, greedy)
    return f"{refusal}\n{text}\n{greedy}"


def limited():
    return {
        "executors": {
            "memory": {**SHELL, "limits": {"memory_max_bytes": 64 << 20}},
            "processor": {**PYTHON, "limits": {"cpu_max": 0.5}},
            "processes": {**PYTHON, "limits": {"processes_max": 20}},
        },
        "runners": [{"name": "many", "concurrency": 8}, {"name": "once", "on_node_loss": "fail"}],
        "jobs": {"drain_seconds": DRAIN_SECONDS, "kill_grace_seconds": 1},
        "log": {"audit_file": "audit.log"},
    }


def configured():
    """starts with a configuration whose executors have limits by control group"""
    configure(limited())
    must("systemctl", "restart", UNIT)
    line = next(line for line in journal().splitlines() if "jobs are contained by" in line)
    expect("contained by cgroups" in line, line)
    (jobs,) = GROUP.glob("hero-jobs-*")
    enabled = (jobs / "cgroup.subtree_control").read_text().split()
    expect({"cpu", "memory", "pids"} <= set(enabled), str(enabled))
    return f"controllers: {' '.join(enabled)}"


CHECKS = [
    service, containment, configured, memory, processor, process_number, shortage, end, stop, kill, drain, reload,
    sandbox,
]


def main(checks):
    failed = 0
    for check in checks:
        print(f"A node as a service {check.__doc__}", flush=True)
        try:
            print("  ✔ " + check().replace("\n", "\n    "), flush=True)
        except Exception as error:  # Whatever it is, the other checks are made.
            failed += 1
            print("  ✘ " + f"{type(error).__name__}: {error}".replace("\n", "\n    "), flush=True)
    if failed:
        print(run("journalctl", "--no-pager", "-u", UNIT, "-n", "200")[1])
    print(f"{len(checks) - failed} passed, {failed} failed, 0 skipped", flush=True)
    return 1 if failed else 0
