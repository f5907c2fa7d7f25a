"""Answers as bytes, wherever they are cut."""

import unittest

from hero_supervisor._http import AnswerParser, Ended, Malformed

HEAD = b"HTTP/1.1 200 OK\r\n"


class AnswerParserTests(unittest.TestCase):
    def test_reads_answers_byte_by_byte_and_at_once(self) -> None:
        chunks = b"Transfer-Encoding: chunked\r\n\r\n2;a=b\r\n{}\r\nA\r\n0123456789\r\n0\r\nTrailer: a\r\n\r\n"
        for text, body, keeps_alive in [
            (HEAD + b"content-length: 2\r\n\r\n{}", b"{}", True),
            (HEAD + b"Content-Length: 0\r\nConnection: Close\r\n\r\n", b"", False),
            (HEAD + chunks, b"{}0123456789", True),
            (b"HTTP/1.1 100 Continue\r\n\r\n" + HEAD + b"Content-Length: 2\r\n\r\n{}", b"{}", True),
            (b"HTTP/1.1 204 No Content\r\n\r\n", b"", True),
            (b"HTTP/1.0 200 OK\nContent-Length: 2\n\n{}", b"{}", False),
        ]:
            for size in (1, len(text)):
                with self.subTest(text, size=size):
                    parser = AnswerParser()
                    answers = [parser.feed(text[start : start + size]) for start in range(0, len(text), size)]
                    self.assertEqual(answers[:-1], [None] * (len(answers) - 1))
                    assert answers[-1]
                    self.assertEqual((answers[-1].body, answers[-1].keeps_alive), (body, keeps_alive))

    def test_an_answer_without_a_length_ends_with_the_connection(self) -> None:
        parser = AnswerParser()
        self.assertIsNone(parser.feed(HEAD + b"\r\n{}"))
        answer = parser.feed(b"")
        self.assertEqual(answer and (answer.body, answer.keeps_alive), (b"{}", False))

    def test_tells_leave_to_send_a_body_from_a_refusal(self) -> None:
        parser = AnswerParser()
        parser.feed(b"HTTP/1.1 100 Continue\r\n\r\n")
        self.assertTrue(parser.got_continue)
        parser = AnswerParser()
        parser.feed(b"HTTP/1.1 413 Too Large\r\nContent-Length: 2\r\n\r\n")
        self.assertFalse(parser.got_continue)

    def test_names_those_whose_part_is_missing(self) -> None:
        fields = b"Hero-Unreachable: n3, n%204\r\nhero-unreachable: n5\r\nContent-Length: 0\r\n\r\n"
        answer = AnswerParser().feed(HEAD + fields)
        self.assertEqual(answer and answer.unreachable, ("n3", "n 4", "n5"))

    def test_an_answer_that_is_cut_is_none(self) -> None:
        for text in (b"", b"HTTP/1.1", HEAD + b"Content-Length: 3\r\n\r\n{}"):
            with self.subTest(text), self.assertRaises(Ended):
                parser = AnswerParser()
                parser.feed(text or b"H")
                parser.feed(b"")

    def test_refuses_what_is_no_http(self) -> None:
        for text in (b"SSH-2.0\r\n", HEAD + b"Content-Length: -1\r\n\r\n", HEAD + b"a" * 70_000):
            with self.subTest(text[:50]), self.assertRaises(Malformed):
                parser = AnswerParser()
                parser.feed(text)
                parser.feed(b"a")
