"""Collects the tables and images of the running part, and records them under .build/benchmarks."""
import math
import re
from pathlib import Path

RESULTS = Path(".build/benchmarks")

# Like standard output, there is one report for the process. Rows with the same columns form one table.
_tables = {}
_images = []
_saves_images = True


def begin(saves_images):
    global _saves_images
    _saves_images = saves_images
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
    if not _saves_images:
        return
    RESULTS.mkdir(parents=True, exist_ok=True)
    path = RESULTS / f"{name}.svg"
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
    """Writes the tables of a part to its own Markdown file. A part that measured nothing keeps its old file."""
    if not _tables:
        return
    lines = [f"# `{command}`", caption, ""]
    for headings, rows in _tables.items():
        lines += [f"| {' | '.join(map(str, row))} |" for row in (headings, ["---"] * len(headings), *rows)] + [""]
    for path in _images:
        lines += [f"![{path.stem}]({path.name})", ""]
    RESULTS.mkdir(parents=True, exist_ok=True)
    path = RESULTS / f"{Path(command).name.replace(' ', '-')}.md"
    path.write_text("\n".join(lines))
    print(f"  {path}", flush=True)
