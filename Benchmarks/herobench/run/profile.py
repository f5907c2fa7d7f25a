"""Where a node's processor time goes: a flame graph and the share of each layer, from perf(1). Jobs are not sampled."""
import collections
import itertools
import re
import subprocess
from pathlib import Path

from .. import processes, report
from ..load import Target, job, job_run, load_in_turn
from ..node import Node, call

# Brendan Gregg's script, which Debian ships in libdevel-nytprof-perl.
FLAME_GRAPH = "/usr/share/perl5/Devel/NYTProf/flamegraph.pl"
# Patterns for "symbol (file)". The first match wins.
LIBRARIES = {
    "kernel": r"\(\[kernel",
    "allocation": r"^(_int_|__libc_|__GI___libc_)?(malloc|c?free|calloc|realloc)|^swift_(slow|de)?(De)?[aA]lloc",
    "retain and release": r"swift_\w*([rR]etain|[rR]elease)|RefCounts",
    "Swift concurrency": r"^swift_(task|job|continuation|defaultActor)",
    "SQLite": r"sqlite3",
    "OpenSSL": r"libssl|libcrypto",
    "libuv": r"libuv|^uv_",
    "llhttp": r"llhttp",
    "simdjson": r"simdjson",
    "libc": r"libc\.so|vdso",
}
REST = "Swift runtime, library, other"


def measure(workload, options, _):
    subprocess.run(["scripts/deps", "linux-perf", "libdevel-nytprof-perl"], check=True)
    with Node.standalone(options.binary) as node:
        stacks = sample(node, workload, 1 if options.quick else 8)
    modules = [path.name for path in Path("Sources").iterdir()]
    own, caused = collections.Counter(), collections.Counter()
    layers = {frame: layer(frame, modules) for frame in set().union(*stacks)}
    for stack, count in stacks.items():
        own[layers[stack[0]]] += count
        caused[next((layers[frame] for frame in stack if layers[frame] in modules), layers[stack[0]])] += count
    for name in sorted(own | caused, key=lambda name: -own[name]):
        shares = [f"{counts[name] / stacks.total():.1%}" for counts in (own, caused)]
        report.show({"layer": name, "own code": shares[0], "charged to the calling module": shares[1]})
    report.image(f"profile-{workload}", flame_graph(stacks, f"{workload}: {stacks.total()} samples"))


def sample(node, workload, seconds):
    """Counts stacks under load. A stack is a tuple of "symbol (file)", innermost first."""
    node.rpc("job.run", {"job": job("known", "echo", "hello")})
    body, calls = {
        "list": (call("list_runners", []), 20_000),
        "status": (call("job.status", ["known"]), 20_000),
        "echo": (job_run(node.secret, "echo"), 5_000),
        "process": (job_run(node.secret, "true"), 500),
    }[workload]
    target = Target(node.port, body, [], jobs_at=node if body["method"] == "job.run" else None)
    batches = (load_in_turn({"node": target}, '"result":', calls, 64, n, slices=1) for n in itertools.count())
    next(batches)  # Starts the node's threads, to which perf attaches only once.
    data = node.directory / "perf.data"
    record = "perf record --quiet -e cpu-clock -g -F 997 --no-inherit --no-buildid --no-buildid-cache".split()
    perf = processes.start([*record, "-p", str(node.pid), "-o", data, "sleep", str(seconds)])
    while perf.poll() is None:
        next(batches)
    if perf.returncode:
        raise SystemExit("perf record failed; it needs root or a lower kernel.perf_event_paranoid")
    text = output(["perf", "script", "-i", data, "-F", "ip,sym,dso", "--no-inline"])
    stacks = (tuple(re.findall(r"^\s*[0-9a-f]+ (.+)$", block, re.MULTILINE)) for block in text.split("\n\n"))
    return collections.Counter(filter(None, stacks))


def layer(frame, modules):
    """A mangled Swift symbol begins with the length and the name of its module."""
    for module in modules:
        if frame.startswith(f"$s{len(module)}{module}"):
            return module
    return next((name for name, pattern in LIBRARIES.items() if re.search(pattern, frame)), REST)


def flame_graph(stacks, title):
    frames = list(set().union(*stacks))
    demangled = output(["swift", "demangle", "--simplified"], "\n".join(map(symbol, frames)) + "\n")
    names = dict(zip(frames, demangled.replace(";", ",").splitlines(), strict=True))
    folded = (f"{';'.join(names[frame] for frame in reversed(stack))} {count}\n" for stack, count in stacks.items())
    return output(["perl", FLAME_GRAPH, "--title", title, "--minwidth", "2", "--hash"], "".join(folded))


def symbol(frame):
    name, _, file = frame.removesuffix(")").rpartition(" (")
    return Path(file).name if name == "[unknown]" else name


def output(command, text=""):
    return subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout
