"""Many `async` calls in one process (`--async-concurrency`).

`pool` and `calls` run in the worker, and the other modules in its children.
"""
