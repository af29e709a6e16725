"""The part of scripts/check that reads source files: imports, words and file locations. Package.swift
says what each target may import. Targets with strict memory safety are pure: they must be deterministic."""

import os
import re
import subprocess
import sys

from Tests.Benchmarks.report import pages
from Tests.System.harness import ROOT
from . import docstrings, package
from .docstrings import COMMENT_OR_STRING

IMPORT = re.compile(r"^\s*(?:@\w+(?:\(\w+\))?\s+)*(?:(?:public|package|internal|fileprivate|private)\s+)?import\s+"
                    r"(?:(?:struct|class|enum|protocol|typealias|func|var|let|actor)\s+)?(\w+)", re.M)

# Forbidden in pure targets: sources of time and randomness, and hashes that differ between processes.
IMPURE = re.compile(r"SystemRandomNumberGenerator|ContinuousClock|SuspendingClock|\.randomElement\(\)|\.shuffled\(\)"
                    r"|\.random\(in: [^,()]*\)|\bHasher\(\)|\.hashValue\b|Task\.sleep|Thread\b\.")

# Forbidden everywhere: unfinished work, and paths that exist on one machine only. (Split, so that this file passes.)
FORBIDDEN = re.compile(r"\b(?:TO" r"DO|FIX" r"ME|HA" r"CK|XX" r"X)\b|/wo" r"rk/|/ro" r"ot/|/ho" r"me/")

# Words that Swift identifiers must not contain, and what the field says instead.
RETIRED_WORDS = {
    "answer": "reply", "answered": "replied", "unanswered": "outstanding", "under way": "in flight, in progress",
    "room": "capacity, space", "patience": "timeout", "figure": "metric", "sleeper": "quiescent", "asleep": "quiescent",
    "bedtime": "quiescence", "awake": "active", "trial": "speculation", "offspring": "split child", "burden": "cost",
    "standing": "status", "meeting": "pending join", "stranger": "unauthenticated", "farewell": "removal notice, linger",
    "chore": "pending cleanup", "surroundings": "context", "workbench": "scratch keyspace", "evacuation": "defragmentation",
}
RETIRED = re.compile(r"\b(%s)s?\b" % "|".join(RETIRED_WORDS))
# The same for comments in Sources, and for documents. Code and quotations are exempt.
RETIRED_PHRASES = RETIRED_WORDS | {"answering": "replying", "moved together": "defragmented", "over several groups": "cross-group"}
RETIRED_IN_PROSE = re.compile(r"```.*?```|`[^`\n]*`|\"[^\"\n]*\"|\b(%s)s?\b(?! \d)" % "|".join(RETIRED_PHRASES), re.I | re.S)

CODE_DOCUMENTS = ["docs/developing/architecture.md", "docs/developing/correctness.md", "docs/developing/decisions.md", "docs/CONTRIBUTING.md"]
# Names from other projects that comments mention.
FOREIGN_NAMES = {"BorrowToDestructure", "UniqueArray", "WatchdogSec"}

TOP_LEVEL = {"Package.swift", "Sources", "Tests", "conf", "scripts", "docs", "README.md", "LICENSE"}
# A target of one of these folders of Sources may not depend on a later one.
LAYERS = ["Base", "Data", "Consensus", "Node", "Host", "Features", "Tools"]
GENERATED = ".pb.swift"  # by scripts/protos
SWIFT_LINES_MAX = 800  # a file holds one idea; most need 250 lines

# What every target that is not pure may import, beside its dependencies.
SYSTEM_MODULES = {"Glibc", "Synchronization", "Dispatch"}
# What single files of pure targets may import, by file name.
IMPORT_EXCEPTIONS = {
    "SkeinDocument.swift": {"Foundation", "FoundationEssentials"},  # JSONEncoder and JSONDecoder
    "ByteBuffer.swift": {"Glibc", "Darwin"},  # memcpy and memmove
    "AddressOnly.swift": {"Synchronization"},  # for its smallest type that lives in memory; nothing is shared
    "PairLiveness.swift": {"Synchronization"},  # shared by the engine's loop and the liveness thread
    "PairLiveness+Timeouts.swift": {"Synchronization"},
}

