"""Reads the profiles that `hero-supervisor profile` saves, and selects one by the command line's rules."""

from __future__ import annotations

import json
import logging
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from .endpoints import Endpoint, local_socket, named_endpoints

log = logging.getLogger("hero_supervisor")

#: HERO_ENDPOINTS and the credentials that are meant for those endpoints.
_DISPLACED = ("HERO_ENDPOINTS", "HERO_SECRET", "HERO_CA_FILE", "HERO_TLS_CERTIFICATE", "HERO_TLS_KEY")


@dataclass(frozen=True)
class Profile:
    endpoints: list[str]
    key: str | None = field(repr=False)
    #: The trusted CAs, as PEM.
    ca: str | None
    tls_certificate: str | None
    tls_key: str | None


def apply(name: str | None, endpoint: str | Sequence[str] | None) -> tuple[dict[str, str], Profile | None]:
    """Returns the environment, with the profile's credentials for unset variables, and the profile if one applies."""
    environment = {variable: value for variable, value in os.environ.items() if value}
    if name is not None and endpoint is None and named_endpoints(None, environment):
        for variable in _DISPLACED:
            environment.pop(variable, None)
    named = named_endpoints(endpoint, environment)
    profile = _select(name, named, environment) or (None if named else _own_node(environment))
    if profile and profile.key:
        environment.setdefault("HERO_SECRET", profile.key)
    if profile and profile.tls_certificate and profile.tls_key:
        environment.setdefault("HERO_TLS_CERTIFICATE", profile.tls_certificate)
        environment.setdefault("HERO_TLS_KEY", profile.tls_key)
    return environment, profile


def _own_node(environment: Mapping[str, str]) -> Profile | None:
    """The node of the job or service that runs this program, unless its data directory is within reach."""
    if "HERO_NODE_ENDPOINT" not in environment or local_socket(environment):
        return None
    return Profile([environment["HERO_NODE_ENDPOINT"]], None, environment.get("HERO_NODE_CA"), None, None)


def _select(name: str | None, named: list[str], environment: Mapping[str, str]) -> Profile | None:
    if name is None and not named and "HERO_DATA_DIR" in environment:
        return None
    path = _path(environment)
    current, profiles = _read(path) if path and os.path.exists(path) else (None, {})
    selected = name if name is not None else environment.get("HERO_PROFILE", current)
    if selected is None:
        return None
    if selected not in profiles:
        raise ValueError(f"no profile {selected!r}; `hero-supervisor profile list` shows the existing profiles")
    profile = profiles[selected]
    own = [Endpoint.parse(text) for text in profile.endpoints]
    for text in named:
        if Endpoint.parse(text) not in own:
            if name is not None:
                log.warning("profile %s is not used, because it does not list %s", name, text)
            return None
    return replace(profile, endpoints=named or profile.endpoints)


def _path(environment: Mapping[str, str]) -> str | None:
    for variable, folder in (("XDG_CONFIG_HOME", ""), ("HOME", ".config")):
        if environment.get(variable, "").startswith("/"):
            return os.path.join(environment[variable], folder, "hero-supervisor/profiles.json")
    return None


def _read(path: str) -> tuple[str | None, dict[str, Profile]]:
    try:
        with open(path, "rb") as file:
            mode = os.fstat(file.fileno()).st_mode
            saved = json.load(file)
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}") from error
    except ValueError:
        # The parser's exception holds the whole text, keys included.
        raise ValueError(f"{path} is not valid JSON") from None
    if mode & 0o022:
        raise ValueError(f"{path} is writable by other users; run `chmod 600 {path}`")
    if mode & 0o044:
        log.warning("%s is readable by other users; run `chmod 600 %s`", path, path)

    def text(entry: Mapping[str, object], name: str) -> str | None:
        value = entry.get(name)
        if value is None or isinstance(value, str):
            return value
        raise ValueError(f'{path} has no valid "{name}"')

    if not isinstance(saved, dict) or not isinstance(saved.get("profiles"), dict):
        raise ValueError(f'{path} has no valid "profiles"')
    profiles = {}
    for name, entry in saved["profiles"].items():
        endpoints = entry.get("endpoints") if isinstance(entry, dict) else None
        if not isinstance(endpoints, list) or not endpoints or not all(isinstance(item, str) for item in endpoints):
            raise ValueError(f'{path} has no valid "endpoints"')
        profiles[name] = Profile(
            endpoints, text(entry, "key"), text(entry, "ca"), text(entry, "tls_certificate"), text(entry, "tls_key")
        )
    return text(saved, "current"), profiles
