"""`env_file` reads variables as people save them, and refuses what it would misread or publish."""

import json

import pytest
from code_project import Project
from harness import Cluster
from live_nodes import Sandbox

TEXT = '# The database\nDB_HOST=db\n\nexport DB_PORT=5432\nGREETING="grüß dich"\nMOTD="one\ntwo"\nLAST=\'x\'\n'
VALUES = {"DB_HOST": "db", "DB_PORT": "5432", "GREETING": "grüß dich", "MOTD": "one\ntwo", "LAST": "x"}


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        yield Cluster(sandbox, sandbox.store("sqlite"), 1).nodes[0]


@pytest.fixture
def project(node, request):
    return Project.of_test(node, request)


def save(project, contents):
    (project.path / "settings").write_bytes(contents if isinstance(contents, bytes) else contents.encode())
    return project.define(False, env_file="settings")


def variables(project):
    project.apply()
    return project.settings()["env_vars"]


def refused(project):
    done = project.apply(check=False)
    assert done.returncode == 2 and project.name not in project.node.call("list_runners"), done
    return done.stderr.replace(str(project.path), "").replace(project.name, "")


SAVED = {
    "plain": TEXT,
    "crlf": TEXT.replace("\n", "\r\n"),
    "mixed": TEXT.replace("\n", "\r\n", 2),
    "bom": "\ufeff" + TEXT,
    "bom-before-a-name": "\ufeff" + TEXT.split("\n", 1)[1].replace("\n", "\r\n"),
    "utf-16": TEXT.replace("\n", "\r\n").encode("utf-16"),
    "no-last-newline": TEXT.rstrip(),
    "trailing-spaces": TEXT.replace("db\n", "db \t\n  \n").replace('dich"', 'dich"  '),
    "indented": TEXT.replace("DB_HOST", "  DB_HOST").replace("# The", "\t# The").replace("export ", " export\t "),
}


@pytest.mark.parametrize("contents", SAVED.values(), ids=SAVED)
def test_a_file_is_read_as_it_was_saved(project, contents):
    assert variables(save(project, contents)) == VALUES


def test_the_syntax(project):
    lines = {
        "EMPTY=": "",
        "EMPTY_QUOTES=''": "",
        "ONLY_COMMENT= # none": "",
        "COMMENT=a # it's a comment": "a",
        "HASH=http://host/#top": "http://host/#top",
        "COLOR=#fff": "#fff",
        "EQUALS=a=b==": "a=b==",
        "SPACES=two  words": "two  words",
        "APOSTROPHE=it's": "it's",
        r"WINDOWS=C:\new\table": r"C:\new\table",
        "ZEROS=007": "007",
        "BOOLEAN=no": "no",
        "PRICE=5$": "5$",
        r"""SINGLE=' $HOME ${A} \n # " ' # comment""": r' $HOME ${A} \n # " ',
        r'''DOUBLE="\n\r\t\"\\\$HOME # '" # "comment"''': "\n\r\t\"\\$HOME # '",
        r'BACKSLASH="a\\"': "a\\",
        "LINES='a\n# b\n\nC=d'": "a\n# b\n\nC=d",
        "ACCENT=\u0301e": "\u0301e",
        "export_all=1": "1",
        "TWICE=first\nTWICE=last": "last",
    }
    expected = {line.split("=")[0]: value for line, value in lines.items()}
    assert variables(save(project, "\n".join(lines))) == expected


MISTAKES = {
    "variable": "B=$A",
    "braces": "B=x${A}",
    "quoted-variable": 'B="x $A"',
    "no-value": "B",
    "yaml": "B: 1",
    "no-name": "=1",
    "space-in-name": "B C=1",
    "open-single": "B='x",
    "open-double": 'B="x',
    "after-quotes": 'B="x"y',
    "zero": "B=x\0y",
}


@pytest.mark.parametrize("line", MISTAKES.values(), ids=MISTAKES)
def test_a_mistake_is_refused_with_its_line(project, line):
    message = refused(save(project, f"# Lines\r\nA='1\r\n1'\r\n\r\n{line}\r\nC=1\r\n"))
    assert "settings:5" in message or ("settings" in message and "line 5" in message), message


def test_an_encoding_that_would_have_to_be_guessed_is_refused(project):
    assert "UTF-8" in refused(save(project, TEXT.encode("latin-1")))


