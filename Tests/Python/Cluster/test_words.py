"""The words that people guess: aliases, hints, short help and commands after `--`."""

import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from live_nodes import BINARY, ENVIRONMENT, Node, Sandbox

TABLES = Path(__file__).parents[3] / "Sources/Commands/Words"


def offline(*words):
    variables = ENVIRONMENT | {"HERO_ENDPOINTS": "unix:/dev/null/api.sock"}
    return subprocess.run([BINARY, *words], env=variables, stdin=subprocess.DEVNULL, capture_output=True, text=True)


def rows(table):
    """Yields the section, words, sign and text of each row."""
    source = re.sub(r"\\\n *", "", (TABLES / f"WordTable+{table}.swift").read_text())
    for section, body in re.findall(r'"([^"\n]*)": """\n(.*?)\n *"""', source, re.DOTALL):
        for line in body.splitlines():
            words, sign, text = re.fullmatch(r" *(.+?) ([=~:]) (.+)", line).groups()
            yield section, words.split(), sign, text


@pytest.fixture(scope="module")
def commands():
    """The options of each command, by its words."""
    found, waiting = {}, [("", json.loads(offline("--experimental-dump-help").stdout)["command"])]
    for path, command in waiting:
        names = [name for argument in command.get("arguments", []) for name in argument.get("names", [])]
        found[path] = {("--" if name["kind"] == "long" else "-") + name["name"] for name in names}
        children = [child for child in command.get("subcommands", []) if child["commandName"] != "help"]
        waiting += [(f"{path} {child['commandName']}".strip(), child) for child in children]
    return found


def is_group(commands, path):
    return any(other.startswith(f"{path} ".lstrip()) for other in commands)


def summary(*words):
    done = offline(*words, "-h")
    assert (done.returncode, done.stderr) == (0, ""), words
    return done.stdout


def test_short_help_fits_a_screen(commands):
    for path in commands:
        lines = summary(*path.split()).splitlines()
        assert len(lines) <= 40 and max(map(len, lines)) <= 80, path
        assert f"hero-supervisor {path}".strip() + " --help`" in lines[-1], path


def test_short_help_tells_a_flag_from_its_inversion():
    assert "The opposite of --allow-private." in summary("webhook", "update")


def test_only_a_request_for_short_help_gets_it():
    assert offline().stdout == summary() and summary().startswith("Every day\n  run COMMAND     Run a job")
    assert offline("job").stdout == summary("job")
    for words in ["job run --help", "run --help", "help run", "help job run", "job help run", "run --arg -h --help"]:
        assert "--tls-certificate" in offline(*words.split()).stdout, words


def test_each_alias_leads_to_its_target(commands):
    for section, words, sign, target in rows("Commands"):
        assert not any(f"{section} {word}".strip() in commands for word in words if sign != ":"), words
        if section == "*":
            assert any(path.endswith(f" {target}") for path in commands)
        elif sign == "~":
            assert f"{section} {target}" in commands
        elif sign == "=" and not target.startswith("-"):
            for word in words:
                assert f"Usage: hero-supervisor {target} " in summary(*section.split(), word), word


def test_hints_name_commands_and_options_that_exist(commands):
    aliases = {
        f"{section} {word}".strip(): target
        for section, words, sign, target in rows("Commands")
        for word in words
        if sign == "="
    }
    wrong = []
    for _, _, _, text in [*rows("Commands"), *rows("Options")]:
        for span in re.findall("`([^`]*)`", text):
            if span.startswith("-"):
                continue
            path = re.match(r"[a-z-]+( [a-z][a-z-]*(?= |$))*", span)[0]
            options = commands.get(aliases.get(path, path))
            if options is None or not options.issuperset(re.findall(r" (--?[a-z][a-z-]*)", span)):
                wrong.append(span)
        wrong += [page for page in re.findall(r"docs/\S+\.md", text) if not (TABLES.parents[2] / page).exists()]
    assert not wrong, set(wrong)


def test_each_hint_for_a_command_is_shown(commands):
    seen = set()
    for section, words, sign, text in rows("Commands"):
        assert seen.isdisjoint(pairs := {(section, word) for word in words}), words
        seen |= pairs
        if sign == ":":
            done = offline(*section.split(), words[0])
            assert (done.returncode, done.stdout) == (2, ""), words
            assert text in done.stderr.replace("`hero-supervisor ", "`"), words


def test_each_hint_for_an_option_is_shown(commands):
    def is_shown(path, word, text):
        words = {"ARGUMENT": ["1", "2", "3"], "OPTION": ["--no-such-option"]}.get(word, [word])
        done = offline(*path.split(), *words)
        if text.startswith("-"):
            return done.stderr == offline(*path.split(), text).stderr
        return done.returncode == 2 and text in done.stderr.replace("`hero-supervisor ", "`")

    # Commands with few options are the quickest to describe.
    leaves = sorted((path for path in commands if not is_group(commands, path)), key=lambda path: len(commands[path]))
    unused = []
    for section, words, _, text in rows("Options"):
        scope, needed = section.split(", "), set(re.findall(r"(?:^|`)(--?[a-z-]+)", text))
        paths = [path for path in leaves if {"*", path, path.split()[0]} & set(scope) and needed <= commands[path]]
        paths = [path for path in paths if words[0] not in commands[path]]
        if not any(is_shown(path, words[0], text) for path in paths[:3]):
            unused.append((section, words))
    assert not unused, "\n".join(map(str, unused))


@pytest.mark.parametrize(
    "guess, expected, unexpected",
    [
        ("run --name x true", "`--id NAME`", "did you mean"),
        ("run --cpus 1 true", "`--resource cpus=N`", "did you mean"),
        ("run --cpus 1 --memory 1g --max-retries 1 true", 'nor "--memory": use `--resource memory=', "retries"),
        ("key create ci --role read --expires 1d -hunter2", 'nor "--expires": use `--expires-in', "hunter2"),
        ("run -e A=b -- sh -c env", "--env NAME=VALUE", "too many"),
        ("submit --priority high true", "start first: -100 to 100", "too many"),
        ("run ls -w 80", "-- ls -w 80", "--directory"),
        ("jobs --status failed", "`hero-supervisor job list --status`", "did you mean"),
        ("run --cpus 1 echo a", "put it after --", "too many"),
        ("run --priority high echo a", "-100 to 100", "did you mean"),
        ("logs web --since 5m", "`service logs NAME --since TIME`", "did you mean"),
        ("jobs --failed", "job list --status failed", "options follow"),
        ("wait --runner default", "--status queued,running --all --quiet", "did you mean"),
        ("backfill nightly", "schedule backfill NAME --from DATE --to DATE", "did you mean"),
        ("run --foreach a true", "--each-line FILE", "did you mean"),
        ("run --logical-date 2026-01-01 true", "--scheduled-at DATE", "did you mean"),
        ("runner wait default", "hero-supervisor job wait", "available commands"),
        ("schedule create s --every 1h --each-node true", "one for each node", "did you mean"),
        ("service create web --after db 'sleep 1'", "services have no order", "did you mean"),
        ("service logs web --since 1h --until 2h", "must be earlier", "usage:"),
        ("service logs web --until 1h --follow", "cannot be combined", "did you mean"),
        ("service logs web --since yesterday", "a duration such as 12h", "usage:"),
        ("run -it bash", "no terminal", "missing payload"),
        ("run --timout 5 true", 'did you mean "--timeout"?', "too many"),
        ("run --bogus true", 'no option "--bogus"', "did you mean"),
        ("ps -json", 'did you mean "--json"?', "-j'"),
        ("run --timeout -1 true", "Missing value", "no option"),
        ("run echo 'a b' --timeout 5", "job run [options] -- echo 'a b'`", "--timeout"),
        ("run python3 -c 1", "job run [options] -- python3 -c 1`", "cpus"),
        ("--json", "a command is missing", "Unknown"),
        ("run --env A=1 B=2 true", "--env takes one value", " -- "),
        ("run -e python -- print 1", "as one argument", "after --"),
        ("run --dry-run -- echo a", "needs --resume", "too many"),
        ("run list", "`hero-supervisor ps`", "not found"),
        ("schedule create s -- echo a", "either --cron or --every", "too many"),
        ("schedule create s '0 3 * * *' true", "--cron '0 3 * * *'", " -- "),
        ("service update web -- echo a", "[options] 'echo a'`", "after --"),
        ("service status", "`hero-supervisor service list`", "available"),
        ("secret set TOKEN hunter2", "standard input", "hunter2"),
        ("secret set TOKEN -hunter2", "standard input", "hunter2"),
        ("secret set TOKEN --value=hunter2", "standard input", "hunter2"),
        ("secret add TOKEN hunter2", "secret set NAME", "hunter2"),
        ("runner show default --concurrency 3", "runner set NAME", "did you mean"),
        ("runner edit default", "`hero-supervisor runner set`", "available"),
        ("template new t", "apply -f FILE", "available"),
        ("get jobs", "`hero-supervisor job list`", "available"),
        ("delete key ci", "`hero-supervisor key revoke`", "available"),
        ("job show j --context c", "`hero-supervisor job list --context NAME`", "did you mean"),
        ("run --template t --context-id c", "--context", "--context-id"),
        ("-n prod ps", "--profile NAME", "did you mean"),
        ("lgos", 'hero-supervisor has no command "lgos"\n  did you mean "logs"?', "usage"),
        ("job lst", 'hero-supervisor job has no command "lst"\n  did you mean "list"?', "usage"),
        ("cluster certs frobnicate x", 'has no command "frobnicate"\n  available commands: ', "did you mean"),
    ],
)
def test_a_wrong_guess_leads_to_the_right_form(guess, expected, unexpected):
    done = offline(*shlex.split(guess))
    assert (done.returncode, done.stdout) == (2, "")
    assert expected in done.stderr and unexpected not in done.stderr
    assert max(map(len, done.stderr.splitlines())) < 200


@pytest.fixture(scope="module")
def node():
    with Sandbox() as sandbox:
        node = Node(sandbox, BINARY, "n1", {"runners": [{"name": "default"}], "secrets": {"keys": ["5a" * 32]}})
        node.variables |= {"HOME": str(sandbox.path), "XDG_CONFIG_HOME": str(sandbox.path)}
        yield node.start()


