"""Masking, local file checks, and the encoding of jobs."""

import hashlib
import pathlib
import random
import tempfile
import unittest

from hero_supervisor import FileError, Job, _files
from hero_supervisor._masking import Mask, MaskedStream
from hero_supervisor._sync.files import Submissions, download


class MaskingTests(unittest.TestCase):
    def test_forms_of_a_secret(self):
        self.assertEqual(Mask(["abc", "bcd"]).text("abcd abcabc ab"), "*** ****** ab")
        self.assertEqual(Mask(["{\n long line\n}\n"]).text("{ long line }"), "{ *** }")
        self.assertEqual(Mask(["é\\"]).text(r"é\\ \u00e9\\ \xc3\xa9\\"), "*** *** ***")

    def test_chunking_does_not_matter(self):
        for seed in range(500):
            rng = random.Random(seed)
            words = ["".join(rng.choices("ab", k=rng.randint(1, 5))) for _ in range(12)]
            mask = Mask(words[:2])
            stream = MaskedStream(mask)
            output = b"".join(stream.feed(word.encode()) for word in words) + stream.feed(b"", is_last=True)
            self.assertEqual(output.decode(), mask.text("".join(words)), seed)

    def test_colours_do_not_hide_a_secret_in_chunks_of_any_size(self):
        data = b"\x1b[1mhun\x1b(B\x1b[mter\x1b[01;31m2\x1b[0m hunt\x1b[Ked \x1b[hunter2"
        for size in range(1, len(data)):
            stream = MaskedStream(Mask(["hunter2"]))
            output = b"".join(stream.feed(data[start : start + size]) for start in range(0, len(data), size))
            self.assertEqual(output + stream.feed(b"", is_last=True), b"\x1b[1m***\x1b[0m hunt\x1b[Ked \x1b[***")
            self.assertEqual(stream.count, 2)


class FileTests(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = pathlib.Path(directory.name).resolve() / "root"
        (self.root / "d").mkdir(parents=True)
        (self.root / "d/a").write_text("abc")
        (self.root / "d/b").symlink_to("a")
        (self.root / "up").symlink_to("..")

    def test_downloads_stay_inside_and_overwrite_only_when_forced(self):
        for path in "../x", str(self.root.parent / "x"), "up/x":
            self.assertRaisesRegex(FileError, "leaves", _files.destinations, [{"path": path}], self.root, True)
        self.assertRaisesRegex(FileError, "force", _files.destinations, [{"path": "d/a"}], self.root, False)
        self.assertEqual(_files.destinations([{"path": "d/a"}], self.root, True), [self.root / "d/a"])
        self.assertRaises(FileError, _files.require_declared, [{"path": "out2"}], ["out"])

    def test_a_download_follows_no_link_and_creates_none_that_leaves(self):
        (self.root / "inner").symlink_to("d")
        self.assertRaisesRegex(FileError, "through", download, self.fail, {}, [{"path": "inner/x"}], self.root)
        self.assertRaisesRegex(FileError, "leaves", download, self.fail, {}, [{"path": "up/x"}], self.root, True)
        download(self.fail, {}, [{"path": "inner/a", "size": 0, "chunks": []}], self.root, True)
        self.assertEqual([(self.root / name).read_text() for name in ("inner/a", "d/a")], ["", "abc"])
        for text in "/f", "../f", "f/../f", "absent", "l", "":
            with self.assertRaisesRegex(FileError, "does not lead"):
                download(self.fail, {}, [{"path": "f"}, {"path": "l"}], self.root, metadata={"links": {"l": text}})

    def test_an_identical_file_is_not_in_the_way(self):
        entry = {"path": "d/a", "size": 3, "chunks": [hashlib.sha256(b"abc").hexdigest()]}
        self.assertEqual(download(self.fail, {}, [entry], self.root), [self.root / "d/a"])
        self.assertFalse(_files.is_present({**entry, "executable": True}, self.root / "d/a"))
        (self.root / "d/a").write_text("abd")
        self.assertRaisesRegex(FileError, "force", download, self.fail, {}, [entry], self.root)

    def test_an_overwritten_file_stays_private(self):
        (self.root / "d/a").chmod(0o600)
        with _files.writing(self.root / "d/a", False) as file:
            file.write(b"new")
        self.assertEqual((self.root / "d/a").stat().st_mode & 0o777, 0o600)

    def test_uploads_check_limits_and_links(self):
        cases = ("d", 5, 2, "max_file_bytes"), ("d", 6, 1, "max_files"), (".", 6, 2, "leaves"), ("x", 6, 2, "not exist")
        for name, size, count, error in cases:
            manifest = _files.Manifest({"max_file_bytes": size, "max_files": count})
            self.assertRaisesRegex(FileError, error, manifest.add, self.root / name, name, self.root)


class SubmissionTests(unittest.TestCase):
    def setUp(self):
        self.methods = []

    def call(self, method, params):
        self.methods.append(method)
        return {"node.features": {"max_file_bytes": 9, "max_files": 9}, "files.commit": {"id": "set"}}[method]

    def test_options_without_files_need_no_call(self):
        full, empty = Submissions().encode(self.call, [Job("r", args=["a"], wait_for="main"), Job("r", args=[])])
        self.assertEqual((full["args"], full["wait_for"], self.methods), (["a"], "main", []))
        self.assertNotIn("args", empty)

    def test_the_limits_of_files_are_read_once(self):
        submissions = Submissions()
        submissions.encode(self.call, [Job("r", stdin=b"a"), Job("r", stdin=b"b")])
        self.assertRaisesRegex(FileError, "max_file_bytes", submissions.encode, self.call, [Job("r", stdin=b"a" * 10)])
        self.assertEqual(self.methods, ["node.features", "files.commit", "files.commit"])
