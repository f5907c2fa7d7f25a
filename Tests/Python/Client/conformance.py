"""The same jobs on their owner, on a peer, on `hero-supervisor worker` and on the Python worker.

Each place has a module of its own, test_conformance_PLACE.py, so that they run concurrently.
Whatever a subclass overrides or adds is described in docs/guides/workers.md or clients/python/README.md.
"""

import fcntl
import os

import pytest
from cluster import eventually
from relay import Relay

from hero_supervisor import PartialResult

#: Below the default, so that the Python worker has to learn it from the node.
CAP = 800_000
TAIL = 65_536
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
ONE_RETRY = {"max_attempts": 2, "backoff": {"kind": "constant", "seconds": 0}}

# The cases are written in a few verbs, which a process and a function each define in their usual way.
AS_PROCESS = """
def out(data): sys.stdout.buffer.write(data); sys.stdout.flush()
def err(data): sys.stderr.buffer.write(data); sys.stderr.flush()
def result(text): out(text.encode())
def die(number): os.kill(os.getpid(), number)
def pause(): time.sleep(0.02)
variables, trace = os.environ, os.environ.get("TRACEPARENT")
arguments, workspace = sys.argv[1:], pathlib.Path()
def stdin(): return sys.stdin.buffer.read()
"""
AS_FUNCTION = """
from hero_supervisor import JobFailed
def out(data): job.write(data)
def err(data): job.write(data, stream="stderr")
def result(text): global returned; returned = text
def die(number): raise JobFailed("killed", -number)
def pause():
    if job.cancelled.wait(0.02): sys.exit()
variables, trace = job.env_vars, job.traceparent
arguments, workspace = job.args, job.workspace
def stdin(): return job.stdin.read_bytes()
"""
COMMON = """
import fcntl, os, pathlib, sys, time
def hold():
    with open(directory / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        (directory / "started").touch()
        while not (directory / "go").exists(): pause()
"""


def numbers(count):
    """Returns code for output in which no two lines are equal, and that output."""
    code = f"b''.join(b'%d\\n' % n for n in range({count}))"
    return code, eval(code)