@pytest.mark.parametrize(
    ("value", "message"),
    [("absent", "absent"), ("folder", "folder"), (1, "env_file"), ([["settings"]], "env_file"), ("", "env_file")],
    ids=["absent", "directory", "number", "nested", "empty"],
)
def test_a_wrong_path_is_refused(project, value, message):
    project.write({"folder/settings": "", "settings": ""})
    assert message in refused(project.define(False, env_file=value))


def test_env_wins_over_the_files_and_a_later_file_over_an_earlier(project):
    project.write({"config/base": "A=base\nB=base\nC=base", "config/production": "B=production\nC=production"})
    project.define(False, env_file=["config/base", str(project.path / "config/production")], env={"C": "own"}).apply()
    assert project.run("echo $A $B $C") == "base production own\n"


def test_a_changed_file_is_a_change_and_can_be_rolled_back(project):
    save(project, "A=1\nB=1\n").apply()
    assert "no changes" in save(project, "# Both\r\nB='1'\r\nA=1").apply().stdout
    assert variables(save(project, "A=2\n")) == {"A": "2"}
    project.node.cli("runner", "rollback", project.name)
    assert project.run("echo $A $B") == "1 1\n"


@pytest.mark.parametrize("place", ["code", "service", "schedule", "template", "step"])
def test_it_stands_for_env_wherever_that_is_allowed(project, place):
    def define(**fields):
        entry = project.service("true", **fields)
        sections = {
            "code": {"runners": {project.name: {"code": {"from": "app"} | fields}}},
            "service": {"services": {"idle": entry | {"count": 0}}},
            "schedule": {"schedules": {"nightly": entry | {"cron": "0 3 1 1 *"}}},
            "template": {"templates": {"single": entry}},
            "step": {"templates": {"pipeline": {"steps": {"first": entry}}}},
        }
        return project.define(False, sections[place])

    project.write({"app/main": "", "settings": "DB_HOST=from-the-file\r\nDB_PORT=1\r\n"})
    define(env_file="settings", env={"DB_PORT": "2"}).apply()
    exported = project.node.cli("export", "--name", project.name).stdout
    assert "from-the-file" in exported and "env_file" not in exported
    assert "no changes" in define(env={"DB_HOST": "from-the-file", "DB_PORT": "2"}).apply().stdout


def test_each_definition_file_has_its_own_directory(project):
    project.write({"settings": "A=top", "other/settings": "A=other"})
    other = {"name": project.name, "runners": {"other": {"env_file": "settings"}}}
    project.write({"other/hero.yaml": json.dumps(other)})
    project.define(False, env_file="settings").apply("-f", project.path / "other/hero.yaml")
    assert project.settings()["env_vars"] == {"A": "top"}
    assert project.node.call("runner.get", name="other")["env_vars"] == {"A": "other"}


def test_check_reads_the_file(project):
    save(project, "A=1").apply("--check")
    assert "settings" in save(project, "A=$B").refusal("--check")


@pytest.mark.parametrize("is_ignored", [True, False], ids=["ignored", "new"])
def test_an_untracked_file_is_refused_in_a_checkout(project, is_ignored):
    project.write({".gitignore": "settings\n" * is_ignored})
    project.commit()
    message = refused(save(project, "PASSWORD=correct-horse"))
    assert "settings" in message and "secret_env" in message and "correct-horse" not in message
    project.git("add", "--force", "settings")
    assert variables(project) == {"PASSWORD": "correct-horse"}


def test_an_ignored_file_is_refused_before_the_first_commit(project):
    project.write({".gitignore": "settings\n"})
    project.git("init")
    assert "secret_env" in refused(save(project, "PASSWORD=correct-horse"))


def test_a_tracked_file_is_no_key_and_no_part_of_the_code(project):
    project.write({"production.env": "A=1"})
    project.commit()
    project.define(env_file="production.env").apply()
    assert project.run("echo $A; ls") == "1\nversion\n"


def test_a_tracked_link_to_an_untracked_file_is_refused(project):
    project.write({".gitignore": ".env\n", ".env": "PASSWORD=correct-horse"})
    (project.path / "settings").symlink_to(".env")
    project.commit()
    assert "secret_env" in refused(project.define(False, env_file="settings"))
