"""Many `async` calls in one process (`--async-concurrency`).

`pool`, `calls` and `transport` run in the worker, and the other modules in its children.
"""
