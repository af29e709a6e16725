"""Fuzzes fuzzy words, wildcards and highlighting with random bytes, and compares the results with brute force."""

import collections
import fnmatch
import random
import re
import time

from ..harness.marks import variants
from .support import is_error, pairs, summary, write_all

LETTERS = ["a", "b", "c", "é", "語", "😀"]
JUNK = [b" ", b" ", b"\\", b"-", b"\0", b"\xff", b"\xc3", b"\x80", b"\xf0\x9f", "İ".encode(), b"A", b"ing", b"a" * 70, b"%", b"*", b"?", b"'", b"~", b"|", b"$"]


def distance(one, other):
    """Levenshtein's."""
    row = list(range(len(other) + 1))
    for line, character in enumerate(one, 1):
        previous, row = row, [line]
        for column, each in enumerate(other, 1):
            row.append(min(previous[column] + 1, row[-1] + 1, previous[column - 1] + (character != each)))
    return row[-1]


def compare_clean_text(chance, client, counts):
    word = lambda letters=LETTERS: "".join(chance.choices(letters[:chance.randint(2, len(letters))], k=chance.randint(1, 7)))
    documents = {"clean:%d" % n: [word() for _ in range(chance.randint(1, 5))] for n in range(30)}
    write_all(client, [["HSET", key, "text", " ".join(words)] for key, words in documents.items()])
    for _ in range(30):
        if most := chance.randint(0, 3):
            query = "%" * most + (own := word()) + "%" * most
            is_match = lambda each: distance(own, each) <= most
        else:
            query = "w'%s'" % (own := word(["*", "a", "?", *LETTERS[1:]]))
            is_match = lambda each: fnmatch.fnmatchcase(each, own)
        _, *rows = client("FT.SEARCH", "clean", query, "HIGHLIGHT", "TAGS", "[", "]", "LIMIT", 0, 30, "DIALECT", 2)
        assert {key.decode(): fields[1].decode() for key, fields in pairs(rows).items()} == {
            key: " ".join("[%s]" % each if is_match(each) else each for each in words) for key, words in documents.items() if any(map(is_match, words))}, query
        counts.update({"comparisons": 1, "comparisons with rows": bool(rows)})


def try_junk(chance, client, counts):
    junk = lambda most: b"".join(chance.choices(JUNK + [letter.encode() for letter in LETTERS] * 3, k=chance.randint(0, most)))
    documents = {b"junk:%d" % n: junk(40) for n in range(30)}
    write_all(client, [["HSET", key, "text", text, "tag", text] for key, text in documents.items()])
    for _ in range(30):
        query = chance.choice([b"%$p%", b"%%%$p%%%", b"w'$p'", b"@tag:{w'$p'} ~*$p*", b"$p | (%%$p%% -ab)", b"%" + junk(3) + b"%", junk(8)])
        reply = client("FT.SEARCH", "junk", query, "HIGHLIGHT", "TAGS", "<", ">", "RETURN", 1, "text", "PARAMS", 2, "p", junk(4), "DIALECT", 2)
        for key, fields in pairs([] if is_error(reply) else reply[1:]).items():
            assert re.sub(b"<([^<>]+)>", rb"\1", fields[1]) == documents[key], query
            counts["highlighted texts with junk"] += fields[1] != documents[key]


@variants("groups", [4])
def test_fuzzing(site, groups):
    client, chance, counts = site.client(site.skein(1, "initial-groups %d" % groups).base), random.Random(site.seed), collections.Counter()
    assert client("FT.CREATE clean PREFIX 1 clean: STOPWORDS 0 SCHEMA text TEXT NOSTEM") == "OK"
    assert client("FT.CREATE junk PREFIX 1 junk: SCHEMA text TEXT tag TAG") == "OK"
    end = time.monotonic() + site.size(2, 600)
    while time.monotonic() < end or counts["comparisons"] < 300:
        compare_clean_text(chance, client, counts)
        try_junk(chance, client, counts)
    assert counts["comparisons with rows"] > 100 and counts["highlighted texts with junk"] > 20, counts
    print(summary(counts))
