"""Finds endpoints and the API key by the same rules as the command line."""

from __future__ import annotations

import os
import re
import ssl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Optional, Union

from . import _keys

DEFAULT_PORT = 8082
#: A node's default address. It is untrusted, because any local user could listen there.
DEFAULT_ENDPOINT = f"127.0.0.1:{DEFAULT_PORT}"

_PATTERN = re.compile(
    r"(?:(?P<scheme>[A-Za-z][A-Za-z0-9+.-]*)://)?"
    r"(?:\[(?P<bracketed>[^\]/@\s]+)\]|(?P<host>[^:/@\[\]\s]+))"
    r"(?::(?P<port>[0-9]+))?"
    r"(?P<path>/[!-~]*)?"
)


@dataclass(frozen=True)
class Endpoint:
    """Where a node's API is: `HOST:PORT`, `http://HOST:PORT/PATH`, `https://…`, or `unix:PATH` of its socket."""

    host: str
    port: int = DEFAULT_PORT
    path: str = "/"
    is_secure: bool = False
    #: The path of a unix socket; `None` for TCP.
    socket: Optional[str] = None

    @classmethod
    def parse(cls, text: str) -> "Endpoint":
        """Parses an endpoint; raises `ValueError` if it is malformed."""
        if text.startswith("unix:"):
            path = text[len("unix:") :]
            if not path or "\0" in path:
                raise ValueError(f"invalid endpoint {text!r}: the socket path is missing")
            return cls("localhost", 0, socket=path)
        match = _PATTERN.fullmatch(text)
        scheme = (match and match["scheme"] or "http").lower()
        port = int(match["port"]) if match and match["port"] else DEFAULT_PORT
        if not match or scheme not in ("http", "https") or not 0 < port < 65536:
            raise ValueError(
                f"invalid endpoint {text!r}: use HOST:PORT, http://HOST:PORT/, https://HOST:PORT/ or unix:PATH"
            )
        return cls(match["bracketed"] or match["host"], port, match["path"] or "/", scheme == "https")

    @property
    def name(self) -> str:
        """The host without an IPv6 zone, which is meaningful only locally (RFC 6874)."""
        return self.host.partition("%")[0] if ":" in self.host else self.host

    @property
    def authority(self) -> str:
        """The value of the Host field."""
        if self.socket is not None:
            return self.host
        return f"[{self.name}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def __str__(self) -> str:
        if self.socket is not None:
            return f"unix:{self.socket}"
        return f"{'https://' if self.is_secure else ''}{self.authority}"


def named_endpoints(named: Union[str, Sequence[str], None], environment: Mapping[str, str]) -> list[str]:
    """The endpoints in the argument, or else those in HERO_ENDPOINTS."""
    if named is None:
        return [text.strip() for text in environment.get("HERO_ENDPOINTS", "").split(",") if text.strip()]
    texts = [named] if isinstance(named, str) else list(named)
    if not texts:
        raise ValueError("the endpoint list is empty")
    return texts


def find(
    named: Union[str, Sequence[str], None], key: Optional[str], environment: Mapping[str, str] = os.environ
) -> tuple[list[Endpoint], Optional[str]]:
    """The nodes to call, and the key to send them.

    Endpoints default to HERO_ENDPOINTS, then to the socket in the local data directory. The key defaults to
    HERO_SECRET, then to the admin key in that directory. The admin key is sent only to sockets in directories of its
    owner, and no key is sent to the default TCP address unless that was given explicitly.
    """
    texts = named_endpoints(named, environment)
    directory = _data_directory(environment)
    key_file = os.path.join(directory, "admin.secret")
    if key:
        key = _keys.from_value(key, "the key argument")
    elif key is None and environment.get("HERO_SECRET"):
        key = _keys.from_value(environment["HERO_SECRET"], "HERO_SECRET")
    if not texts:
        if socket := local_socket(environment):
            texts = [socket]
        elif key:
            raise ValueError(
                f"the key is not sent to {DEFAULT_ENDPOINT}, where any local user could listen, "
                f"and no node was found in {directory}. Pass an endpoint, or set HERO_ENDPOINTS or HERO_DATA_DIR."
            )
        else:
            texts = [DEFAULT_ENDPOINT]
    endpoints = [Endpoint.parse(text) for text in texts]
    if key is None and all(_has_same_owner(endpoint.socket, key_file) for endpoint in endpoints):
        key = _keys.from_file(key_file)
    # A header cannot carry control characters.
    return endpoints, "".join(character for character in key or "" if character >= " " and character != "\x7f") or None


