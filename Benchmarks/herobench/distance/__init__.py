"""Benchmarks/database-distance: what the latency between a node and PostgreSQL costs."""