def output(node, line):
    return node.cli(*shlex.split(line)).stdout


@pytest.mark.parametrize(
    "line, expected",
    [
        ("""run -- printf '%s|' 'a b' "it's" '$HOME' '' '*' -h""", "a b|it's|$HOME||*|-h|"),
        ("job run -- 'echo a | tr a b'", "b\n"),
        ("run --arg -h 'echo $1'", "-h\n"),
        ("run -w /usr --max-retries=1 -- sh -c pwd -w", "/usr\n"),
    ],
)
def test_words_after_the_terminator(node, line, expected):
    done = node.cli(*shlex.split(line))
    assert (done.stdout, done.stderr) == (expected, "")


def test_definitions_take_words_after_the_terminator(node):
    output(node, "schedule create joined --cron @yearly -- echo 'a b'")
    output(node, "schedule create --cron @yearly -- named 'echo a'")
    payloads = [node.call("schedule.get", name=name)["job"]["payload"] for name in ["joined", "named"]]
    assert payloads == ["echo 'a b'", "echo a"]
    output(node, "service create joined --no-wait -- sleep 600")
    assert node.call("service.get", name="joined")["payload"] == "sleep 600"
    output(node, "service rm joined")
    for verb in ["submit", "create"]:
        output(node, f"job {verb} --id {verb} -- echo a")
        assert node.call("job.get", job_id=verb)["payload"] == "echo a"


@pytest.mark.parametrize("suffix", ["", "-id"])
def test_caller_and_context_have_hidden_aliases(node, suffix):
    name = f"labelled{suffix}"
    caller, context = f"--caller{suffix} {name}", f"--context{suffix}={name}"
    expected = {"caller_id": name, "context_id": name}.items()
    output(node, f"job submit true --id {name} {caller} {context}")
    assert node.call("job.get", job_id=name).items() >= expected
    assert output(node, f"job wait {context}") == f"{name}  completed\n"
    output(node, "job submit true")
    for option in caller, context:
        assert output(node, f"job list --quiet {option}") == f"{name}\n"
    output(node, f"schedule create {name} --cron @yearly true")
    output(node, f"schedule update {name} {caller} {context}")
    assert node.call("schedule.get", name=name)["job"].items() >= expected
    output(node, f"key create {name} --scope user {caller}")
    assert [key["caller_id"] for key in node.call("key.list") if key["name"] == name] == [name]


def test_help_shows_only_caller_and_context(commands):
    for option in "--caller", "--context":
        paths = [path for path, options in commands.items() if f"{option}-id" in options]
        assert {"job submit", "job list", "schedule create"} <= set(paths)
        for path in paths:
            text = offline(*path.split(), "--help").stdout
            assert f"{option} <" in text and f"{option}-id" not in text + summary(*path.split()), path


def test_the_front_page_and_options_in_front(node):
    assert output(node, "run --id front 'echo hello'") == output(node, "logs front") == "hello\n"
    for line in ["--json ps", "job --json ls", f"--endpoint {node.address} --endpoint={node.address} --json job list"]:
        assert "front" in [job["id"] for job in json.loads(output(node, line))]
    assert "run|ps|logs|" in output(node, "completion bash")
    assert "front" in output(node, "---completion logs -- positional@0 2 0 hero-supervisor logs ''").split()
    assert "default" in output(node, "---completion ps -- --runner 3 0 hero-supervisor ps --runner ''").split()


@pytest.mark.parametrize(
    "noun, options, shown",
    [
        ("runner", "--concurrency 3", "concurrency: 3"),
        ("key", "--scope read", "scopes: read"),
        ("webhook", "--url https://hooks.invalid/hunter2 --format slack", "server: https://hooks.invalid\n"),
        ("profile", "--endpoint unix:/dev/null/api.sock", "has_key: true"),
    ],
)
def test_the_same_verbs(node, noun, options, shown):
    output(node, f"{noun} create same {options}")
    assert "same" in output(node, f"{noun} ls") and shown in output(node, f"{noun} show same")
    assert "same" in output(node, f"{noun} inspect same --json")
    output(node, f"{noun} delete same")
    if noun == "key":
        assert "state: revoked" in output(node, "key show same")
    else:
        assert "same" not in output(node, f"{noun} list")


@pytest.mark.parametrize(
    "line, status, hint",
    [
        *[(f"{noun} show 0a", 4, f"{noun} list") for noun in ["key", "webhook", "runner", "cluster token"]],
        ("secret delete nope", 4, "secret list"),
        ("logs web", 4, "service logs"),
        ("run -e A=b true", 4, "--env NAME=VALUE"),
        ("run steps.yaml", 1, "--pipeline steps.yaml"),
        ("run steps.py", 1, "--executor python --file steps.py"),
    ],
)
def test_a_failure_points_the_right_way(node, line, status, hint):
    for name in ["steps.yaml", "steps.py"]:
        (node.sandbox.path / name).touch()
    done = node.cli(*line.split(), check=False)
    assert done.returncode == status and hint in done.stderr
