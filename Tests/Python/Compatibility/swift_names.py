"""Facts about the documented Swift declarations, from the symbol graphs of the built modules.

A fact names the module that a program imports, so a declaration may move to any module that this one re-exports.
"""

import collections
import itertools
import json
import re
import subprocess
import tempfile
from pathlib import Path

# The modules that the manual shows, and the names in each that its examples and calls need.
DOCUMENTED = {
    "SupervisorClient": r"(?!SocketOwner).*",
    "JSONRPC": r"JSON(\.(init|subscript|null|bool|int|double|string|array|object|isNull|\w+Value))?|JSONObject(\..*)?",
    "EventLoop": r"EventLoop(\.(init|start|run|stop))?",
}
INVISIBLE_TO_CALLERS = re.compile(
    r"(@discardableResult|@frozen|\bfinal|\bconvenience|\bindirect|\bnonisolated\(nonsending\)) "
)


def collect(build):
    description = json.loads((build / "description.json").read_text())
    commands = {command["moduleName"]: command for command in description["swiftCommands"].values()}
    for module, names in DOCUMENTED.items():
        compiler = commands[module]
        pairs = itertools.pairwise(compiler["otherArguments"])
        flags = [word for pair in pairs if pair[0] in ("-Xcc", "-target") for word in pair]
        with tempfile.TemporaryDirectory() as output:
            subprocess.run(
                [Path(compiler["executable"]).resolve().with_name("swift-symbolgraph-extract"), *flags]
                + ["-module-name", module, "-I", build / "Modules", "-module-cache-path", build / "ModuleCache"]
                + ["-output-dir", output, "-experimental-allowed-reexported-modules=" + ",".join(commands)]
                + ["-skip-synthesized-members", "-skip-inherited-docs"],
                check=True,
            )
            for graph in Path(output).iterdir():
                facts = graph_facts(module, json.loads(graph.read_text()))
                yield from (fact for fact in facts if re.fullmatch(names, fact.split()[1].removesuffix(":")))


def graph_facts(module, graph):
    paths = {symbol["identifier"]["precise"]: ".".join(symbol["pathComponents"]) for symbol in graph["symbols"]}
    for symbol in graph["symbols"]:
        path = f"{module} {'.'.join(symbol['pathComponents']).partition('(')[0]}"
        fragments = [part["spelling"] for part in symbol["declarationFragments"] if part["kind"] != "internalParam"]
        if symbol["kind"]["identifier"] == "swift.func.op":
            fragments = [re.sub(r"(\(|, )\w*:", r"\1_:", "".join(fragments))]
        text = INVISIBLE_TO_CALLERS.sub("", "".join(fragments)).replace(" :", ":")
        if "nonisolated " in text:
            yield f"{path} is nonisolated"
        if re.search(r"\bvar ", text) and ("{" not in text or "set }" in text):
            yield f"{path} is settable"
        text = re.sub(r"nonisolated | \{ get( set)? \}", "", text)
        yield f"{path}: " + " ".join(re.sub(r"\blet ", "var ", text).split())
    for link in graph["relationships"]:
        source = paths.get(link["source"])
        target = paths.get(link["target"]) or link.get("targetFallback", "").partition(".")[2]
        # The compiler infers these protocols, and its versions differ in which it lists.
        is_inferred = target in ("Copyable", "Escapable", "BitwiseCopyable", "SendableMetatype")
        if source and link["kind"] == "conformsTo" and not is_inferred:
            yield f"{module} {source} conforms to {target}"


def split(declaration):
    """Returns the text around a function's parameter list, and the parameters."""
    head, _, rest = declaration.partition("(")
    parameters, depth, start = [], 0, 0
    for token in re.finditer(r'"(?:\\.|[^"\\])*"|->| << |[][(){}<>,]', rest):
        if depth == 0 and token[0] in (",", ")"):
            parameters.append(rest[start : token.start()].strip())
            start = token.end()
            if token[0] == ")":
                break
        depth += (token[0] in "([{<") - (token[0] in ")]}>")
    return (head, rest[start:]), list(filter(None, parameters))


def extends(current, recorded):
    """Whether a function differs from the recorded one only by parameters that have defaults."""
    (frame, parameters), (old_frame, remaining) = split(current), split(recorded)
    # A pattern must list all associated values of an enum case.
    if frame != old_frame or ": case " in recorded:
        return False
    for parameter in parameters:
        if remaining and remaining[0] in (parameter, parameter.partition(" = ")[0]):
            remaining.pop(0)
        elif " = " not in parameter:
            return False
    return not remaining


def still_callable(recorded, current):
    overloads = collections.defaultdict(list)
    for fact in current:
        overloads[fact.partition("(")[0]].append(fact)
    missing = recorded - current
    return {old for old in missing if any(extends(new, old) for new in overloads[old.partition("(")[0]])}
