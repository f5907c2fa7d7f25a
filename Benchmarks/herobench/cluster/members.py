"""Gossip traffic and delays from 3 to 10,000 members, computed by the simulator in virtual time."""
import subprocess
from pathlib import Path

from .. import report

SIZES = (3, 10, 32, 100, 320, 1000, 3200, 10_000)


def measure(options, *_):
    sizes = SIZES[:4] if options.quick else SIZES
    simulator = Path(options.binary).with_name("gossip-simulator")
    if not options.is_binary_given:
        subprocess.run(["make", "--silent", "simulator"], stdout=subprocess.DEVNULL, check=True)
    elif not simulator.exists():
        return print(f"members: not measured, {simulator} is missing (`make simulator` builds it)")
    output = subprocess.check_output([simulator, "scale", "1", *map(str, sizes)], text=True)
    headings, *lines = (line.split("\t") for line in output.splitlines())
    rows = [dict(zip(headings, line)) for line in lines]
    for row in rows:
        report.show(row)
    points = [(int(row["members"]), float(row["failed all s"])) for row in rows]
    report.plot("scaling-members", points, "members", "seconds to detect a failure")