VERSION_SOURCE = "Sources/Node/NodeCore/ServerVersion.swift"
VERSION_COPIES = {
    "Sources/Programs/skein-s3/S3Program.swift": '"skein-s3 %s"',
    "Sources/Programs/skein-gateway/Gateway.swift": '"skein-gateway %s"',
    "Sources/Programs/skein-operator/OperatorProgram.swift": '"skein-operator %s"',
    "conf/helm/skein/Chart.yaml": 'appVersion: "%s"',
    "conf/helm/skein-operator/Chart.yaml": 'appVersion: "%s"',
}

problems = []


def problem(text):
    problems.append(text)


def read(path):
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


def line_at(text, offset):
    return text.count("\n", 0, offset) + 1


def is_pure(target):
    return "strictMemorySafety" in target.settings


def has_import_rules(target):
    """Test code is exempt unless it is pure, and so is the gateway, which uses what Hummingbird depends on."""
    return is_pure(target) or target.folder.startswith("Sources/") and target.name != "skein-gateway"


def check_layers(targets):
    ranks = {name: LAYERS.index(layer) for name, target in targets.items() if (layer := target.folder.split("/")[1]) in LAYERS}
    for name, rank in ranks.items():
        for dependency in sorted(targets[name].dependencies):
            if ranks.get(dependency, 0) > rank:
                problem("Package.swift: %s depends on %s, which is in a higher layer" % (name, dependency))


def check_source(path, text, target):
    permitted = target.dependencies | IMPORT_EXCEPTIONS.get(os.path.basename(path), set())
    if not is_pure(target):
        permitted |= SYSTEM_MODULES
    if target.folder.startswith("Sources/Gateway/"):
        permitted |= {"Foundation"}
    if "AsyncHTTPClient" in target.dependencies:
        permitted |= {"FoundationEssentials"}
    for module in IMPORT.findall(text):
        if module not in permitted:
            problem("%s: may not import %s" % (path, module))
    for number, line in enumerate(text.splitlines(), 1):
        if is_pure(target) and IMPURE.search(line.split("//")[0]):
            problem("%s:%d: not deterministic: %s" % (path, number, line.strip()))
        if target.type != "executable" and target.name not in ("CLI", "ToolSupport") and re.match(r"\s*(?:debugP|p)rint\(", line):
            problem("%s:%d: libraries do not print" % (path, number))


def check_throws(path, text):
    """Each public function of the client library that throws must say what."""
    for comment, signature in re.findall(r"((?:^ *(?:///|@).*\n)*)^ *public (?:mutating )?((?:func|init)[^{]*)\{", text, re.M):
        if re.search(r"\bthrows\b", signature[signature.rfind(")"):]) and "- Throws:" not in comment:
            problem("%s: does not say what it throws: %s" % (path, signature.split("(")[0]))


def check_identifiers(path, text):
    # The names of tests are sentences in backticks.
    code = re.sub(r"`[^`\n]*`", "", COMMENT_OR_STRING.sub("", text))
    for name in sorted(set(re.findall(r"[A-Za-z_]\w*", code))):
        if found := RETIRED.search(" ".join(re.findall(r"[A-Z]?[a-z]+", name)).lower()):
            problem("%s: %s: instead of '%s' say: %s" % (path, name, found[1], RETIRED_WORDS[found[1]]))


def check_prose(path, text):
    if path.endswith(".swift"):
        passages = docstrings.comments(text) if path.startswith("Sources/") else []
    else:
        passages = [(0, text)] if path.endswith((".md", ".conf")) else []
    for offset, passage in passages:
        for found in RETIRED_IN_PROSE.finditer(passage):
            if found[1] and (word := found[1].lower()):
                line = line_at(text, offset + found.start())
                problem("%s:%d: instead of '%s' say: %s" % (path, line, word, RETIRED_PHRASES[word]))


