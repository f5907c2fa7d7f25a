"""Responds with the version that was installed when the worker started."""

import subprocess
from pathlib import Path

VERSION = Path("version").read_text().strip()
if VERSION == "broken":
    raise ImportError("this version cannot start")


def application(environ, start_response):
    environ["wsgi.input"].read()
    # A stop signal to all processes would make this fail.
    subprocess.run(["sleep", "0.1"], check=True)
    start_response("200 OK", [("Content-Length", str(len(VERSION)))])
    return [VERSION.encode()]
