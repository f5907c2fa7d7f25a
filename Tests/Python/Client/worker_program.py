"""The Python worker that the conformance suite and test_functions start: worker_program.py RUNNER ENDPOINT.

The executor `python` runs its payload like the built-in one, with the job's streams in place of the process's. The
executor `define` registers the `function` that its payload defines as the executor `call`.
"""

import logging
import sys
import types

from hero_supervisor import Worker

logging.basicConfig(level=logging.INFO)
worker = Worker(sys.argv[1], endpoint=sys.argv[2])


@worker.executor("python")
def python(job):
    scope = {"job": job}
    exec(job.payload, scope)
    return scope.get("returned")


@worker.executor("call")
@worker.executor("define")
def define(job):
    # multiprocessing looks functions up by their module.
    module = sys.modules["defined"] = types.ModuleType("defined")
    exec(job.payload, vars(module))
    worker.executor("call")(module.function)


worker.run()
