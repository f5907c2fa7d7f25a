"""scripts/dist refuses programs that need a newer system than the oldest supported one."""

import os
import re
import shutil
import subprocess

import pytest
from live_nodes import ROOT

ACCEPTED = {
    "libm.so.6": ["GLIBC_2.2.5", "GLIBC_2.9", "GLIBC_2.34"],
    "libstdc++.so.6": ["GLIBCXX_3.4", "GLIBCXX_3.4.9", "GLIBCXX_3.4.29", "CXXABI_1.3.13"],
    "libgcc_s.so.1": ["GCC_7.0.0"],
    "libssl.so.3": ["OPENSSL_3.0.0"],
    # Bundled, so its version does not matter.
    "libjansson.so.4": ["JANSSON_99"],
}
REFUSED = {
    "libm.so.6": ["GLIBC_2.35", "GLIBC_2.100", "GLIBC_PRIVATE"],
    "libstdc++.so.6": ["GLIBCXX_3.4.30", "CXXABI_1.3.14"],
    "libgcc_s.so.1": ["GCC_12.0.0"],
    "libssl.so.3": ["OPENSSL_3.2.0"],
    "libpcre2-8.so.0": ["PCRE2_10.47"],
}


def symbol(version):
    return "from_" + version.replace(".", "_")


class Build:
    """Tiny programs, and libraries that only define symbol versions."""

    def __init__(self, path):
        self.path = path
        (path / "client.whl").touch()
        # The first step after the check calls `mktemp`, which ends the script here. No package is installed.
        for name, script in {"dpkg-query": "echo ok installed", "swift": "true", "mktemp": "exit 77"}.items():
            (path / name).write_text(f"#!/bin/sh\n{script}\n")
            (path / name).chmod(0o755)
        self.program("hero-launcher", [])

    def compile(self, name, source, *flags):
        command = [shutil.which("cc") or "clang", "-o", name, "-xc", "-", "-xnone", "-Wl,--no-as-needed", *flags]
        subprocess.run([*command, f"-Wl,-rpath,{self.path}"], input=source, text=True, cwd=self.path, check=True)

    def library(self, name, versions):
        (self.path / "versions").write_text("".join(f"{version} {{ {symbol(version)}; }};" for version in versions))
        source = "".join(f"void {symbol(version)}(void) {{}}" for version in versions)
        self.compile(name, source, "-shared", "-fPIC", f"-Wl,-soname,{name},--version-script=versions")

    def program(self, name, versions, *flags):
        calls = "".join(f"void {symbol(version)}(void); {symbol(version)}();" for version in versions)
        self.compile(name, f"int main(void) {{ {calls} }}", *flags)

    def needing(self, libraries):
        for name, versions in libraries.items():
            self.library(name, versions)
        self.program("hero-supervisor", sum(libraries.values(), []), *libraries)

    def refusals(self, **variables):
        """Returns the lines that name a version, or none if the script gets past its check."""
        done = subprocess.run(
            [ROOT / "scripts/dist", self.path, self.path / "client.whl", self.path / "dist"],
            env={"PATH": f"{self.path}:{os.environ['PATH']}", **variables}, capture_output=True, text=True,
        )
        lines = re.findall(r"^\S+ needs .*", done.stderr, re.M)
        assert done.returncode == (1 if lines else 77), done.stderr
        assert not lines or "glibc 2.34" in done.stderr
        return set(lines)


@pytest.fixture
def build(tmp_path):
    return Build(tmp_path)


def test_old_versions_pass(build):
    build.needing(ACCEPTED)
    assert not build.refusals()


def test_each_newer_version_is_named_with_its_symbol(build):
    build.needing({name: ACCEPTED.get(name, []) + REFUSED.get(name, []) for name in ACCEPTED | REFUSED})
    assert build.refusals() == {
        f"hero-supervisor needs {version} from {library}, for {symbol(version)}"
        for library, versions in REFUSED.items() for version in versions
    }
    assert not build.refusals(PORTABLE="no")


def test_packed_relocations_are_refused(build):
    build.program("hero-supervisor", [], "-pie", "-fPIE", "-Wl,-z,pack-relative-relocs")
    [line] = build.refusals()
    assert "GLIBC_ABI_DT_RELR" in line and "pack-relative-relocs" in line


@pytest.mark.parametrize("name", ["libuv.so.1", "libcctz.so.2"])
def test_a_bundled_library_is_checked(build, name):
    build.library("libm.so.6", ["GLIBC_2.36"])
    build.program(name, ["GLIBC_2.36"], "-shared", "-fPIC", f"-Wl,-soname,{name}", "libm.so.6")
    build.program("hero-supervisor", [], name)
    assert build.refusals() == {f"{name} needs GLIBC_2.36 from libm.so.6, for from_GLIBC_2_36"}
