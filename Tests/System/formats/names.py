"""The public names that docs/stability.md promises to keep.

They are sets by kind, such as "directive". In a file, each line has a kind, a colon, and some of its names."""

import collections
import json
import pathlib
import re
import textwrap

from ..harness import ROOT, TOOL, run


def paths(file):
    """The path of each key of a YAML file, by its indentation."""
    stack = []
    for indent, key in re.findall(r"(?m)^( *)([^\s:#-][^\s:]*):(?= |$)", pathlib.Path(ROOT, file).read_text()):
        stack = [entry for entry in stack if entry[0] < len(indent)] + [(len(indent), key)]
        yield [key for _, key in stack]


def metrics():
    """From the source, because a gateway has many of them only with regions, tenants, tiering or an archive."""
    text = "".join(path.read_text() for path in pathlib.Path(ROOT, "Sources/Programs/skein-gateway").glob("Metrics*.swift"))
    # Literals behind these are fields of INFO.
    text = re.sub(r'(?:Row\(\s*|node\[|node\.\w+\()"\w+"|"\w+":', "", text)
    traffic = re.findall(r'\("(\w+_bytes)", "', text) if r'"skein_region_\(field)_total"' in text else []
    return {*re.findall(r'"((?:redis|etcd|process|skein)_\w+)"', text), *("skein_region_%s_total" % field for field in traffic)}


def subcommands(command, words=()):
    if command["shouldDisplay"] and command["commandName"] != "help":
        words = *words, command["commandName"]
        yield " ".join(words), {("-" if name["kind"] == "short" else "--") + name["name"]
                                for argument in command["arguments"] for name in argument.get("names", ())}
        for child in command.get("subcommands", ()):
            yield from subcommands(child, words)


def current(client):
    """Those of this checkout, and of the node that `client` is connected to."""
    names = collections.defaultdict(set, subcommands(json.loads(run(TOOL, "--experimental-dump-help"))["command"]))
    names["directive"] = {name.decode() for name in client("CONFIG GET *")[::2]}
    names["command"] = {name.decode() for name in client("COMMAND LIST") if name.startswith(b"skein.") and b"|" not in name}
    names["metric"] = metrics()
    # schemathesis compares this description with the gateway.
    for path in paths("docs/using/openapi.yaml"):
        if path[0] == "paths" and len(path) == 3 and path[2] != "parameters" and path[1] != "/api/session":
            names["HTTP " + path[2].upper()].add(path[1])
    for path in paths("conf/kubernetes/operator.yaml"):
        field = ".".join(key for parent, key in zip(path, path[1:]) if parent == "properties")
        if field.startswith("spec."):
            names["SkeinCluster"].add(field)
    return names


def write(path, names):
    lines = ["%s: %s\n" % (kind, line) for kind in sorted(names)
             for line in textwrap.wrap(" ".join(sorted(names[kind])), 110, break_on_hyphens=False)]
    pathlib.Path(path).write_text("".join(lines))


def read(path):
    """Pairs of a kind and a name."""
    lines = [line.split(": ") for line in pathlib.Path(path).read_text().splitlines()]
    return [(kind, name) for kind, names in lines for name in names.split()]
