"""The asyncio client. `make_sync.py` generates `_sync` from it, except for `streams.py`."""
