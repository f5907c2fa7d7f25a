"""The checker notices what is wrong with a page."""

import tempfile
import unittest
from pathlib import Path

from examples import matches, parse
from links import broken_links
from pages import PageError
from shell import failed_examples


def run(block):
    return failed_examples(f"<!-- check: no node -->\n```console\n{block}\n```", Path("/bin/true"))


class CheckTests(unittest.TestCase):
    def test_commands_share_a_shell(self):
        self.assertEqual(run("$ a=1\n$ echo \\\n  $a\n1"), [])

    def test_failures_name_their_line(self):
        self.assertIn("3: the output differs", run("$ echo a\nb")[0])
        self.assertIn("3: the output differs", run("$ echo a >&2")[0])
        self.assertIn("4: exit status 1", run("$ true\n$ false")[0])
        self.assertIn("3: did not finish", run("$ echo (")[0])

    def test_ports_are_replaced(self):
        self.assertEqual(run("$ a=127.0.0.1:8082; test ${a#*:} != 8082 && echo $a\n127.0.0.1:8082"), [])

    def test_wildcards(self):
        self.assertTrue(matches("a  b\nc\nd\n", ["a …", "…"]))
        self.assertFalse(matches("a b\nc\n", ["a …"]))
        self.assertFalse(matches("ab\n", ["a."]))

    def test_malformed_pages(self):
        for page in ["```console\n$ true", "```console\ntrue\n```", "<!-- check: untill true -->"]:
            with self.subTest(page), self.assertRaises(PageError):
                parse(page)

    def test_links(self):
        with tempfile.TemporaryDirectory() as directory:
            page = Path(directory, "a.md")
            page.write_text("# The `job.run` call\n[a](a.md#the-jobrun-call) [b](b.md) [c](#c)\n```sh\n# c\n```\n")
            self.assertEqual(list(broken_links(page)), ["2: b.md: no such file", "2: #c: no such heading"])