class Cases:
    settings = {"jobs": {"max_output_bytes": CAP, "drain_seconds": 0}, "secrets": {"keys": ["ab" * 32]}}
    verbs = AS_PROCESS
    exit_error = "exit status 3: reason"
    exception_error = r"(?s)^exit status 1: Traceback.*KeyError: 'x'$"

    def submit(self, code, **options):
        payload = f"{COMMON}{self.verbs}directory = pathlib.Path({str(self.directory)!r})\n{code}"
        return self.enqueue(payload, "python", **options)

    def held(self):
        """Starts a job that runs until `let_go`. It fails if two of its attempts overlap."""
        job = self.submit("hold(); result('done')")
        self.wait_for_file("started")
        return job

    def let_go(self):
        (self.directory / "go").touch()

    def is_executing(self):
        with open(self.directory / "lock", "w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return True
        return False

    def test_success(self):
        job = self.submit("result('hello ' + variables['WHO'])", env_vars={"WHO": "you"})
        self.assert_outcome(job, "completed", success="hello you")
        self.assertEqual(self.output(job), b"hello you")
        self.assert_outcome(self.submit("sys.exit(0)"), "completed", success="")

    def test_failure(self):
        job = self.submit("out(b'so far'); raise KeyError('x')")
        self.assertRegex(self.assert_outcome(job, "failed").result["error"], self.exception_error)
        self.assertEqual(self.output(job), b"so far")
        self.assertRegex(self.output(job, "stderr"), rb"(?s)^Traceback.*KeyError: 'x'\n$")

    def test_exit_status(self):
        for condition, attempts in (3, 2), (4, 1), ("failed", 2), ("signal", 1):
            with self.subTest(condition):
                job = self.submit("err(b'reason'); sys.exit(3)", retry_on=[condition], **ONE_RETRY)
                self.assert_outcome(job, "failed", attempts, error=self.exit_error)

    def test_signal(self):
        self.assert_outcome(self.submit("die(9)", retry_on=["signal"], **ONE_RETRY), "failed", 2)

    def test_timeout(self):
        job = self.submit("hold()", timeout=0.3, retry_on=["timeout"], **ONE_RETRY)
        self.assert_outcome(job, "timeout", 2, error="timed out after 0.3 s")
        self.assertFalse(self.is_executing())

    def test_default_timeout_of_the_runner(self):
        self.client.update_runner(self.runner, default_timeout_seconds=0.2)
        self.assert_outcome(self.submit("hold()"), "timeout", error="timed out after 0.2 s")

    def test_live_output_and_stop(self):
        job = self.submit("out(b'so far'); hold()", retry_on=["failed"], **ONE_RETRY)
        self.wait_for_file("started")
        eventually(lambda: self.output(job) == b"so far", "the output arrives")
        self.assertTrue(self.is_executing())
        self.client.stop(job)
        self.assertFalse(self.is_executing())
        self.assert_outcome(job, "failed", error="stopped")
        self.assertEqual(self.output(job), b"so far")

    def test_large_output(self):
        code, data = numbers(200_000)
        job = self.submit(f"data = {code}; out(data[:{CAP}]); err(data[-{CAP}:])")
        details = self.assert_outcome(job, "completed")
        self.assertEqual(self.output(job), data[:CAP])
        self.assertEqual(self.output(job, "stderr"), data[-CAP:])
        self.assertIs(details.truncated, False)

    def test_binary_output(self):
        job = self.submit("out(bytes(range(256)))")
        self.assert_outcome(job, "completed")
        self.assertEqual(self.output(job), bytes(range(256)))

    def test_output_cap(self):
        code, data = numbers(400_000)
        job = self.submit(f"data = {code}; out(data); err(data)")
        details = self.assert_outcome(job, "completed")
        for stream in "stdout", "stderr":
            self.assertEqual(self.client.read_logs(job, stream=stream).dropped, len(data) - CAP)
            with self.assertLogs("hero_supervisor", "WARNING"):
                self.assertEqual(self.output(job, stream), data[: CAP - TAIL] + data[-TAIL:])
        self.assertIs(details.truncated, True)

    def test_result_over_the_cap(self):
        job = self.submit(f"result('x' * {CAP + 5})")
        with self.assertRaises(PartialResult) as partial:
            self.client.result(job)
        self.assertEqual((partial.exception.cause, partial.exception.status), ("output_truncated", "completed"))
        self.assertEqual(partial.exception.output.count("x" * 32) * 32, CAP)
        self.assertEqual(self.client.result(job, allow_partial=True), partial.exception.output)
        self.assertIs(self.client.get(job).truncated, True)

    def test_traceparent(self):
        self.assert_outcome(self.submit("result(str(trace))", traceparent=TRACE), "completed", success=TRACE)
        self.assert_outcome(self.submit("result(str(trace))"), "completed", success="None")

    def test_arguments_and_stdin(self):
        args = ["a b", "$HOME", "", "--x"]
        job = self.submit("result(repr([arguments, stdin()]))", args=args, stdin=b"\xff\0")
        self.assert_outcome(job, "completed", success=repr([args, b"\xff\0"]))

    def test_files_flow_from_inputs_to_artifacts_and_the_next_job(self):
        data = os.urandom(600_000)
        (self.directory / "in/empty").mkdir(parents=True)
        (self.directory / "in/tool").touch(0o755)
        (self.directory / "in/data").write_bytes(data)
        code = "(workspace / 'in').rename(workspace / 'out'); out(b'first')"
        first = self.submit(code, inputs=[self.directory / "in"], artifacts=["out"])
        second = self.submit("pass", input_from={"a": first}, artifacts=["a"])
        self.assert_outcome(second, "completed")
        self.client.download_artifacts(second, self.directory)
        self.assertEqual((self.directory / "a/stdout").read_text(), "first")
        out = self.directory / "a/artifacts/out"
        self.assertEqual((out / "data").read_bytes(), data)
        self.assertTrue((out / "empty").is_dir() and os.access(out / "tool", os.X_OK))

    def test_a_missing_or_escaping_artifact_fails_the_job(self):
        job = self.submit("(workspace / 'a').touch()", artifacts=["a", "b"])
        self.assert_outcome(job, "failed", error='artifact "b" does not exist')
        self.assertEqual([file["path"] for file in self.client.artifacts(job)], ["a"])
        job = self.submit("(workspace / 'a').symlink_to(directory); (workspace / 'b').touch()", artifacts=["a", "b"])
        self.assertRegex(self.assert_outcome(job, "failed").result["error"], 'link.*left out "a"')
        self.assertEqual([file["path"] for file in self.client.artifacts(job)], ["b"])

    def test_artifact_patterns(self):
        # For each pattern, the files that match and those that do not.
        cases = {
            "*.top": ("a.top", ".b.top a.TOP z/a.top"),
            "a/?.x": ("a/é.x", "a/ab.x"),
            "b/[]a-c][!0-9][^x]": ("b/]ab b/bab", "b/dab b/a1b b/aax"),
            "c/**/*.x": ("c/1.x c/d/e/2.x c/f.x/.any", "c/.git/3.x c/y"),
            "d/[id].js": ("d/[id].js", "d/i.js"),
            "e/*": ("e/*", "e/other"),
            "[f]/.*": ("[f]/.a", "[f]/b f/.a"),
            "g/**": ("g/a g/b/c", "g/.a"),
            "h/" + "*a" * 30 + "[": ("h/" + "a" * 30 + "[", "h/" + "a" * 200),
        }
        code = f"""for name in {" ".join(map(" ".join, cases.values())).split()!a}:
    (workspace / name).parent.mkdir(parents=True, exist_ok=True); (workspace / name).touch()
(workspace / 'c/loop').symlink_to('.')"""
        job = self.submit(code, artifacts=list(cases))
        self.assert_outcome(job, "completed")
        expected = [self.directory / name for matches, _ in cases.values() for name in matches.split()]
        self.assertCountEqual(self.client.download_artifacts(job, self.directory), expected)

    def test_a_pattern_follows_no_link_out_of_the_workspace(self):
        (self.directory / "private.x").touch()
        code = "(workspace / 'away').symlink_to(directory); (workspace / 'a').touch()"
        job = self.submit(code, artifacts=["away/*.x", "*/*.x", "**/*.x", "*/private.x"])
        self.assert_outcome(job, "failed", error='artifact "away/*.x" does not exist')
        self.assertEqual(self.client.artifacts(job), [])
        job = self.submit(code, artifacts=["a*"])
        self.assertRegex(self.assert_outcome(job, "failed").result["error"], 'link.*left out "away"')
        self.assertEqual([file["path"] for file in self.client.artifacts(job)], ["a"])

    def test_times_and_links_survive_inputs_artifacts_and_the_next_job(self):
        tree = self.directory / "in"
        (tree / "lib").mkdir(parents=True)
        (tree / "lib/x").write_text("x")
        links = {"lib64": "lib", "lib/y": "../lib64/x"}
        for name, text in {**links, "absolute": tree / "lib/x"}.items():
            (tree / name).symlink_to(text)
        times = {"lib/x": 1_600_000_000_123_456_789, "lib": 1_500_000_000_000_000_000}
        for name, value in times.items():
            os.utime(tree / name, ns=(0, value))
        code = "(workspace / 'alone').symlink_to('other'); (workspace / 'other').write_text('o')"
        first = self.submit(code, inputs=[tree], artifacts=["in", "alone"])
        second = self.submit("pass", input_from={"a": first}, artifacts=["a"])
        self.assert_outcome(second, "completed")
        out = self.directory / "a/artifacts/in"
        for force in False, False, True:
            self.client.download_artifacts(second, self.directory, force=force)
            self.assertEqual({name: os.readlink(out / name) for name in links}, links)
            for name in ["lib/x"] if force else times:
                self.assertEqual((out / name).stat().st_mtime_ns, times[name])
        copies = [(path.is_symlink(), path.read_text()) for path in (out / "absolute", out.with_name("alone"))]
        self.assertEqual(copies, [(False, "x"), (False, "o")])

    def test_a_bad_entry_leaves_the_rest_of_its_directory(self):
        code = r"""d = workspace / 'out'; d.mkdir(); os.mkfifo(d / 'pipe')
for name in 'r', 'new\nline', 'latin\udce9', 'huge': (d / name).touch()
os.truncate(d / 'huge', 1 << 30)
for name, text in ('latest', 'gone'), ('loop', '.'), ('away', directory): (d / name).symlink_to(text)"""
        job = self.submit(code, artifacts=["out"])
        error = self.assert_outcome(job, "failed").result["error"]
        for name in "pipe", "new", "latin", "huge", "latest", "loop", "away":
            self.assertIn(f'left out "out/{name}', error)
        self.assertEqual([file["path"] for file in self.client.artifacts(job)], ["out/r"])

    def test_a_truncated_source_provides_its_artifacts_but_not_its_stdout(self):
        first = self.submit(f"out(b'x' * {CAP + 1}); (workspace / 'f').write_text('kept')", artifacts=["f"])
        code = "out((workspace / 'a/artifacts/f').read_bytes())\nfor p in workspace.glob('*/stdout'): os.open(p, 0)"
        second = self.submit(code, input_from={"a": first})
        self.assert_outcome(second, "failed")
        self.assertEqual(self.output(second, "stdout"), b"kept")
        self.assertRegex(self.output(second, "stderr"), b"a/stdout cannot be read: .* is truncated")

    def test_replacements_are_counted_and_reported(self):
        self.client.set_secret(self.runner, "db", "postgres")
        job = self.submit("err(b'postgres ' * 3); result('postgres *** postgres')", secret_env={"P": "db"})
        with self.assertRaisesRegex(PartialResult, "artifact") as partial:
            self.client.result(job)
        self.assertEqual(partial.exception.cause, "output_masked")
        self.assertIn("*** *** ***", self.client.result(job, allow_partial=True))
        stdout = 0 if self.verbs == AS_FUNCTION else 2
        self.assertEqual(self.client.get(job).masked, {"stdout": stdout, "stderr": 3, "result": 2})
        self.assertEqual(self.client.call("job.logs", {"job_id": job, "stream": "stderr"})["masked"], 3)

    def test_escaped_and_coloured_secrets_are_masked(self):
        secrets = {"P": "Tangerine'42@Harbour", "Q": 'Tangerine "é$&/<\\!Harbour'}
        for name, value in secrets.items():
            self.client.set_secret(self.runner, name, value)
        code = r"""import html, json, shlex, subprocess, urllib.parse as url
for p in variables['P'], variables['Q']:
    for shell in 'dash', 'bash':
        script = 'set -x; : "$S"; export -p; set; printf %q "$S"; echo "$S" | grep --color=always rine'
        done = subprocess.run([shell, '-c', script], env={'S': p}, capture_output=True, stdin=subprocess.DEVNULL)
        out(done.stdout + done.stderr)
    for form in url.quote, url.quote_plus, html.escape, json.dumps, shlex.quote, repr, str.encode:
        err(f'{form(p)}\n'.encode())"""
        job = self.submit(code, secret_env={name: name for name in secrets})
        self.assertEqual(self.assert_outcome(job, "completed").masked["stderr"], 14)
        self.assertIn(b"+ : '***'", self.output(job, "stdout"))
        self.assertEqual([line for line in self.output(job, "stdout").splitlines() if b"Harbour" in line], [])

    def test_secrets_are_delivered_and_masked(self):
        self.client.set_secret(self.runner, "db", "hunter22")
        options = {"secret_env": {"P": "db"}}
        code = "p = variables['P']; err(p[:3].encode()); pause(); err(p[3:].encode() + b' hun'); result(p + p.upper())"
        job = self.submit(code, **options)
        self.assert_outcome(job, "completed", success="***HUNTER22")
        self.assertEqual(self.output(job, "stderr"), b"*** hun")
        job = self.submit("raise KeyError(variables['P'])", **options)
        self.assertIn("KeyError: '***'", self.assert_outcome(job, "failed").result["error"])
        self.assert_outcome(self.submit("result(str(variables.get('P')))"), "completed", success="None")

    def test_cpu_time_and_peak_memory(self):
        code = "data = b'x' * (64 << 20); end = time.process_time() + 0.05\nwhile time.process_time() < end: pass"
        (attempt,) = self.assert_outcome(self.submit(code), "completed").attempts
        self.assertGreater(attempt.cpu_seconds, 0.04)
        self.assertGreater(attempt.peak_memory_bytes, 64 << 20)


class RemoteCases(Cases):
    def setUp(self):
        super().setUp()
        self.relay = Relay(self.node.port)
        self.addCleanup(self.relay.close)
        self.start_worker(self.relay.endpoint)

    def test_shutdown_lets_the_job_finish(self):
        job, following = self.held(), self.submit("pass")
        self.ask_worker_to_stop()
        self.let_go()
        self.assertEqual(self.worker.wait(60), 0)
        self.assert_outcome(job, "completed", success="done")
        self.assertEqual(self.client.status(following).status, "queued")

    def test_forced_shutdown_releases_the_job(self):
        job = self.held()
        self.ask_worker_to_stop()
        self.worker.terminate()
        self.assertEqual(self.worker.wait(60), 0)
        self.assertFalse(self.is_executing())
        details = self.client.get(job)
        self.assertEqual((details.status, details.attempt), ("queued", 0))

    def test_forced_shutdown_fails_a_job_that_must_not_start_twice(self):
        job = self.submit("hold()", max_attempts=1)
        self.wait_for_file("started")
        self.ask_worker_to_stop()
        self.worker.terminate()
        self.assert_outcome(job, "failed", error="the worker was stopped")

    def test_the_job_survives_a_restart_of_the_node(self):
        job = self.held()
        self.node.stop()
        self.node.start()
        self.assertTrue(self.is_executing())
        self.let_go()
        self.assert_outcome(job, "completed", success="done")

    def test_short_loss_of_the_connection(self):
        job = self.submit("hold(); err(b'offline'); result('done')")
        self.wait_for_file("started")
        self.relay.is_cut = True
        self.let_go()
        self.assertTrue(self.relay.has_dropped.wait(60))
        self.relay.is_cut = False
        self.assert_outcome(job, "completed", success="done")
        self.assertEqual(self.output(job, "stderr"), b"offline")

    @pytest.mark.timing  # The job must start within its short lease.
    def test_loss_of_the_connection_for_a_whole_lease(self):
        self.client.update_runner(self.runner, lease_seconds=3, max_attempts=100)
        job = self.held()
        self.relay.is_cut = True
        eventually(lambda: self.client.status(job).status == "queued", "the lease expires")
        eventually(lambda: not self.is_executing(), "the worker ends the job")
        self.client.update_runner(self.runner, lease_seconds=60)
        self.let_go()
        self.relay.is_cut = False
        details = self.ended(job)
        self.assertEqual(details.result, {"success": "done"})
        self.assertEqual(details.attempts[0].outcome, "lost")
