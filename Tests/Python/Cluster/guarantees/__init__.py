"""Plays sequences of events against a working cluster, and checks docs/guarantees.md. See docs/internals/testing.md."""
