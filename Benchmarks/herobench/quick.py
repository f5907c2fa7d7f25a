"""The option --quick, which checks that a benchmark works. Its figures mean nothing, so no target applies to them."""

import argparse

from . import processes


def parse(parser: argparse.ArgumentParser, **defaults: object) -> argparse.Namespace:
    """Adds --quick and parses the command line. With that flag, `defaults` replace the parser's own."""
    parser.add_argument("--quick", action="store_true", help="only check that the benchmark works, with tiny sizes")
    if parser.parse_args().quick:
        parser.set_defaults(**defaults)
    processes.end_tidily()
    return parser.parse_args()


def missed_target(options: argparse.Namespace, message: str) -> None:
    """Fails the benchmark, except with --quick."""
    if not options.quick:
        raise SystemExit(message)
