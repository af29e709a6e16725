"""Input that is meant to crash or stall a replica gets a clear error, changes nothing, and causes no election."""

import math
import struct
import time

from ..harness import wait
from ..harness.marks import long
from ..harness.resp import Error
from ..migration.module_formats import bloom_filter, document, module_value, text
from .support import compare_replicas, elections

EXPLOSIVE = "$" + "..*" * 12 + ".missing"
DOCUMENTS = {
    "small": text({"integer": 2**63 - 1, "double": 1e308, "list": [1, 2**63 - 1]}),
    "deep": '{"a":' * 120 + "[]" + "}" * 120,
    "wide": text([0] * 200_000),
    "lists": text([[]] * 5000),
    "strings": text(["a" * 1_000_000] * 2),
}


def payload(value):
    """For RESTORE, with a valid checksum, so that the value itself is examined."""
    data, crc = b"\7" + value + b"\x0a\0", 0
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x95ac9329ac4bc9b5 * (crc & 1)
    return data + struct.pack("<Q", crc)


def header(**changes):
    """For BF.LOADCHUNK; valid unless changed."""
    fields = dict(items=0, layers=1, options=5, expansion=2, bytes=144, bits=1152, layer_items=0, rate=0.005,
                  bits_per_item=-math.log(0.005) / 0.480453013918201, hashes=8, capacity=100, exponent=0)
    return struct.pack("<QIIIQQQddIQB", *(fields | changes).values())


def texts():
    """Yields a part of the expected error, and the command; so do the following functions."""
    for value in "[" * 1_000_000, '{"a":' * 200_000, "[" * 129 + "]" * 129:
        yield "recursion limit", "JSON.SET", "new", "$", value
        yield "recursion limit", "JSON.MERGE", "small", "$", value
    for command in "JSON.SET", "JSON.MERGE", "JSON.ARRAPPEND":
        yield "recursion limit", command, "deep", "$" + ".a" * 120, "[" * 9 + "]" * 9
    for value in "1e309", "-1e99999999999999999999", "9" * 1_000_000, "NaN", "01", "", "[1,]", "1\0", '"\\ud800"', '"\\udc00"', b'"\xff"':
        yield "at line 1", "JSON.MSET", "small", "$.integer", 0, "new", "$", value
    yield "too large", "JSON.SET", "new", "$", '"%s"' % ("x" * (17 << 20))
    yield "at line 1", "JSON.SET", "new", "$", "[" + "1e-300," * 1_000_000
    for command in "JSON.SET", "JSON.MSET", "JSON.MERGE":
        yield "valid UTF-8", command, "small", b"$.\xff", 1
    yield "overflow", "JSON.NUMINCRBY", "small", "$.list[*]", 1
    yield "overflow", "JSON.NUMPOWBY", "small", "$.integer", 2**31
    yield "not a number", "JSON.NUMMULTBY", "small", "$.double", 10
    yield "out of bounds", "JSON.ARRINSERT", "small", "$.list", -2**63, 1


def paths(is_long):
    for error, key, path in [
        ("nested too deeply", "small", "$[?(" + "(" * 20_000 + "@" + ")" * 20_000 + ")]"),
        ("nested too deeply", "small", "$" + "[?(@" * 5000 + ")]" * 5000),
        ("nested too deeply", "small", "$" + ".a" * 10_000),
        ("longer than", "small", "$." + "a" * 100_000),
        ("invalid JSON path", "wide", "$[::0]"),
        ("too many values", "deep", EXPLOSIVE),
        ("too many values", "deep", "$" + "['a','a']" * 60 + ".missing"),
        ("too many values", "wide", "$[?($[?(@ == 1)])]"),
        ("too many values", "wide", "$[?($ != $)]"),
    ]:
        yield error, "JSON.GET", key, path
        if is_long or error != "too many values" or path == EXPLOSIVE:
            yield error, "JSON.DEL", key, path
    yield "not supported in writes", "JSON.DEL", "strings", '$[?(@ =~ "a")]'
    yield "too many values", "JSON.GET", "strings", '$[?(@ =~ "(a?){500}a{500}b")]'
    yield "too large", "JSON.GET", "strings", r'$[?(@ =~ "\\pL{1000}")]'


def amplifiers():
    large = text("x" * 1_000_000)
    yield "too ", "JSON.SET", "wide", "$[*]", large
    yield "too ", "JSON.ARRAPPEND", "lists", "$[*]", large
    yield "too ", "JSON.MERGE", "lists", "$[*]", text({str(number): None for number in range(50_000)})
    yield "too ", "JSON.GET", "deep", "INDENT", large, "$"
    yield "too ", "JSON.GET", "strings", "$[%s0]" % ("0," * 20_000)
    yield "too ", "JSON.RESP", "strings", "$[%s0]" % ("0," * 20_000)


