"""The processes that one task starts give neither its variables nor its secrets to another."""

from script_case import SECRETS, SHARING, ScriptCase

SOURCE = """
import multiprocessing, os, subprocess
from concurrent.futures import ProcessPoolExecutor

kept = []

def look():
    print(os.environ.get("TOKEN"), flush=True)
    return [os.environ.get("TENANT"), "TOKEN" in os.environ]

@app.on_process_start
def start():
    if "STARTS_A_POOL" in os.environ:
        with ProcessPoolExecutor(1, multiprocessing.get_context("forkserver")) as pool:
            pool.submit(look).result()

@app.task
async def in_pool(method):
    kept.append(ProcessPoolExecutor(1, multiprocessing.get_context(method)))
    assert all(pool.submit(int).result() == 0 for pool in kept)
    return kept[-1].submit(look).result()

@app.task
def leave():
    script = 'read line; echo "$TOKEN"; echo "$TOKEN" >&2'
    kept.append(subprocess.Popen(["sh", "-c", script], stdin=subprocess.PIPE))

@app.task
def wake():
    kept.pop().communicate(b"\\n")

@app.task
async def leave_piped():
    kept.append(subprocess.Popen(["sh", "-c", 'echo "$TOKEN"'], stdout=subprocess.PIPE, text=True))

@app.task
async def relay():
    print(kept.pop().communicate()[0], end="")
"""


class LeftoverTests(ScriptCase):
    source = SOURCE

    def check_pools(self, method):
        for tenant in "a", "b", None:
            options = {"env_vars": {"TENANT": tenant}, "secret_env": {"TOKEN": tenant}} if tenant else {}
            self.assertEqual(self.result(self.job("in_pool", method, **options)), [tenant, bool(tenant)])
        self.assertNotRegex(self.worker.log(), "|".join([*SECRETS.values(), "Traceback"]))

    def test_a_pool_has_the_variables_of_its_own_task(self):
        self.serve()
        self.check_pools(None)

    def test_so_has_the_pool_of_a_fork_server(self):
        for options in (), SHARING:
            self.serve(*options)
            self.check_pools("forkserver")

    def test_a_start_hook_may_use_the_fork_server_first(self):
        self.environment["STARTS_A_POOL"] = "1"
        self.addCleanup(self.environment.pop, "STARTS_A_POOL")
        self.serve()
        self.check_pools("forkserver")

    def test_a_later_log_masks_what_a_subprocess_prints(self):
        self.serve()
        self.result(self.job("leave", secret_env={"TOKEN": "a"}))
        self.result(later := self.job("wake"))
        self.assertEqual([self.logs(later), self.logs(later, "stderr")], ["***\n"] * 2)

    def test_so_does_the_log_of_a_shared_call(self):
        self.serve(*SHARING)
        self.result(self.job("leave_piped", secret_env={"TOKEN": "a"}))
        self.result(later := self.job("relay"))
        self.assertEqual(self.logs(later), "***\n")
