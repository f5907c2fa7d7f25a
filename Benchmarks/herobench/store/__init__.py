"""The benchmark of stores; see Benchmarks/store."""
