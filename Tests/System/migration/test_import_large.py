"""Values that are imported in pieces.

`third_of_memory` imports a list to one node. With SKEIN_LARGE_IMPORT=NODES,GROUPS it imports every type to such a cluster."""

import os

from ..harness import SERVER, TOOL, run, wait
from ..harness.keys import contents
from ..harness.marks import slow, with_references
from .test_importing import saved

MEMORY = 640_000_000
ELEMENT = 10_000
# For each type: the command that adds element number n, and the one that counts them.
TYPES = {
    "list": (lambda key, n, text: ["RPUSH", key, text], "LLEN"),
    "string": (lambda key, n, text: ["APPEND", key, text], "STRLEN"),
    "hash": (lambda key, n, text: ["HSET", key, n, text], "HLEN"),
    "set": (lambda key, n, text: ["SADD", key, text], "SCARD"),
    "zset": (lambda key, n, text: ["ZADD", key, n / 3, text], "ZCARD"),
    "stream": (lambda key, n, text: ["XADD", key, "%d-1" % (n + 1), "f", text], "XLEN"),
}


def grow(client, kind, key, size):
    """Random bytes, which no dump compresses."""
    for first in range(0, size // ELEMENT, 100):
        client.many([TYPES[kind][0](key, n, os.urandom(ELEMENT)) for n in range(first, first + 100)])


@with_references("redis8")
def test_pieces(site, reference):
    """Every type arrives whole: in the snapshot, in the stream, and when the cut-over finds a difference."""
    source, skein = site.redis(reference), site.skein(1, "initial-groups 4")
    theirs, ours, url = site.client(source.port), site.client(skein.base), "redis://127.0.0.1:%d" % source.port
    for kind in TYPES:
        grow(theirs, kind, kind, 5_000_000)
    # Pending entries that were trimmed or deleted, an idle consumer, and a last id without an entry.
    theirs.many([line.split() for line in [
        "XGROUP CREATE stream g 0", "XREADGROUP GROUP g c COUNT 6 STREAMS stream >", "XCLAIM stream g d 0 5-1",
        "XGROUP CREATECONSUMER stream g idle", "XGROUP CREATE stream late $", "XTRIM stream MINID 3", "XDEL stream 4-1 500-1",
        "HEXPIRE hash 5000 FIELDS 1 7", "EXPIRE list 5000"]])

    def details(client):
        stream = client("XINFO STREAM stream")
        stream = dict(zip(stream[::2], stream[1::2]))
        return ([stream[name] for name in (b"length", b"last-generated-id", b"max-deleted-entry-id", b"entries-added")],
                [group[:10] for group in client("XINFO GROUPS stream")], [each[:4] for each in client("XINFO CONSUMERS stream g")],
                [(entry[0], entry[3]) for entry in client("XPENDING stream g - + 10")])

    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    theirs.many([["SET", "streamed", os.urandom(5_000_000), "EX", 5000], ["RESTORE", "restored", 5000_000, theirs("DUMP set")],
                 ["INCR", "after"]])
    wait(lambda: ours("GET after"), "the importer has passed the large values")
    assert details(ours) == details(theirs)
    importer.kill()
    ours.many([["CLIENT", "IMPORT-SOURCE", "ON"], ["LSET", "list", 250, "other"], ["SETRANGE", "string", 4_000_000, "other"]])
    output = run(TOOL, "import", url, "-p", skein.base, "--cut-over")
    assert "2 differed" in output, output
    assert contents(skein.base) == contents(source.port)


@slow
def test_third_of_memory(site):
    """From a file and from a live source, to nodes that have no memory for a second copy."""
    shape = os.environ.get("SKEIN_LARGE_IMPORT")
    count, groups = map(int, (shape or "1,1").split(","))
    limited = site.path("limited-server")
    with open(os.open(limited, os.O_CREAT | os.O_WRONLY, 0o755), "w") as file:
        file.write('#!/bin/sh\nexec prlimit --data=%d "%s" "$@"\n' % (MEMORY, SERVER))
    size, peaks = 200_000_000, []
    for kind in TYPES if shape else ["list"]:
        source = site.redis("redis7", "--rdbcompression", "no")
        theirs, url = site.client(source.port), "redis://127.0.0.1:%d" % source.port
        # A sorted set holds each member twice.
        grow(theirs, kind, "large", size // 2 if kind == "zset" else size)
        for arguments in [saved(site, source)], [url, "--cut-over"]:
            skein = site.skein(count, "initial-groups %d" % groups, binary=limited)
            output = run(TOOL, "import", *arguments, "-p", skein.base)
            assert "all equal" in output or url not in arguments, output
            assert site.client(skein.base)(TYPES[kind][1], "large") == theirs(TYPES[kind][1], "large")
            peak = max(int(site.client(port).info("memory")["used_memory_peak"]) for port in skein.ports)
            peaks.append("%s %d" % (kind, peak // 1_000_000))
            assert peak < 2 * size, peaks
            skein.stop()
        source.stop()
    print("peak memory in MB: " + ", ".join(peaks))


def test_evicted_while_half_built(site):
    """The later pieces make a shorter list. The import must not call that a success."""
    skein, source = site.skein(1, "maxmemory 8mb", "maxmemory-policy allkeys-random"), site.redis("redis7")
    grow(site.client(source.port), "list", "list", 12_000_000)
    output = run(TOOL, "import", saved(site, source), "--skip-memory-check", "-p", skein.base, code=1)
    assert "is incomplete" in output, output