def check_docstrings(paths):
    """Comments, and the documents about the code, must name only what exists. File names count, too."""
    sources = {path: read(path) for path in paths if path.endswith((".swift", ".c", ".h")) and os.path.exists(path)}
    known = set(re.findall(r"\w+", " ".join(paths))).union(FOREIGN_NAMES, *map(docstrings.words_of_code, sources.values()))
    for path, text in sources.items():
        if not path.endswith(".swift") or path.endswith(GENERATED):
            continue
        for offset, name in docstrings.unknown_parameters(text):
            problem("%s:%d: there is no parameter '%s'" % (path, line_at(text, offset), name))
        if path.startswith("Sources/"):
            for offset, words in docstrings.vague_openings(text):
                problem("%s:%d: a docstring must not begin with '%s': name what it describes" % (path, line_at(text, offset), words))
        for offset, comment in docstrings.comments(text):
            for name in docstrings.unknown_names(comment, known):
                problem("%s:%d: nothing is named '%s'" % (path, line_at(text, offset), name))
    for path in CODE_DOCUMENTS:
        for name in docstrings.unknown_names(read(path), known):
            problem("%s: nothing is named '%s'" % (path, name))


def check_links(path, text):
    """The relative links of a Markdown file must lead to a file, and to a heading in it."""
    for link, anchor in re.findall(r"\]\((?!\w+:)([^)#]*)#?([^)]*)\)", text):
        target = os.path.join(os.path.dirname(path), link) if link else path
        if not os.path.exists(target):
            problem("%s: no such file: %s" % (path, link))
        elif anchor:
            headings = re.findall(r"^#+ (.*)", read(target), re.M)
            if anchor not in [re.sub(r"[^\w -]", "", each).lower().replace(" ", "-") for each in headings]:
                problem("%s: no such heading: %s#%s" % (path, link, anchor))


def check_version():
    """The programs and charts that cannot import the server's version must spell out the same."""
    version = re.search(r'let skein = "(.*)"', read(VERSION_SOURCE))[1]
    for path, pattern in VERSION_COPIES.items():
        if pattern % version not in read(path):
            problem("%s: lacks %s, the version in %s" % (path, pattern % version, VERSION_SOURCE))


def main():
    os.chdir(ROOT)
    targets = package.targets()
    # A library with unsafe flags cannot be depended on.
    if "unsafeFlags" in targets["Skein"].settings:
        problem("Package.swift: Skein has unsafe flags")
    check_layers(targets)
    checked = [target for target in targets.values() if has_import_rules(target)]
    listing = subprocess.run(["git", "ls-files", "-co", "--exclude-standard"], capture_output=True, text=True, check=True)
    for path in listing.stdout.splitlines():
        if path.endswith(GENERATED):
            continue
        top = path.split("/")[0]
        if top not in TOP_LEVEL and not top.startswith("."):
            problem("%s: does not belong at the top level" % path)
        try:
            text = read(path)
        except (FileNotFoundError, IsADirectoryError):
            continue
        for number, line in enumerate(text.splitlines(), 1):
            if FORBIDDEN.search(line):
                problem("%s:%d: %s" % (path, number, FORBIDDEN.search(line).group()))
            if line != line.rstrip() and path.endswith((".swift", ".sh", ".py", ".conf", ".c", ".h")):
                problem("%s:%d: blanks at the end of the line" % (path, number))
        if path.endswith(".swift") and text.count("\n") > SWIFT_LINES_MAX:
            problem("%s: %d lines; split it" % (path, text.count("\n")))
        if path.endswith(".swift"):
            check_identifiers(path, text)
        check_prose(path, text)
        if path.startswith(targets["Skein"].folder + "/") and path.endswith(".swift"):
            check_throws(path, text)
        if path == "README.md" or path.startswith(("docs/", "Tests/")) and path.endswith(".md"):
            check_links(path, text)
        if path.endswith("/Placeholder.swift"):
            problem("%s: an empty target" % path)
        for target in checked:
            if path.startswith(target.folder + "/") and path.endswith(".swift"):
                check_source(path, text, target)
    check_docstrings(listing.stdout.splitlines())
    check_version()
    for path in pages.outdated():
        problem("%s: differs from %s; run scripts/bench --report --render" % (path, pages.RESULTS))
    for text in problems:
        print("check: " + text)
    sys.exit(1 if problems else 0)
