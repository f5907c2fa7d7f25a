"""The command line that the three commands share: their options, and running the selected parts."""
import argparse
import contextlib
import os
import subprocess
import sys
import time
import traceback
import typing

from . import processor_time, quick, report


class Build(typing.NamedTuple):
    name: str
    binary: str


class Command:
    """A command made of named parts. Add its own options to `parser` before calling `parse`."""

    def __init__(self, name, parts, default=None):
        self._name, self._parts = name, parts
        self.parser = argparse.ArgumentParser(prog=f"Benchmarks/{name}")
        add = self.parser.add_argument
        add(
            "parts",
            nargs="*",
            metavar="PART",
            default=[default] if default else list(parts),
            help=f"any of {', '.join(parts)}; {default or 'all'} by default",
        )
        add("--against", metavar="BINARY", help="compare with another build in alternating rounds")
        add("--strict", action="store_true", help="exit status 1 if a figure is worse than the earlier build's")
        add("--rounds", type=int, help="rounds per figure (default: 5, or 1 with --quick)")
        add("--record", action="store_true", help="save the tables in .build/benchmarks")
        add("--binary", required=True, help=argparse.SUPPRESS)

    def parse(self, **quick_defaults):
        """Returns the options, with `builds` and `is_binary_given` added; the earlier build comes last.

        By default, --quick runs every part, and compares the build with itself.
        """
        options = quick.parse(self.parser, parts=list(self._parts), **quick_defaults)
        if options.quick:
            if options.record or options.strict:
                self.parser.error("--quick cannot be combined with --record or --strict")
            options.against = options.against or options.binary
        options.parts = list(dict.fromkeys(part for name in options.parts for part in self._matching(name)))
        options.rounds = options.rounds or (1 if options.quick else 5)
        options.is_binary_given = bool(os.environ.get("BINARY_IS_GIVEN"))
        options.builds = [Build("node", options.binary)]
        if options.against:
            if not os.access(options.against, os.X_OK):
                self.parser.error(f"--against: {options.against} is not executable")
            options.builds.append(Build("earlier", os.path.realpath(options.against)))
        elif options.strict:
            self.parser.error("--strict needs --against")
        return options

    def _matching(self, name):
        """A prefix selects a group: `growth` means `growth-sqlite` and `growth-postgres`."""
        found = [part for part in self._parts if name in (part, part.partition("-")[0])]
        return found or self.parser.error(f"unknown part: {name}")

    def run(self, options, measure):
        """Calls `measure(name, stack)` for each selected part, and unwinds the stack after each.

        A part that fails is not recorded. The later parts still run, and the command fails at its end.
        """
        print(f"{os.cpu_count()} cores; figures are median (lowest to highest); us is CPU time per call")
        source, failed = source_of(options), []
        for name in options.parts:
            load, started, stolen = os.getloadavg()[0], time.monotonic(), processor_time.stolen()
            print(f"\n{name} (load average: {load:.1f})", flush=True)
            report.begin(saves_images=not options.quick)
            if not succeeds(measure, name):
                failed.append(name)
                continue
            seconds = time.monotonic() - started
            steal = f"steal {100 * (processor_time.stolen() - stolen) / seconds / os.cpu_count():.1f} %"
            print(f"  ({seconds:.0f} s, {steal})", flush=True)
            if options.record:
                machine = f"{os.cpu_count()} processors, load {load:.1f} before, {steal}"
                caption = f"{time.strftime('%-d %B %Y, %H:%M')}; {machine}. {source}"
                report.record(f"Benchmarks/{self._name} {name}", caption)
        if failed:
            raise SystemExit(f"Benchmarks/{self._name}: these parts failed: {', '.join(failed)}")


def succeeds(measure, name):
    """Runs one part, and prints why if it fails."""
    try:
        with contextlib.ExitStack() as stack:
            measure(name, stack)
        return True
    except SystemExit as error:
        if not isinstance(error.code, str):
            raise  # A signal exits with a number, and must end the whole command.
        print(error.code, file=sys.stderr)
    except Exception:
        traceback.print_exc()
    return False


def source_of(options):
    """The sentence of a caption that says what was measured. The commit of a given binary is not known."""
    found = subprocess.run(["git", "rev-parse", "--short", "HEAD"], capture_output=True, text=True)
    commit = found.stdout.strip() or "unknown"
    return f"Checkout at {commit}, node given by `BINARY`." if options.is_binary_given else f"Commit {commit}."