def filters():
    for rate in 0, 1, -1, "nan", "inf", "1e-999":
        yield "error rate", "BF.RESERVE", "new", rate, 100
    for number in -1, 2**32, 2**63 - 1, 2**64:
        yield "capacity", "BF.RESERVE", "new", 0.01, number
        yield "expansion", "BF.RESERVE", "new", 0.01, 100, "EXPANSION", number
    yield "could not create", "BF.RESERVE", "new", 1e-300, 2**30
    yield "could not create", "BF.INSERT", "new", "ERROR", 1e-300, "CAPACITY", 2**30, "ITEMS", "a"
    yield "Too many items", "BF.INSERT", "new", "ERROR", 1e-300, "CAPACITY", 100_000, "ITEMS", *range(100_000)
    for data in (header()[:-1], header() + b"x", header(layers=0), header(layers=2**32 - 1), header(bits=0), header(bits=2**40),
                 header(bytes=0, bits=0), header(bytes=2**60, bits=2**63), header(hashes=0), header(hashes=2**32 - 1), header(exponent=64),
                 header(rate=math.nan), header(items=2**64 - 1), header(capacity=2**64 - 1)):
        yield "bad data", "BF.LOADCHUNK", "new", 1, data
    yield "invalid offset", "BF.LOADCHUNK", "filter", 2**63 - 1, "x"
    yield "bad data", "BF.LOADCHUNK", "filter", -2**63, "x"
    yield "Too big", "BF.LOADCHUNK", "filter", 1001, "x" * 1000


def payloads():
    cbors = b"\x81" * 10_000, b"\x9f" * 10_000, b"\x9b" + b"\xff" * 8, b"\x7b" + b"\x7f" * 8, b"\xf9\x7e\0", b"\xd8\x56\x43abc", b"\xa1\1\1"
    values = [module_value("ReJSON-RL", 4, cbor) for cbor in cbors]
    values += [module_value("ReJSON-RL", 3, field) for field in (b"[" * 10_000, b"1e999", 5)]
    values += [module_value("MBbloom--", 4, 0, 2**60, 5, 2), module_value("MBbloom--", 4, 0, 1, 5, 2, 100, 0.005, 8, 11.03, 2**34, 0, bytes(8), 0)]
    for whole in document({"a": [1.5, "b"]}, 4), bloom_filter([b"a"], 4):
        values += [whole[:end] for end in range(0, len(whole), 3)]
    for value in values:
        yield "Bad data format", "RESTORE", "small", 0, payload(value), "REPLACE"


def test_refused_without_an_election(site):
    # The short form shares the processors with other tests.
    cluster = site.skein(3, "auto-split no", *site.size(["election-timeout 2000"], []))
    client = site.client(cluster.nodes()[0][1])
    setup = [["JSON.SET", key, "$", value] for key, value in DOCUMENTS.items()]
    setup += [["BF.LOADCHUNK", "filter", 1, header()], ["RESTORE", "restored", 0, payload(document([1], 4))]]
    assert client.many(setup) == ["OK"] * len(setup)

    digest, before, times, failures = client("DEBUG DIGEST"), elections(cluster), [], []
    assert before and not isinstance(digest, Error)
    for error, *words in (*texts(), *paths(site.is_long), *amplifiers(), *filters(), *payloads()):
        title, started = " ".join("%.40s" % word for word in words[:5]), time.monotonic()
        reply = client(*words)
        times.append((time.monotonic() - started, title))
        if not (isinstance(reply, Error) and error in reply):
            failures.append("%s: expected %r, got %.200r" % (title, error, reply))
        if (now := elections(cluster)) != before:
            failures.append("%s: an election, after %.2f s" % (title, times[-1][0]))
            before = now
    assert not failures, "\n".join(failures)
    assert client("DEBUG DIGEST") == digest, "the contents"
    compare_replicas(site, cluster)
    assert elections(cluster) == before
    print("%d inputs; the slowest took %.2f s: %s" % (len(times), *max(times)))


@long
def test_repeated_without_an_election(site):
    """Commands that each use up their work limit, and together would exceed `busy-limit`."""
    cluster, count, notes = site.skein(3, "auto-split no"), 40, []
    client = site.client(cluster.nodes()[-1][1])
    client.connection.socket.settimeout(300)
    assert client("JSON.SET", "deep", "$", DOCUMENTS["deep"]) == "OK"
    before, forms = elections(cluster), {"JSON.MGET": [["JSON.MGET", *["deep"] * count, EXPLOSIVE]]}
    for name in "JSON.GET", "JSON.DEL":
        words = [name, "deep", EXPLOSIVE]
        forms[name + " in MULTI"] = [["MULTI"], *[words] * count, ["EXEC"]]
        forms[name + " in a script"] = [["EVAL", "for i = 1, %d do redis.pcall(unpack(ARGV)) end" % count, 1, "deep", *words]]
        forms[name + " in a pipeline"] = [words] * count
    for title, commands in forms.items():
        started = time.monotonic()
        client.many(commands)
        wait(lambda: client("SET", "after", title) == "OK", "the group accepts writes", 120)
        notes.append("%s %.1f s" % (title, time.monotonic() - started))
        assert elections(cluster) - before == set(), "elections after " + ", ".join(notes)
    assert client("JSON.GET", "deep").decode() == DOCUMENTS["deep"]
    print(", ".join(notes))
