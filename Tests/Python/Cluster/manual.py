"""Reads the recipes of the manual."""

import re

from live_nodes import ROOT


def blocks(page, heading):
    """Returns the code blocks between a heading of a page under docs/ and the next heading."""
    text = (ROOT / "docs" / page).read_text()
    [section] = re.findall(rf"^##+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)", text, re.S | re.M)
    return re.findall(r"^```.*?\n(.*?)^```", section, re.S | re.M)
