"""Collects the tables and images of the running part, and records them in docs/benchmarks.md."""
import math
import re
import shutil
from pathlib import Path

DOCUMENT = Path("docs/benchmarks.md")
IMAGES = Path(".build/benchmarks")

# Like standard output, there is one report for the process. Rows with the same columns form one table.
_tables = {}
_images = []


def begin():
    _tables.clear()
    _images.clear()


def add(cells):
    """Adds a row, given as a dictionary from column heading to value."""
    _tables.setdefault(tuple(cells), []).append(list(cells.values()))


def show(cells):
    """Adds a row and prints it, below its headings if it is the first."""
    for line in [cells.values()] if tuple(cells) in _tables else [cells, cells.values()]:
        first, *rest = (f"{value:>{max(len(heading), 9)}}" for heading, value in zip(cells, line))
        print(f"{first.strip():<32}", *rest, sep="  ", flush=True)
    add(cells)


def image(name, svg):
    IMAGES.mkdir(parents=True, exist_ok=True)
    path = IMAGES / f"{name}.svg"
    path.write_text(svg)
    _images.append(path)
    print(f"  {path}", flush=True)


def plot(name, points, x_title, y_title):
    """Adds a plot of positive (x, y) points with logarithmic axes."""
    import pygal  # Only the commands that plot install it.

    def decades(exponents):
        whole = range(math.floor(min(exponents)), math.ceil(max(exponents)) + 1)
        return [{"value": n, "label": f"{10**n:,}" if n < 6 else f"{10 ** (n - 6)} M"} for n in whole]

    points = [(math.log10(x), math.log10(y)) for x, y in points]
    chart = pygal.XY(width=560, height=280, explicit_size=True, show_legend=False, js=[], truncate_label=-1)
    chart.uuid, chart.x_title, chart.y_title = name, x_title, y_title
    chart.x_labels, chart.y_labels = map(decades, zip(*points))
    chart.add("", points)
    image(name, re.sub(r"<script.*?</script>", "", chart.render(is_unicode=True), flags=re.DOTALL))


def record(command, caption):
    """Replaces the block of the document that is marked with `command`, or appends one.

    A part that measured nothing keeps its old block.
    """
    if not _tables:
        return
    start, end = f"<!-- recorded: {command} -->\n", "<!-- end -->\n"
    lines = [f"### `{command}`", caption, ""]
    for headings, rows in _tables.items():
        lines += [f"| {' | '.join(map(str, row))} |" for row in (headings, ["---"] * len(headings), *rows)] + [""]
    for path in _images:
        shutil.copy(path, DOCUMENT.parent / "images")
        lines += [f"![{path.stem}](images/{path.name})", ""]
    before, _, rest = DOCUMENT.read_text().partition(start)
    after = rest.split(end, 1)[1] if rest else ""
    DOCUMENT.write_text(before.rstrip() + "\n\n" + start + "\n".join(lines) + "\n" + end + after)
