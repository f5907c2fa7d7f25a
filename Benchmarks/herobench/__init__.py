"""The benchmarks: a subpackage for each command, and here the node, client, load and figures they share."""
