"""What the package says of the API is what openrpc.json says."""

import inspect
import json
import re
import subprocess
import sys
import unittest

from cluster import ROOT

from hero_supervisor import AsyncClient, __version__, _reports, _workspace, errors, worker
from hero_supervisor._async import files

CONTRACT = json.loads((ROOT / "openrpc.json").read_text(encoding="utf-8"))
#: Over HTTP these are refused.
METHODS = {method["name"] for method in CONTRACT["methods"] if not method["name"].endswith("subscribe")}


class ContractTests(unittest.TestCase):
    def test_there_is_a_python_method_for_each_of_the_contract(self) -> None:
        source = "".join(map(inspect.getsource, [AsyncClient, files, worker, _reports, _workspace]))
        self.assertEqual(METHODS - set(re.findall(r'"([a-z_]+(?:\.[a-z_]+)?)"', source)), set())

    def test_each_error_has_a_class_of_its_name(self) -> None:
        contract = {error["code"]: name for name, error in CONTRACT["components"]["errors"].items()}
        self.assertEqual(contract, {code: error.__name__ for code, error in errors.CODES.items()})

    def test_the_version_is_that_of_the_program(self) -> None:
        program = (ROOT / "Sources/Terminal/Program.swift").read_text(encoding="utf-8")
        self.assertIn(f'static let version = "{__version__}"', program)

    def test_the_blocking_client_is_made_from_the_present_source(self) -> None:
        subprocess.run([sys.executable, ROOT / "clients/python/make_sync.py", "--check"], check=True)
