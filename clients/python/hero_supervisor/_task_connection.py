"""Tells a worker, which does not import the app, how to connect as the app would."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any

_FILE_OPTIONS = ("ca_file", "tls_certificate", "tls_key")
_FILE_VARIABLES = "HERO_DATA_DIR HERO_CA_FILE HERO_TLS_CERTIFICATE HERO_TLS_KEY SSL_CERT_FILE SSL_CERT_DIR".split()


def _is_relevant(variable: str) -> bool:
    return variable.startswith(("HERO_", "SSL_")) or variable in ("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME")


def describe(client_options: Mapping[str, Any], start_directory: str) -> dict[str, Any]:
    """Returns JSON. While it was imported, the app may have changed its variables and its directory."""

    def file(path: Any) -> str:
        own, original = os.path.join(os.getcwd(), path), os.path.join(start_directory, path)
        return original if os.path.exists(original) and not os.path.exists(own) else own

    def endpoint(text: str) -> str:
        path = text.removeprefix("unix:")
        return f"unix:{file(path)}" if path and path != text else text

    options = dict(client_options)
    options.update({name: file(options[name]) for name in _FILE_OPTIONS if options.get(name)})
    if (named := options.get("endpoint")) is not None:
        options["endpoint"] = list(map(endpoint, [named] if isinstance(named, str) else named))
    variables = {name: value for name, value in os.environ.items() if _is_relevant(name)}
    if os.getcwd() != start_directory:
        variables.update({name: file(variables[name]) for name in _FILE_VARIABLES if variables.get(name)})
        if texts := variables.get("HERO_ENDPOINTS"):
            variables["HERO_ENDPOINTS"] = ",".join(endpoint(text.strip()) for text in texts.split(","))
    return {"options": options, "variables": variables}


def adopt(description: Mapping[str, Any]) -> dict[str, Any]:
    """Sets this process's variables, and returns the options for its client."""
    for name in filter(_is_relevant, os.environ.keys() - description["variables"].keys()):
        del os.environ[name]
    os.environ.update(description["variables"])
    return dict(description["options"])
