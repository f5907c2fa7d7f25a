"""The default shell completes ordinary work, and fails work that was not done."""

import sys

import pytest
from everyday_scripts import BACKGROUND, PROGRAMS, SCRIPTS
from harness import Cluster, submit
from live_nodes import Sandbox, wait_for

SLOTS = 8


def install(directory):
    """Writes what the scripts use, and returns the variables with which they find it."""
    programs = directory / "bin"
    programs.mkdir()
    for name, text in PROGRAMS.items():
        (programs / name).write_text(text)
        (programs / name).chmod(0o755)
    (programs / "python3").symlink_to(sys.executable)
    (directory / "big").write_text("".join(f"{number}\n" for number in range(1, 200_001)))
    return {"PATH": f"{programs}:/usr/bin:/bin", "BIG": str(directory / "big")}


def mistakes(node, job_id, script):
    def ended():
        found = node.call("job.get", job_id=job_id)
        return found["status"] in ("completed", "failed") and found

    found = wait_for(f"the end of {script.text!r}", ended)
    stdout, stderr = (node.call("job.logs", job_id=job_id, stream=name)["data"] for name in ("stdout", "stderr"))
    error = node.call("job.result", job_id=job_id)["error"] if found["status"] == "failed" else ""
    report = f"{error}\n{stderr}"
    wrong = [f"does not mention {text!r}" for text in script.mentions if text not in report]
    if (found["status"], stdout) != (script.status, script.stdout):
        wrong.append(f"{found['status']} with {stdout[:200]!r}, not {script.status} with {script.stdout!r}")
    return wrong and f"{'; '.join(wrong)}\n    script: {script.text!r}\n    report: {report[:500]!r}"


def test_everyday_scripts_have_their_expected_outcomes(new_store):
    with Sandbox() as sandbox:
        node = Cluster(sandbox, new_store("sqlite"), size=1, config={"jobs": {"slots": SLOTS}}).nodes[0]
        node.call("register_runner", name="default", queue="default")
        node.call("runner.update", name="default", concurrency=SLOTS)
        common = {"runner": "default", "env_vars": install(sandbox.path)}
        # Those that leave processes go first, so that the others run during their grace period.
        ids = {name: f"script-{number}" for number, name in enumerate(BACKGROUND | SCRIPTS)}
        jobs = []
        for name, job_id in ids.items():
            (sandbox.path / job_id).mkdir()
            jobs.append(
                {"id": job_id, "payload": SCRIPTS[name].text, "directory": str(sandbox.path / job_id), **common}
            )
        submit(node, *jobs)
        wrong = [f"{name}: {text}" for name, job_id in ids.items() if (text := mistakes(node, job_id, SCRIPTS[name]))]
    if wrong:
        pytest.fail("\n".join([f"{len(wrong)} of {len(SCRIPTS)} scripts went wrong:", *wrong]), pytrace=False)
