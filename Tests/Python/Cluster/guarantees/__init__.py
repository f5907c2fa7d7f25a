"""The rows (features) and columns (events) of docs/guarantees.md."""
