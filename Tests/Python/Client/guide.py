"""The Python examples of the guides."""

import re

from cluster import ROOT


def example(page, heading):
    section = (ROOT / f"docs/guides/{page}.md").read_text().split(f"## {heading}\n")[1]
    return re.search(r"```python\n(.*?)```", section, re.DOTALL)[1]
