"""Indexes in long use: updates in nearly full memory, results that do not fit into memory, and cheap queries beside expensive ones."""

import concurrent.futures
import random
import statistics
import threading
import time

from ..harness import wait
from ..harness.marks import alone, variants
from ..harness.nodes import peak_resident, resident
from ..harness.resp import table
from .support import is_error, pairs, refused, three_nodes, when_ready, write_all

ARTICLES = 4000


def article(chance, number):
    return ["HSET", "article:%d" % number, "views", 0, "body", " ".join("w%d" % chance.paretovariate(0.25) for _ in range(300))]


@variants("policy", ["noeviction", "allkeys-lru"])
@variants("groups", [1, 4], slow=[1])
def test_updates_in_nearly_full_memory(site, groups, policy):
    """Each update leaves a removed copy of its document in the index. These must not count as if they were live data."""
    cluster, chance = site.skein(1, "initial-groups %d" % groups, "auto-split no", "maxmemory-policy " + policy), random.Random(site.seed)
    client = site.client(cluster.base)
    assert client("FT.CREATE articles SCHEMA body TEXT views NUMERIC") == "OK"
    articles = [article(chance, number) for number in range(ARTICLES)]
    write_all(client, articles)
    assert when_ready(client, "FT.SEARCH", "articles", "*", "LIMIT", 0, 0) == [ARTICLES]
    limit = int(int(client.info("everything")["used_memory_dataset"]) / 0.85)
    assert client("CONFIG", "SET", "maxmemory", limit) == "OK"

    write_all(client, (["HINCRBY", words[1], "views", 1] for words in articles))
    end, updates, sizes = time.monotonic() + site.size(2, 600), 0, []
    while time.monotonic() < end:
        # Few changes at a time leave garbage in the index without reaching a compaction.
        some = chance.sample(articles, chance.choice([10, 300, 1500]))
        write_all(client, chance.choice([[["HINCRBY", words[1], "views", 1] for words in some], [["DEL", words[1]] for words in some] + some]))
        write_all(client, [["SET", "probe", 1]])
        updates += len(some)
        sizes.append(resident(cluster.pid(1)))
    assert int(client.info("everything")["evicted_keys"]) == 0
    assert when_ready(client, "FT.SEARCH", "articles", "*", "LIMIT", 0, 0) == [ARTICLES]
    # The limit is real.
    assert policy != "noeviction" or any(is_error(client("SET", "filler:%d" % n, "x" * (limit // 100)), "OOM") for n in range(25))
    print("%d updates with maxmemory %.1f MB; at most %.0f MB were resident" % (updates, limit / 2**20, max(sizes) / 2**20))


@variants("groups", [1, 4])
def test_streaming(site, groups):
    """All rows together exceed what a query may hold."""
    cluster, count = three_nodes(site, groups, *site.size(["maxmemory-clients 32mb"], [])), site.size(2000, 40_000)
    client, admin = site.client(cluster.nodes()[0][1]), site.client(cluster.base)
    assert client("FT.CREATE index SCHEMA n NUMERIC") == "OK"
    write_all(client, (["HSET", "h:%d" % n, "n", n, "body", "x" * 7000] for n in range(count)))
    assert when_ready(client, "FT.SEARCH", "index", "*", "LIMIT", 0, 0) == [count]
    refused(client("FT.AGGREGATE index * LOAD *"), "too large")

    started = time.monotonic()
    assert len(client("FT.AGGREGATE index * LOAD * LIMIT 0 10")[1:]) == 10
    seconds = time.monotonic() - started
    assert seconds < site.size(5, 0.1)
    pages = [client("FT.AGGREGATE index * LOAD 1 @n LIMIT %d 700" % first)[1:] for first in (0, 700)]
    assert pages[0] + pages[1] == client("FT.AGGREGATE index * LOAD 1 @n LIMIT 0 1400")[1:], "pages overlap"

    (_, *rows), cursor = client("FT.AGGREGATE index * LOAD * FILTER @n>=100 WITHCURSOR COUNT 50")
    numbers = [int(pairs(row)[b"n"]) for row in rows]
    # The cursor continues at a position, whichever group has it by then.
    number = table(cluster.base, "SKEIN.GROUPS")[0]["number"]
    wait(lambda: not is_error(admin("SKEIN.SPLIT", number)), "the split is accepted")
    wait(lambda: len(table(cluster.base, "SKEIN.GROUPS")) > groups, "the group has split")
    while cursor:
        (_, *rows), cursor = when_ready(client, "FT.CURSOR", "READ", "index", cursor)
        numbers += [int(pairs(row)[b"n"]) for row in rows]
    assert sorted(numbers) == list(range(100, count))
    print("the first ten rows of %d took %.1f ms" % (count, 1000 * seconds))


@alone
@variants("groups", [1, 4], slow=[1])
def test_cheap_queries_beside_expensive_ones(site, groups):
    """Together, the expensive queries that wait at a leader take longer than `request-timeout`."""
    cluster, stopping = site.skein(1, "initial-groups %d" % groups, "auto-split no", "request-timeout 3000"), threading.Event()
    client = site.client(cluster.base)
    assert client("FT.CREATE index SCHEMA words TEXT tag TAG") == "OK"
    write_all(client, [["HSET", "h:%d" % n, "tag", n, "words", " ".join("u%dx%d" % (n, each) for each in range(100))] for n in range(400 * groups)])
    expensive = ["FT.SEARCH", "index", "|".join(["*zz*"] * 50), "LIMIT", 0, 0]
    started = time.monotonic()
    assert when_ready(client, *expensive) == [0]
    alone = time.monotonic() - started

    def disturb(other):
        while not stopping.is_set():
            other(*expensive)

    with concurrent.futures.ThreadPoolExecutor(60) as pool:
        running, times = [pool.submit(disturb, site.client(cluster.base)) for _ in range(60)], []
        try:
            time.sleep(0.5)
            for n in range(site.size(30, 300)):
                started = time.monotonic()
                assert client("FT.SEARCH index @tag:{%d} NOCONTENT" % n) == [1, b"h:%d" % n]
                times.append(time.monotonic() - started)
        finally:
            stopping.set()
    for each in running:
        each.result()
    # In the order of arrival, a cheap query would wait for all sixty.
    assert statistics.median(times) < 10 * alone, (times, alone)
    print("cheap queries took %.0f ms, at most %.0f ms; an expensive one alone takes %.0f ms" % (1000 * statistics.median(times), 1000 * max(times), 1000 * alone))


def test_cursors_count_their_queries(site):
    cluster = site.skein(1, "maxmemory-clients 32mb")
    client = site.client(cluster.base)
    assert client("FT.CREATE index SCHEMA tag TAG") == "OK"
    write_all(client, [["HSET", n, "tag", "x"] for n in range(3)])
    query, before = "@tag:{x|%s}" % "|".join("t%d" % n for n in range(60_000)), resident(cluster.pid(1))
    replies = [client("FT.AGGREGATE", "index", query, "WITHCURSOR", "COUNT", 1) for _ in range(30)]
    assert not is_error(replies[0]) and is_error(replies[-1], "Too many cursors")
    assert resident(cluster.pid(1)) - before < 100 << 20


def test_highlighting_large_texts(site):
    cluster = site.skein(1)
    client = site.client(cluster.base)
    assert client("FT.CREATE index SCHEMA text TEXT") == "OK"
    write_all(client, [["HSET", n, "text", "hello " + "a1 " * 33_000] for n in range(100)])
    assert when_ready(client, "FT.SEARCH", "index", "hello", "HIGHLIGHT", "LIMIT", 0, 100)[0] == 100
    before = peak_resident(cluster.pid(1))
    refused(client("FT.SEARCH", "index", "a1", "HIGHLIGHT", "TAGS", "<" * 100_000, ">"), "too complex")
    assert peak_resident(cluster.pid(1)) - before < 100 << 20
