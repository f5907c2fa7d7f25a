"""What is printed: figures with their spread over rounds, and how a build compares with an earlier one."""
import collections
import statistics

from . import report

# "No figure is worse" means: the median of the rounds is at most this much above the earlier build's processor time.
TOLERANCE = 1.05
# A cost for each item that grows by more than this factor for ten times as many is marked as worse than n log n.
GROWTH = 1.5
# The fields of `Load` that are shown, with heading and unit.
COLUMNS = (
    ("cpu", "CPU", "us"),
    ("apart", "server CPU", "us"),
    ("rate", "rate", "/s"),
    ("p50", "p50", "ms"),
    ("p99", "p99", "ms"),
    ("p999", "p99.9", "ms"),
    ("generator", "load generator", "%"),
)


class Figures:
    """Collects, by figure and by who was measured, one `Load` a round; at the end compares the builds."""

    def __init__(self, options):
        self._builds = [build.name for build in options.builds]
        self._is_strict, self._is_quick = options.strict, options.quick
        self._rounds = collections.defaultdict(lambda: collections.defaultdict(list))
        self._times = {}

    def add(self, figure, who, load):
        """A round of one figure: also its processor time is to be compared."""
        self._rounds[figure][who].append(load)
        if load.cpu is not None:
            self.add_time(figure, who, load.cpu)

    def add_time(self, figure, who, value):
        """A round of which only the processor time is known, in any unit."""
        self._times.setdefault(figure, {}).setdefault(who, []).append(value)

    def exclude_from_verdict(self, figure):
        """For a figure whose target is no ratio."""
        self._times.pop(figure, None)

    def of(self, figure, who, value):
        """One value of all rounds: the name of a field of `Load`."""
        return [getattr(load, value) for load in self._rounds[figure][who]]

    def show(self, figure):
        """A line for each who was measured."""
        for who, loads in self._rounds[figure].items():
            name, cells = f"{figure}: {who}", {}
            for field, heading, unit in COLUMNS:
                values = [getattr(load, field) for load in loads]
                if None not in values:
                    cells[heading] = spread(values, unit)
            line = " ".join(f"{heading} {value}".ljust(32) for heading, value in cells.items())
            print(f"{name:<62} {line}".rstrip(), flush=True)
            report.add({"": name, **cells})

    def compare(self):
        """Prints how the processor time of this build compares with the earlier one's, the verdict last. Exit status."""
        if len(self._builds) < 2:
            return 0
        new, earlier = self._builds
        print("\nCPU time, this build / the earlier one: median of the rounds' ratios (lowest to highest)")
        worse = []
        for figure, times in self._times.items():
            if new not in times or earlier not in times:
                continue
            ratios = [a / b for a, b in zip(times[new], times[earlier], strict=True)]
            middle = statistics.median(ratios)
            print(f"  {figure:<60} {middle:.3f} ({min(ratios):.3f} to {max(ratios):.3f})")
            if middle > TOLERANCE:
                worse.append(f"{figure} ({middle:.3f})")
        print(
            f"more than {TOLERANCE - 1:.0%} worse: {', '.join(worse) or 'none'}"
            + " (--quick is too short to tell)" * self._is_quick,
            flush=True,
        )
        return 1 if worse and self._is_strict else 0


def spread(values, unit):
    return f"{number(statistics.median(values))} {unit} ({number(min(values))} to {number(max(values))})"


def number(value):
    """Three digits, without an exponent."""
    return f"{value:.0f}" if value >= 100 else f"{value:.3g}"


def percentile(ordered, percent):
    return ordered[min(int(len(ordered) * percent / 100), len(ordered) - 1)]


def latency_cells(name, seconds, percent):
    """Table cells with the median, a percentile and the maximum, in milliseconds."""
    ordered, columns = sorted(seconds), {"p50": 50, f"p{percent}": percent, "max": 100}
    return {f"{name} {label}, ms": number(percentile(ordered, rank) * 1000) for label, rank in columns.items()}


def row(name, values, aim, unit=""):
    report.add({"": name, "median (lowest to highest)": spread(values, unit.strip()), "target": aim})
    print(
        f"{name:<58} {number(statistics.median(values)):>10}{unit}   "
        f"({number(min(values))} to {number(max(values))})   target {aim}",
        flush=True,
    )
