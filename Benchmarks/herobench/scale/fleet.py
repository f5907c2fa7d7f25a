"""A cluster that grows one node at a time, and its database."""

import contextlib
import os
import subprocess
from typing import Any

from .. import processes
from ..cluster.hero import SECRET
from ..cluster.hosts import Host
from ..node import Node, free_port, until
from ..postgres import Server


class Database:
    def __init__(self, stack: contextlib.ExitStack, connections: int = 500) -> None:
        self._port = Server(stack, f"max_connections={connections}").port
        # A session that stays open can be used when the server has no connection left.
        words = ["psql", "-qAt", "-v", "ON_ERROR_STOP=1", self._url("hero")]
        self._session = stack.enter_context(
            subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        )
        self._value("CREATE ROLE node LOGIN; SELECT 1")

    def store(self, name: str) -> dict[str, Any]:
        """Creates a database, and returns the section `store` for it. Its role may not use reserved connections."""
        self._value(f"CREATE DATABASE {name} OWNER node; SELECT 1")
        return {"postgres": {"url": self._url(name, "node")}}

    def connections(self, name: str) -> int:
        return int(self._value(f"SELECT count(*) FROM pg_stat_activity WHERE datname = '{name}' AND usename = 'node'"))

    def _url(self, name: str, role: str = "hero") -> str:
        return f"postgresql://{role}@127.0.0.1:{self._port}/{name}"

    def _value(self, sql: str) -> str:
        assert self._session.stdin and self._session.stdout
        print(f"{sql};", file=self._session.stdin, flush=True)
        return self._session.stdout.readline()


class Fleet:
    """Each node has a loopback address of its own, so that no outgoing connection can take its ports."""

    def __init__(self, binary: str, store: dict[str, Any], stack: contextlib.ExitStack, **settings: object) -> None:
        self.nodes: list[Node] = []
        self._binary, self._stack, self._port = binary, stack, free_port()
        self._settings = {"store": store, "auth": {"admin_secrets": [SECRET]}} | settings
        self._cluster = {"keys": [os.urandom(32).hex()], "seeds": [f"127.0.1.1:{self._port}"]}

    def grow(self, size: int, slots: int = 4) -> "Fleet":
        while len(self.nodes) < size:
            self._add(len(self.nodes) + 1, slots)
        for node in self.nodes:
            until(120, f"{node.name} does not find the other nodes", lambda node=node: node.is_complete(size), 0.2)
        return self

    def _add(self, number: int, slots: int) -> None:
        host = Host(f"127.0.1.{number}")
        own = {"cluster": self._cluster | {"listen": f"{host.address}:{self._port}"}, "jobs": {"slots": slots}}
        node = Node(self._binary, self._settings | own, f"n{number}", host, processes.DIES_WITH_PARENT)
        self._stack.callback(node.discard)
        self.nodes.append(node)
        node.start_until_ready()
