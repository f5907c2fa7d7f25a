"""Runs the examples of one page in a shell, with a directory, ports and a node of their own."""

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

from examples import Examples, Step, matches, parse, until
from live_nodes import ROOT, Sandbox

API = "127.0.0.1:8082"
LOOPBACK = re.compile(r"127\.0\.0\.1:[1-9]\d*")
# Ends a page that hangs; a healthy one takes seconds.
TIMEOUT_SECONDS = 120
ADD_SETTINGS = """
import json, pathlib
node, page = pathlib.Path("data/node.json"), pathlib.Path(".node.json")
node.write_text(json.dumps(json.loads(node.read_text()) | json.loads(page.read_text())))
"""


def start(directory: str, flags: str = "") -> list[Step]:
    return [
        Step(1, f"hero-supervisor node --data-dir {directory} {flags} &"),
        until(1, f"curl -sf --unix-socket {directory}/api.sock http://localhost/ready || ! kill -0 $!"),
        # Disowned, so that `wait` and `%1` on a page refer only to its own processes.
        Step(1, 'kill -0 $! && check_nodes+=" $!" && disown'),
    ]


def node_steps(api: str) -> list[Step]:
    """Sets up what `make run` leaves running."""
    register = Step(1, "hero-supervisor runner register default --workers cluster")
    return [*start("data", f"--name n1 --api {api} --config .node.json"), register]


def cluster_steps(api: str, sandbox: Sandbox, examples: Examples) -> list[Step]:
    """Sets up what `cluster init` does, with the page's settings, and `cluster join` if the page needs a peer."""
    steps = [Step(1, f"hero-supervisor cluster init --name n1 --api {api} --cluster 127.0.0.1:{sandbox.port()}")]
    if examples.config:
        steps.append(Step(1, f"python3 -c {shlex.quote(ADD_SETTINGS)}"))
    steps += start("data")
    if examples.needs_peer:
        flags = f"--data-dir n2 --name n2 --api 127.0.0.1:{sandbox.port()} --cluster 127.0.0.1:{sandbox.port()}"
        steps.append(Step(1, f"hero-supervisor cluster token create | hero-supervisor cluster join --sqlite - {flags}"))
        steps += start("n2")
    return steps


def execute(steps: list[Step], binary: Path, work: Path, results: Path) -> None:
    """Writes the output of step N to N.out and its exit status to N.status, up to the first failure."""
    script = ["trap 'kill $check_nodes $(jobs -p); wait; while kill -0 $check_nodes; do sleep 0.05; done' EXIT"]
    for index, step in enumerate(steps):
        script.append(f'{{ {step.command}\n}} > "$CHECK_RESULTS/{index}.out" 2>&1')
        script.append(f'check_status=$?; echo $check_status > "$CHECK_RESULTS/{index}.status"')
        script.append("[ $check_status = 0 ] || exit")
    environment = {
        "PATH": f"{binary.parent}:/usr/bin:/bin",
        "HOME": str(work),
        "LANG": "C.UTF-8",
        "TZ": "UTC",
        "HERO_DATA_DIR": str(work / "data"),
        "PYTHONPATH": str(ROOT / "clients/python"),
        "PYTHONDONTWRITEBYTECODE": "1",
        "HERO_TEST_TRIAL_SECONDS": "0",
        "CHECK_RESULTS": str(results),
    }
    # A node that stalls for a few seconds stays a member. On other pages, this setting would turn clustering on.
    if any("cluster join" in step.command for step in steps):
        environment["HERO_CLUSTER_PROFILE"] = "wan"
    with subprocess.Popen(
        ["bash", "-c", "\n".join(script)],
        cwd=work,
        env=environment,
        stdin=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
        umask=0o022,
    ) as shell:
        try:
            with contextlib.suppress(subprocess.TimeoutExpired):
                shell.wait(TIMEOUT_SECONDS)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)


def compare(steps: list[Step], results: Path) -> list[str]:
    def read(name: str) -> str:
        return (results / name).read_text("utf-8", "replace") if (results / name).exists() else ""

    problems = []
    background = ""
    for index, step in enumerate(steps):
        output, status = read(f"{index}.out"), read(f"{index}.status").strip()
        if status != "0":
            cause = f"exit status {status}" if status else "did not finish (timeout or shell syntax error)"
            return [*problems, f"{step.line}: {cause}\n$ {step.command}\n{output[-2000:]}{background}"]
        if step.command.endswith(" &"):
            background += f"--- last output of {step.command}\n" + "".join(output.splitlines(True)[-5:])
        if step.expected is not None and not matches(output, step.expected):
            problems.append(f"{step.line}: the output differs from the page\n$ {step.command}\n{output}")
    return problems


def copy_example(source: Path, work: Path) -> None:
    """Leaves out what an earlier run by hand has created, which the example's .gitignore lists."""
    listing = source / ".gitignore"
    ignored = [name.strip("/") for name in listing.read_text().split()] if listing.exists() else []
    shutil.copytree(source, work, ignore=shutil.ignore_patterns(*ignored), dirs_exist_ok=True)


def failed_examples(page: str, binary: Path, files: Path | None = None, *, clustered: bool = False) -> list[str]:
    with Sandbox() as sandbox:
        addresses = {written: f"127.0.0.1:{sandbox.port()}" for written in {API, *LOOPBACK.findall(page)}}
        examples = parse(LOOPBACK.sub(lambda found: addresses[found[0]], page))
        if not examples.steps:
            return []
        steps = examples.steps
        if examples.needs_node:
            api = addresses[API]
            steps = (cluster_steps(api, sandbox, examples) if clustered else node_steps(api)) + steps
        results = sandbox.path
        work = results / "work"
        work.mkdir()
        if files:
            copy_example(files, work)
        (work / ".node.json").touch(0o600)
        (work / ".node.json").write_text(json.dumps(examples.config))
        execute(steps, binary, work, results)
        return compare(steps, results)
