"""Edits the records of an export and seals it again, to give a node records that it would not write itself."""

import base64
import hashlib
import json


def rewrite(path, change):
    """Passes each record to `change`, which returns the one to keep, or None."""
    output = b""
    for line in map(json.loads, path.read_text().splitlines()):
        del line["mark"]
        if "record" in line:
            line["record"] = change(line["record"])
            if line["record"] is None:
                continue
        for counts in line.get("checkpoint"), line.get("end"):
            if counts:
                counts["sha256"] = hashlib.sha256(output).hexdigest()
        output += json.dumps(line, separators=(",", ":")).encode()[:-1]
        output += f',"mark":"{hashlib.sha256(output).hexdigest()[:16]}"}}\n'.encode()
    path.write_bytes(output)


def damaged(record):
    """The next version of a record, with a body that no node can read."""
    return record | {"version": record["version"] + 1, "body": base64.b64encode(b"\xffdamaged").decode()}
