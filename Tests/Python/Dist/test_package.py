"""The Debian package and the tarball, on minimal Debian systems without Swift."""

import re

import pytest
from containers import BINARIES, DIST, ROOT, SUITES, artifact, attempt, debian, derive, install, run
from live_nodes import wait_for

# Ubuntu 22.04 as released, without the revisions.
JAMMY = {
    "libc6": "2.35", "libgcc-s1": "12", "libstdc++6": "12", "libuv1": "1.43.0", "libssl3": "3.0.2",
    "libsqlite3-0": "3.37.2", "libjansson4": "2.13.1", "libseccomp2": "2.5.3", "libyaml-0-2": "0.2.2",
    "libwslay1": "1.1.1", "libpcre2-8-0": "10.39", "libpq5": "14.2", "libcurl4": "7.81.0", "passwd": "1:4.8.1",
    "tzdata": "2022a",
}


def start_node(host, user, data):
    run("podman", "exec", "--detach", "--user", user, host.name, "sh", "-c",
        'echo $$ >/tmp/pid; exec hero-supervisor node --data-dir "$0" 2>/tmp/log', data)
    wait_for(
        lambda: host.run("cat", "/tmp/log"),
        lambda: host.attempt("hero-supervisor", "health", "--ready").returncode == 0,
    )


def test_checksums_cover_every_file():
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=DIST).splitlines()
    assert sorted(checked) == sorted(f"{artifact(kind).name}: OK" for kind in ("*.deb", "*.tar.gz", "*.whl"))


def test_binaries_are_stripped(binary):
    for program in (binary, binary.with_name("hero-launcher")):
        sections = run("readelf", "--sections", "--wide", program)
        assert ".symtab" not in sections and ".debug_info" not in sections


def test_the_manual_names_the_libraries_that_the_tarball_lacks(binary):
    bundled = {path.name for path in (binary.parents[1] / "lib/hero-supervisor").iterdir()}
    lacking = set(run("patchelf", "--print-needed", binary).split()) - bundled
    owners = run("dpkg-query", "--search", *(f"*-linux-gnu/{name}" for name in lacking))
    row = re.search(r"\| Every node .*", (ROOT / "docs/reference/systems.md").read_text())[0]
    assert {line.split(":")[0] for line in owners.splitlines()} == {"libc6", "libgcc-s1", *re.findall("`(.*?)`", row)}


def test_ubuntu_22_04_satisfies_the_dependencies():
    for dependency in run("dpkg-deb", "--field", artifact("*.deb"), "Depends").split(", "):
        name, relation, version = re.fullmatch(r"(\S+)(?: \((\S+) (\S+)\))?", dependency).groups()
        assert name in JAMMY, dependency
        if relation:
            assert attempt("dpkg", "--compare-versions", JAMMY[name], relation, version).returncode == 0, dependency


def test_lintian():
    run("lintian", "--fail-on", "error,warning", artifact("*.deb"))


def test_ships_the_manual_and_what_it_links_to(binary, tmp_path):
    run("dpkg-deb", "--extract", artifact("*.deb"), tmp_path)
    for prefix in (tmp_path / "usr", binary.parents[1]):
        doc, share = prefix / "share/doc/hero-supervisor", prefix / "share/hero-supervisor"
        assert (share / "alerts.yml").read_text() == (ROOT / "deploy/alerts.yml").read_text()
        run("diff", "-r", ROOT / "docs", doc / "docs")
        for page in [*doc.glob("docs/guides/*.md"), *doc.glob("docs/operations/*.md")]:
            for link in re.findall(r"\]\(([^):#]+)[#)]", page.read_text()):
                assert (page.parent / link).exists(), f"{page.name}: {link}"
        shipped = [path.relative_to(doc) for name in ("deploy", "examples") for path in (doc / name).rglob("*")]
        assert attempt("git", "-C", ROOT, "check-ignore", *shipped).returncode == 1


def test_ships_the_worker_unit(binary, tmp_path):
    run("dpkg-deb", "--extract", artifact("*.deb"), tmp_path)
    for root, prefix in (tmp_path, "/usr"), (binary.parents[1], "/usr/local"):
        unit = (root / "lib/systemd/system/hero-worker@.service").read_text()
        assert f"ExecStart={prefix}/bin/hero-supervisor worker --confine" in unit


def test_make_install(tmp_path):
    run("make", "-C", ROOT, "install", f"BINARIES={BINARIES}", f"DESTDIR={tmp_path}")
    assert (tmp_path / "usr/local/lib/sysusers.d/hero-supervisor.conf").exists()
    assert (tmp_path / "usr/local/share/hero-supervisor/drop-ins/sandbox.conf").exists()
    assert (tmp_path / "etc/systemd/system/hero-worker@.service").exists()
    assert "usage:" in run(tmp_path / "usr/local/bin/hero-container", "--help")
    unit = (tmp_path / "etc/systemd/system/hero-supervisor.service").read_text()
    program = unit.split("ExecStart=/")[1].split()[0]
    assert run(tmp_path / program, "--version") in artifact("*.deb").name


@pytest.mark.parametrize("suite", SUITES)
def test_package_runs_a_job_and_keeps_it(engine, suite):
    image = derive(debian(suite), "COPY *.deb /hero.deb", install("/hero.deb"), files=[artifact("*.deb")])
    host = engine.start(image, "sleep", "infinity")
    host.shell("""
        cd /usr/share
        ls man/man1/hero-supervisor.1.gz zsh/vendor-completions/_hero-supervisor fish/*/hero-supervisor.fish
        . bash-completion/completions/hero-supervisor && complete -p hero-supervisor
        for name in Swift swift-log swift-collections swift-argument-parser musl llhttp libcctz libsimdjson \\
            libutf8proc libjansson; do
          grep "^======== $name" doc/hero-supervisor/THIRD-PARTY-NOTICES
        done""")
    node = (host, "hero-supervisor", "/var/lib/hero-supervisor")
    start_node(*node)
    host.hero("runner", "register", "demo")
    assert host.hero("job", "run", "--runner", "demo", "--id", "kept", "id -un") == "hero-supervisor"
    for removal in ("--remove", "--purge"):
        host.shell("kill $(cat /tmp/pid); while [ -e /proc/$(cat /tmp/pid) ]; do sleep 0.1; done")
        host.shell(f"dpkg {removal} hero-supervisor; test ! -e /usr/bin/hero-supervisor; dpkg -i /hero.deb")
        start_node(*node)
        assert host.hero("job", "result", "kept") == "hero-supervisor"


@pytest.mark.parametrize("suite", SUITES)
def test_tarball_runs_from_any_directory(engine, suite):
    image = derive(debian(suite), install("libssl3"))
    host = engine.start(f"-v={DIST}:/dist:ro", "--env=HERO_DATA_DIR=/tmp/data", image, "sleep", "infinity")
    host.shell("""
        tar -C /tmp -xf /dist/*.tar.gz
        mv /tmp/hero-supervisor-* '/opt/any where'
        ln -s '/opt/any where/bin/hero-supervisor' /usr/local/bin""")
    start_node(host, "nobody", "/tmp/data")
    host.hero("runner", "register", "demo")
    assert host.hero("job", "run", "--runner", "demo", "id -un") == "nobody"
