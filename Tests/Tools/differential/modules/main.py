"""Plays episodes against the reference and Skein, or against Skein alone with the reference's recorded results."""

import collections
import json
import pathlib
import random
import re
import time

from Tests.System.harness import ROOT, ConnectionLost
from Tests.System.harness.nodes import wait_until_answering
from Tests.System.harness.resp import Connection
from . import examples, values
from .cases import QUERIES, Case, excerpt, execute, is_refusal, verdict
from .pipelines import aggregation
from .queries import search
from .schemas import INDEX, Schema

RECORDING = pathlib.Path(ROOT, "Tests", "System", "search", "recorded.jsonl")


def search_episode(chance, count, documents):
    schema = Schema(chance)
    writes = [Case(words) for number in range(documents) for words in schema.document(number)]
    at = chance.choice([0, len(writes)])
    yield from [Case(["FLUSHALL"]), *writes[:at], Case(schema.creation()), *writes[at:]]
    # Later, Redis would list the tags of removed documents until it collects its garbage.
    yield from (Case(["FT.TAGVALS", INDEX, field.name], "set") for field in schema.of_kind("TAG"))
    for _ in range(count):
        if chance.random() < 0.03:
            number = chance.randrange(documents)
            yield from map(Case, schema.document(number) if chance.random() < 0.7 else [["DEL", "doc:%d" % number]])
        yield (search if chance.random() < 0.6 else aggregation)(schema)


def episodes(seed, queries, is_compact):
    """Yields a protocol version and the cases to play with it. Each episode depends only on the seed and its number."""
    size, documents = (60, 10) if is_compact else (200, 30)
    for resp in 2, 3:
        yield resp, examples.episode()
    for number in range(-(-queries // size)):
        chance = random.Random("%d %d" % (seed, number))
        resp = chance.choice([2, 3])
        yield resp, search_episode(chance, size, documents)
        yield resp, values.episode(chance, size // 3)


def shown(words):
    """As redis-cli takes them."""
    def quoted(word):
        if isinstance(word, bytes):
            return '"%s"' % "".join("\\x%02x" % byte for byte in word)
        return str(word) if re.fullmatch(r"[^\s'\"]+", str(word)) else json.dumps(word, ensure_ascii=False)
    return " ".join(map(quoted, words))


class Comparison:
    """Counts the verdicts, and prints the first differences."""

    def __init__(self, address, failures):
        self.address, self.failures, self.counts = address, failures, collections.Counter()

    def play(self, resp, results):
        """`results` yields each case with the reference's result."""
        connection, context = Connection(*self.address, resp), []
        for case, expected in results:
            got = execute(connection, case.words)
            outcome = verdict(case, expected, got)
            self.counts["queries" if case.words[0] in QUERIES else "other commands", outcome] += 1
            self.counts["queries", "with rows"] += outcome == "equal" and isinstance(got, dict) and bool(got["rows"])
            context = case.words if case.words[0] == "FT.CREATE" or case.comparison == "value" else context
            if outcome != "different":
                continue
            if self.differences <= self.failures:
                print("RESP%d: %s\n%s\n  expected %.1500s\n  got      %.1500s\n" % (
                    resp, shown(context), shown(case.words), excerpt(case, expected, got), excerpt(case, got, expected)), flush=True)
            if case.comparison in ("value", "document"):
                return

    @property
    def differences(self):
        return self.counts["queries", "different"] + self.counts["other commands", "different"]

    def summary(self):
        return "; ".join("%s %s: %d" % (*kind, count) for kind, count in sorted(self.counts.items()))


def ask_reference(address, resp, cases):
    """Yields each case with its result. If the reference crashes, the episode ends; something else must restart it."""
    wait_until_answering(address[1])
    connection, other = Connection(*address, resp), Connection(*address, 3)
    for case in cases:
        try:
            # An error in the middle of an aggregation only truncates a reply in RESP2.
            result = execute(other, case.words) if case.words[0] == "FT.AGGREGATE" and resp == 2 else None
            result = result if is_refusal(result) else execute(connection, case.words)
        except ConnectionLost:
            print("the reference has crashed: " + shown(case.words))
            return time.sleep(1)
        yield case, result
        if case.comparison == "document" and isinstance(result, str) and not is_refusal(result):
            # RedisJSON reorders an object's members when it removes one.
            rewrite = Case(["JSON.SET", case.words[1], "$", result[1:].encode("latin-1")], "value")
            yield rewrite, execute(connection, rewrite.words)


def compare(reference, address, options):
    """Returns the number of differences."""
    comparison = Comparison(address, options.failures)
    for resp, cases in episodes(options.seed, options.commands, is_compact=False):
        comparison.play(resp, ask_reference(reference, resp, cases))
    print(comparison.summary())
    return comparison.differences


def record(reference, options):
    """One line for each episode's protocol version, and one for each case. Words are bytes in Latin-1."""
    with RECORDING.open("w") as file:
        for resp, cases in episodes(options.seed, options.commands, is_compact=True):
            print(resp, file=file)
            for case, result in ask_reference(reference, resp, cases):
                if case.words[0] not in QUERIES or case.comparison == "reply" or not is_refusal(result):
                    words = [(word if isinstance(word, bytes) else str(word).encode()).decode("latin-1") for word in case.words]
                    print(json.dumps([words, case.comparison, result], separators=(",", ":")), file=file)


def replay(address):
    """Returns the `Comparison` with the recording."""
    comparison, played = Comparison(address, 10), []
    for line in map(json.loads, RECORDING.read_text().splitlines()):
        if isinstance(line, int):
            played.append((line, []))
        else:
            words = [word if word.isascii() and word.isprintable() else word.encode("latin-1") for word in line[0]]
            played[-1][1].append((Case(words, line[1]), line[2]))
    for resp, results in played:
        comparison.play(resp, results)
    return comparison
