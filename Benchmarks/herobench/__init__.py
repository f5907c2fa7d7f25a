"""The benchmarks: a subpackage for each of the three commands, and here the node, client, load and figures they share."""
