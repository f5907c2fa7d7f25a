"""Checks relative links and their anchors. External links are not fetched."""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

from pages import prose


def anchors(page: str) -> set[str]:
    """Returns the explicit anchors of a page and those that GitHub derives from its headings."""
    found = set(re.findall(r'<a (?:id|name)="([^"]+)"', page))
    seen: Counter[str] = Counter()
    for part in prose(page):
        if heading := re.fullmatch(r"#+ (.*)", part.text):
            title = re.sub(r"\]\([^)]*\)", "", heading[1]).strip().lower()
            slug = re.sub(r"[^\w\- ]", "", title).replace(" ", "-")
            found.add(f"{slug}-{seen[slug]}" if seen[slug] else slug)
            seen[slug] += 1
    return found


def broken_links(path: Path) -> Iterator[str]:
    for part in prose(path.read_text("utf-8")):
        for link in re.findall(r"\]\(([^)\s]+)[^)]*\)", re.sub(r"`[^`]*`", "", part.text)):
            if re.match(r"[a-z]+:", link):
                continue
            name, _, anchor = unquote(link).partition("#")
            target = path.parent / name if name else path
            if not target.exists():
                yield f"{part.line}: {link}: no such file"
            elif anchor and target.suffix == ".md" and anchor not in anchors(target.read_text("utf-8")):
                yield f"{part.line}: {link}: no such heading"
