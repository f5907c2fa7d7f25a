"""Which nodes are called, and who gets a key."""

import os
import tempfile
import unittest

from fake import FakeNode

from hero_supervisor import Client, endpoints
from hero_supervisor.endpoints import Endpoint, find


class EndpointTests(unittest.TestCase):
    def test_reads_what_people_write(self) -> None:
        for text, endpoint, shown in [
            ("node", Endpoint("node", 8082), "node:8082"),
            ("127.0.0.1:9", Endpoint("127.0.0.1", 9), "127.0.0.1:9"),
            ("http://node:9/rpc", Endpoint("node", 9, "/rpc"), "node:9"),
            ("HTTPS://node", Endpoint("node", 8082, is_secure=True), "https://node:8082"),
            ("[fe80::1%eth0]:9", Endpoint("fe80::1%eth0", 9), "[fe80::1]:9"),
            ("unix:/run/a b.sock", Endpoint("localhost", 0, socket="/run/a b.sock"), "unix:/run/a b.sock"),
        ]:
            with self.subTest(text):
                self.assertEqual(Endpoint.parse(text), endpoint)
                self.assertEqual(str(endpoint), shown)

    def test_refuses_what_is_none(self) -> None:
        for text in ["", ":1", "a:0", "a:65536", "a:b", "ftp://a", "unix:", "user@host", "a b", "[::1", "http://a/\n"]:
            with self.subTest(text), self.assertRaises(ValueError):
                Endpoint.parse(text)


class KeyTests(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory(prefix="hero-python-")
        self.addCleanup(directory.cleanup)
        self.directory = directory.name
        self.environment = {"HERO_DATA_DIR": self.directory}
        self.socket = f"unix:{self.directory}/api.sock"

    def have_local_key(self) -> None:
        with open(f"{self.directory}/admin.secret", "w", encoding="utf-8") as file:
            file.write("local-key\n")

    def found(self, *arguments: object, **variables: str) -> tuple[list[str], object]:
        nodes, key = find(*arguments, {**self.environment, **variables})  # type: ignore[arg-type]
        return [str(node) for node in nodes], key

    def test_the_node_of_this_machine_gets_its_own_key(self) -> None:
        self.have_local_key()
        self.assertEqual(self.found(None, None), ([self.socket], "local-key"))
        self.assertEqual(self.found(None, ""), ([self.socket], None))

    def found_in_file(self, data: bytes) -> object:
        with open(f"{self.directory}/admin.secret", "wb") as file:
            file.write(data)
        return self.found(None, None)[1]

    def test_comments_and_byte_order_marks_are_not_part_of_a_key(self) -> None:
        for text in ["# production admin key\nkey\n", "\ufeff key\u00a0\r\n", "\r  # new\rkey\rold", "#\n" * 5000 + "key"]:
            with self.subTest(text[:30]):
                self.assertEqual(self.found_in_file(text.encode()), "key")
                self.assertEqual(self.found_in_file(text.encode("utf-16")), "key")
                self.assertEqual(self.found("node", text)[1], "key")
                self.assertEqual(self.found("node", None, HERO_SECRET=text)[1], "key")
        self.assertEqual(self.found("node", "#key\n")[1], "#key")

    def test_a_key_file_reads_the_same_however_an_editor_has_saved_it(self) -> None:
        for encoding in "utf-8", "utf-16-le", "utf-16-be", "utf-32-le":
            for text in "\ufeffcl\u00e9", "\ufeff# comment\r\ncl\u00e9\r\n", "cl\u00e9\r\nother\r\n":
                with self.subTest(encoding=encoding, text=text):
                    self.assertEqual(self.found_in_file(text.encode(encoding)), "cl\u00e9")

    def test_invalid_text_is_refused_with_its_cause_and_without_the_key(self) -> None:
        causes = {
            b"TOPSECRET\xff": "is not valid UTF-8 (invalid start byte)",
            "\ufeffTOPSECRET".encode("utf-16-le")[:-1]: "is not valid UTF-16-LE (truncated data)",
            b"TOPSECRET\0": "contains a NUL character",
        }
        for data, cause in causes.items():
            with self.subTest(cause):
                with self.assertRaises(ValueError) as refusal:
                    self.found_in_file(data)
                expected = f"{self.directory}/admin.secret {cause}; save it as UTF-8 text"
                self.assertEqual(str(refusal.exception), expected)

    def test_a_source_without_a_key_is_an_error(self) -> None:
        for data in b"# a\n", b"":
            with self.subTest(data), self.assertRaisesRegex(ValueError, "admin.secret contains no key"):
                self.found_in_file(data)
        with self.assertRaisesRegex(ValueError, "HERO_SECRET contains no key"):
            self.found("node", None, HERO_SECRET=" \n")

    def test_warns_of_ambiguous_lines_without_showing_them(self) -> None:
        with self.assertLogs("hero_supervisor") as logs:
            self.assertEqual(self.found_in_file(b"#" * 20 + b"\n#TOPSECRET12345678\nTOPSECRET # a"), "TOPSECRET # a")
        self.assertEqual([line.partition(", line ")[2][0] for line in logs.output], ["2", "3"])
        self.assertNotIn("TOPSECRET", str(logs.output))

    def test_the_local_key_goes_to_no_port(self) -> None:
        self.have_local_key()
        self.assertEqual(self.found("127.0.0.1:8082", None), (["127.0.0.1:8082"], None))
        self.assertEqual(self.found([self.socket, "node"], None), ([self.socket, "node:8082"], None))

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_the_local_key_goes_to_no_socket_of_another_user(self) -> None:
        self.have_local_key()
        os.mkdir(f"{self.directory}/other")
        os.chown(f"{self.directory}/other", 65534, -1)
        self.assertEqual(self.found(f"unix:{self.directory}/other/api.sock", None)[1], None)

    def test_no_key_goes_to_an_address_that_nobody_named(self) -> None:
        with self.assertRaisesRegex(ValueError, "not sent to 127.0.0.1:8082"):
            self.found(None, "key")
        with self.assertRaisesRegex(ValueError, "not sent to 127.0.0.1:8082"):
            self.found(None, None, HERO_SECRET="key")
        self.assertEqual(self.found(None, None), (["127.0.0.1:8082"], None))

    def test_variables_name_nodes_and_a_key(self) -> None:
        self.have_local_key()
        variables = {"HERO_ENDPOINTS": "a:1, https://b:2,", "HERO_SECRET": "key"}
        self.assertEqual(self.found(None, None, **variables), (["a:1", "https://b:2"], "key"))
        self.assertEqual(self.found("c:3", "mine", **variables), (["c:3"], "mine"))

    def test_a_key_is_sent_as_a_header_without_its_newline(self) -> None:
        with FakeNode({"list_runners": lambda _: []}) as node, Client(node.endpoint, "key\n", patience=60) as client:
            client.list_runners()
            self.assertEqual(node.keys, ["Bearer key"])

    def test_a_socket_of_another_user_is_refused(self) -> None:
        self.assertIsNone(endpoints.refusal_of_listener(os.geteuid(), f"{self.directory}/api.sock"))
        self.assertIn("uid 4711 listens", endpoints.refusal_of_listener(4711, f"{self.directory}/api.sock") or "")
