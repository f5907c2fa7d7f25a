"""The requests with which the dashboard logs in, without a browser."""

import contextlib
import json

from live_nodes import KEY, PATIENCE


def post(node, path, headers, body=None):
    with contextlib.closing(node.connect(node.address, timeout=PATIENCE)) as connection:
        connection.request("POST", path, body, headers)
        response = connection.getresponse()
        assert response.status == 200, response.read()
        return json.load(response), response.headers["Set-Cookie"]


class Login:
    def __init__(self, node, key=KEY, **headers):
        result, cookie = post(node, "/dashboard/login", {"Authorization": f"Bearer {key}"} | headers)
        self.token, self.proof = result["token"], result["proof"]
        self.cookie, *self.attributes = cookie.split("; ")
        self.headers = {"Cookie": f"other=1; {self.cookie}", "Hero-Proof": self.proof}

    def resume(self, node, changes=None):
        return post(node, "/dashboard/resume", self.headers | (changes or {}))[0]["token"]

    def holder(self, node):
        return node.respond("key.current", {}, self.token).get("result")

    def end(self, node):
        return post(node, "/dashboard/logout", self.headers | {"Authorization": f"Bearer {self.token}"})[1]
