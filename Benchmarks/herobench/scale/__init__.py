"""What limits a cluster: the number of its nodes, and the owner of a queue."""
