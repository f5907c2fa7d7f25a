"""Checks the manual: links, anchors, page lengths and examples.

Runs the `console` blocks of each page in one bash, in an empty directory, against a new node `n1` with a runner
`default`. `cluster init` sets it up for the pages under docs/; the tutorial and the others get the node of `make run`.
The program is $HERO_BINARY (default: .build/debug/hero-supervisor). Blocks in other languages are not run, nor are
those of the reference and the contributors' pages. A page under examples/ starts with a copy of its directory.

  $ COMMAND                      must exit with 0 and print the lines that follow; a backslash continues it
  $ COMMAND &                    runs until the end of the page; its output is not compared
  …                              matches any text in a line, or on its own any number of lines
  127.0.0.1:PORT                 is mapped to a free port; the node's API is 127.0.0.1:8082
  ```json title="FILE"           writes the block to FILE
  <!-- check: until COMMAND -->  repeats COMMAND until it succeeds
  <!-- check: config FILE -->    configures the node with the page's block FILE
  <!-- check: no node -->        the page starts its own nodes
  <!-- check: peer -->           a second node, `n2`, joins the cluster
"""

import pytest
from links import broken_links
from live_nodes import BINARY, ROOT
from pages import PageError
from shell import failed_examples

PATTERNS = ("*.md", "docs/**/*.md", "clients/*/*.md", "examples/**/README.md")
PAGES = sorted(str(path.relative_to(ROOT)) for pattern in PATTERNS for path in ROOT.glob(pattern))
NOT_RUN = ("docs/reference/", "docs/internals/", "docs/performance.md", "CONTRIBUTING.md", "clients/")
# These are for look-up, and grow with each release.
ANY_LENGTH = ("docs/reference/", "CHANGELOG.md")
# An example on these pages races a timeout against a short sleep.
TIMING = ("docs/guides/retries.md",)


def problems(name):
    path = ROOT / name
    page = path.read_text("utf-8")
    words, limit = len(page.split()), 999 if name == "README.md" else 3000
    if words > limit and not name.startswith(ANY_LENGTH):
        yield f"1: at most {limit} words, got {words}"
    try:
        yield from broken_links(path)
        if not name.startswith(NOT_RUN):
            files = path.parent if name.startswith("examples/") else None
            clustered = name.startswith("docs/") and name != "docs/getting-started.md"
            yield from failed_examples(page, BINARY, files, clustered=clustered)
    except PageError as error:
        yield str(error)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.timing) if name in TIMING else name for name in PAGES]
)
def test_page(name):
    if found := [f"{name}:{problem}" for problem in problems(name)]:
        pytest.fail("\n".join(found), pytrace=False)


def test_the_timing_pages_exist():
    assert set(TIMING) <= set(PAGES)
