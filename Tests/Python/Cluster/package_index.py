"""A package index on loopback, with the wheels of one small package."""

import base64
import hashlib
import http.server
import io
import threading
import zipfile

VERSIONS = ("1.0", "2.0")


def wheel(version):
    """The module `greeting`, and the program `greet`, which prints the version and where the module is."""
    info = f"greeting-{version}.dist-info"
    files = {
        "greeting/__init__.py": f"def main():\n    print('{version}', __file__)\n",
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: greeting\nVersion: {version}\n",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nGenerator: test\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        f"{info}/entry_points.txt": "[console_scripts]\ngreet = greeting:main\n",
    }
    record = ""
    for name, text in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(text.encode()).digest()).decode().rstrip("=")
        record += f"{name},sha256={digest},{len(text)}\n"
    contents = io.BytesIO()
    with zipfile.ZipFile(contents, "w") as archive:
        for name, text in (files | {f"{info}/RECORD": f"{record}{info}/RECORD,,\n"}).items():
            archive.writestr(name, text)
    return contents.getvalue()


class PackageIndex(http.server.ThreadingHTTPServer):
    """`requests` has the path of each request."""

    def __init__(self, port):
        super().__init__(("127.0.0.1", port), Handler)
        self.url, self.requests = f"http://127.0.0.1:{port}/simple", []
        self.files = {f"/greeting-{version}-py3-none-any.whl": wheel(version) for version in VERSIONS}
        links = [
            f'<a href="{path}#sha256={hashlib.sha256(contents).hexdigest()}">{path[1:]}</a>'
            for path, contents in self.files.items()
        ]
        self.files["/simple/greeting/"] = f"<!DOCTYPE html><html><body>{''.join(links)}</body></html>".encode()
        threading.Thread(target=self.serve_forever, args=[0.05]).start()

    def stop(self):
        self.shutdown()
        self.server_close()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_HEAD(self):
        self.server.requests.append(self.path)
        self.send_response(200 if self.path in self.server.files else 404)
        self.send_header("Content-Type", "application/octet-stream" if self.path.endswith(".whl") else "text/html")
        self.send_header("Content-Length", str(len(self.server.files.get(self.path, b""))))
        self.end_headers()

    def do_GET(self):
        self.do_HEAD()
        self.wfile.write(self.server.files.get(self.path, b""))

    def log_message(self, *_):
        pass