def local_socket(environment: Mapping[str, str]) -> Optional[str]:
    """The local node's socket as an endpoint, or `None` if the data directory shows no sign of a node."""
    socket, key_file = (os.path.join(_data_directory(environment), name) for name in ("api.sock", "admin.secret"))
    return f"unix:{socket}" if os.path.exists(socket) or os.path.exists(key_file) else None


def _data_directory(environment: Mapping[str, str]) -> str:
    """The local node's directory. On a volume that it cannot make private, a node uses a subdirectory."""
    named = _named_directory(environment)
    inner = os.path.join(named, "hero-data")
    return inner if os.path.isdir(inner) and not os.path.exists(os.path.join(named, "records")) else named


def _named_directory(environment: Mapping[str, str]) -> str:
    if environment.get("HERO_DATA_DIR"):
        return os.path.abspath(environment["HERO_DATA_DIR"])
    if os.geteuid() == 0:
        return "/var/lib/hero-supervisor"
    if environment.get("XDG_STATE_HOME", "").startswith("/"):
        return os.path.join(environment["XDG_STATE_HOME"], "hero-supervisor")
    if environment.get("HOME", "").startswith("/"):
        return os.path.join(environment["HOME"], ".local/state/hero-supervisor")
    return f"/tmp/hero-supervisor-{os.getuid()}"


def _has_same_owner(socket: Optional[str], key_file: str) -> bool:
    """Whether the socket's directory and the key have one owner. Root's key must not reach another user's node."""
    try:
        return socket is not None and os.stat(key_file).st_uid == os.stat(os.path.dirname(socket) or ".").st_uid
    except OSError:
        return False


def refusal_of_listener(uid: int, path: str) -> Optional[str]:
    """Returns why a unix socket's listener is untrusted, or `None` if it is the current user or root. Root also trusts
    the owner of the socket's directory."""
    if uid in (0, os.geteuid()):
        return None
    if os.geteuid() == 0 and uid == os.stat(os.path.dirname(path) or ".").st_uid:
        return None
    return f"uid {uid} listens on the socket; only your own user and root are trusted"


def tls_context(
    ca_file: Optional[str],
    certificate: Optional[str],
    key: Optional[str],
    environment: Mapping[str, str] = os.environ,
    profile_ca: Optional[str] = None,
) -> ssl.SSLContext:
    """Builds the TLS context from the trusted authorities and the optional client certificate."""
    certificate = certificate or environment.get("HERO_TLS_CERTIFICATE") or None
    key = key or environment.get("HERO_TLS_KEY") or None
    if (certificate is None) != (key is None):
        raise ValueError("a client certificate needs its key: pass both tls_certificate and tls_key")
    ca_file = ca_file or environment.get("HERO_CA_FILE") or None
    try:
        context = ssl.create_default_context(cafile=ca_file, cadata=None if ca_file else profile_ca)
    except OSError as error:
        raise ValueError(f"cannot read certificates from {ca_file or 'the profile'}: {error}") from error
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols(["http/1.1"])
    if certificate:
        try:
            # An empty password prevents a terminal prompt.
            context.load_cert_chain(certificate, key, password="")
        except OSError as error:
            raise ValueError(f"cannot use the certificate {certificate} with the key {key}: {error}") from error
    return context
