"""The parts of Benchmarks/deployments."""
