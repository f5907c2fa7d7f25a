"""The ways in which programs commonly print a value. `EscapedForms.swift` in the node has the same ones."""

from __future__ import annotations

import html
import json
import re
from collections.abc import Iterator

#: A longer value is a file rather than a password.
_LONGEST_PASSWORD = 4096
#: The punctuation that URL encoders leave alone: RFC 3986, Python's `quote`, `encodeURIComponent`, HTML forms, PHP,
#: SQLAlchemy, passwords in Go and in WHATWG URLs, and `encodeURI`.
_KEPT_IN_URLS = "~", "~/", "~!'()*", "*", "", "~ +", "~$&+,;=", "~!$%&'()*+,", "~!#$&'()*+,/:;=?@"
_MARKUP_QUOTES = ('"', "'"), ("&#34;", "&#39;"), *(("&quot;", single) for single in ("'", "&#x27;", "&#39;", "&apos;"))


def all_forms(text: str) -> set[str]:
    """Returns the forms of a whole value, without the quotes around them."""
    if len(text.encode()) > _LONGEST_PASSWORD:
        return literals(text)
    return {*literals(text), *_shell(text), *_urls(text), *_markup(text)}


def literals(text: str) -> set[str]:
    """Returns the text itself, and how exceptions and JSON show it."""
    quoted = repr(text), repr(text.encode())[1:], json.dumps(text), json.dumps(text, ensure_ascii=False)
    return {text, *(form[1:-1] for form in quoted)}


def _shell(text: str) -> Iterator[str]:
    """Traces, `export -p` and `printf %q`; also a quoted string in SQL or YAML."""
    for quote in "'\\''", "'\"'\"'", "''":
        yield text.replace("'", quote)
    for special in '\\"$`', "\\\"$` !&'()*,;<>?[]^{|}":
        yield _coded(text, f"[{re.escape(special)}]", "\\{:c}")
    ansi = _coded(text, r"[\\']", "\\{:c}").replace("\n", r"\n").replace("\r", r"\r").replace("\t", r"\t")
    yield ansi
    yield _coded(ansi, "[^ -~]", "\\{:03o}")


def _urls(text: str) -> Iterator[str]:
    yield _coded(text, "[:@/]", "%{:02X}")
    for kept, code in ("~", "%{:02x}"), *((kept, "%{:02X}") for kept in _KEPT_IN_URLS):
        plain = f"-._0-9A-Za-z{re.escape(kept)}"
        yield _coded(text, f"[^{plain}]", code)
        yield _coded(text, f"[^{plain} ]", code).replace(" ", "+")


def _markup(text: str) -> Iterator[str]:
    """HTML and XML, and JSON as Go and PHP write it to be safe within them."""
    for double, single in _MARKUP_QUOTES:
        yield html.escape(text, quote=False).replace('"', double).replace("'", single)
    yield _coded(json.dumps(text, ensure_ascii=False)[1:-1], "[<>&]", "\\u{:04x}")
    yield json.dumps(text)[1:-1].replace("/", "\\/")


def _coded(text: str, characters: str, code: str) -> str:
    """Formats each byte of the matching characters with `code`."""
    return re.sub(characters, lambda match: "".join(map(code.format, match[0].encode())), text)
