"""An exception inside a group counts as if the task had raised it."""

import sys

from script_case import SHARING, ScriptCase

from hero_supervisor import JobFailed

# pytest installs the backport where it is needed.
SOURCE = f"""
{"from exceptiongroup import ExceptionGroup" if sys.version_info < (3, 11) else ""}
from hero_supervisor import JobFailed, Retry, current_task
import logging, pathlib

class Note(logging.Handler):
    def emit(self, record):
        pathlib.Path(record.job_id).write_text(record.getMessage())

logging.getLogger("hero_supervisor.task").addHandler(Note())

@app.task
async def fail(code):
    if current_task().attempt == 1:
        raise ExceptionGroup("outer", [ExceptionGroup("inner", eval(code))])
    return current_task().attempt
"""
CONNECTION = {"retry_on": [75], "env_vars": {"HERO_RETRY_ON": "builtins.ConnectionError"}, "backoff": {"seconds": 0}}


class GroupTests(ScriptCase):
    source = SOURCE

    def test_retry_on_searches_groups(self):
        for options in (), SHARING:
            self.serve(*options)
            self.assertEqual(self.result(self.job("fail", "[KeyError(), ConnectionResetError()]", **CONNECTION)), 2)
        by_status = self.job("fail", "[JobFailed('busy', exit_status=3)]", retry_on=[3], backoff={"seconds": 0})
        self.assertEqual(self.result(by_status), 2)

    def test_the_error_names_the_exceptions_inside(self):
        self.serve()
        job = self.job("fail", "[KeyError('a'), ValueError('b'), KeyError('a')]", **CONNECTION)
        self.assertRaisesRegex(JobFailed, r"ExceptionGroup: outer .*: KeyError: 'a'; ValueError: b$", self.result, job)

    def test_a_request_for_a_retry_is_found(self):
        self.serve()
        for code, verb in ("[Retry(after=0)]", "asked for a retry"), ("[Retry(after=0), KeyError()]", "failed"):
            job = self.job("fail", code, backoff={"seconds": 3600})
            self.assertEqual(self.result(job), 2)
            self.assertEqual((self.directory / job.id).read_text(), f"task script.fail {verb}")
