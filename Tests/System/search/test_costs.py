"""What indexes cost with 100,000 documents that have vectors of 384 dimensions: latency, rebuilds, memory, and the throughput of writes."""

import concurrent.futures
import contextlib
import random
import statistics
import threading
import time

from ..documents.support import microseconds, restart
from ..harness import run, wait
from ..harness.marks import long, variants
from ..harness.nodes import resident
from .support import blob, index_memory, is_error, pairs, three_nodes, when_ready, write_all

DIMENSIONS = 384
CREATE = ("FT.CREATE index PREFIX 1 d: SCHEMA owner TAG kind TAG n NUMERIC words TEXT "
          "v VECTOR FLAT 6 TYPE FLOAT32 DIM %d DISTANCE_METRIC COSINE" % DIMENSIONS)


class Report:
    """Takes all measurements before it fails, so that one missed limit does not hide the others."""

    def __init__(self):
        self.lines, self.is_met = [], True

    def add(self, is_met, text):
        self.lines.append("\n  %s%s" % (text, "" if is_met else ": MISSED"))
        self.is_met &= is_met

    def finish(self):
        assert self.is_met, "".join(self.lines)
        return "".join(self.lines)


class Corpus:
    """Each owner has ten documents, and each kind a tenth of all."""

    def __init__(self, site):
        self.chance, self.count, self.size = random.Random(site.seed), 0, site.size(20_000, 100_000)
        self.numbers = blob([self.chance.gauss(0, 1) for _ in range(self.size + DIMENSIONS)])

    def vector(self, n):
        return self.numbers[4 * n:4 * (n + DIMENSIONS)]

    def grow(self, client, count):
        write_all(client, (["HSET", "d:%d" % n, "owner", "o%d" % (n // 10), "kind", "k%d" % (n % 10), "n", n, "v", self.vector(n),
                            "words", " ".join("w%d" % self.chance.paretovariate(0.3) for _ in range(10))] for n in range(self.count, count)))
        self.count = count

    def query(self, client, kind):
        """Returns the milliseconds for ten rows."""
        n = self.chance.randrange(self.count - 10)
        words = {
            "selective tag": ["@owner:{o%d}" % (n // 10)], "selective range": ["@n:[%d %d]" % (n, n + 9)],
            "tag of a tenth": ["@kind:{k%d}" % (n % 10)], "range of a tenth": ["@n:[%d (%d]" % (n * 0.9, n * 0.9 + self.count / 10)],
            "KNN": ["*=>[KNN 10 @v $v]", "PARAMS", 2, "v", self.vector(n)],
        }[kind]
        started = time.monotonic()
        reply = client("FT.SEARCH", "index", *words, "DIALECT", 2)
        assert not is_error(reply) and len(reply) == 21, "%s: %.200r" % (kind, reply)
        return (time.monotonic() - started) * 1000

    def median(self, client, kind):
        return statistics.median(self.query(client, kind) for _ in range(41 if kind == "KNN" else 301))

    def wait_until_indexed(self, client):
        assert when_ready(client, "FT.SEARCH", "index", "*", "LIMIT", 0, 0) == [self.count]


@contextlib.contextmanager
def gets_beside(site, cluster, report, title):
    client, stopping, times = site.client(cluster.base), threading.Event(), []

    def get():
        while not stopping.wait(0.002):
            started = time.monotonic()
            assert client("GET", "plain:%d" % len(times)) is None
            times.append((time.monotonic() - started) * 1000)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(get)
        try:
            yield
        finally:
            stopping.set()
    running.result()
    p99 = statistics.quantiles(times, n=100, method="inclusive")[98]
    report.add(p99 < 25, "GET beside %s: p99 %.1f ms, at most %.1f ms, of %d" % (title, p99, max(times), len(times)))


@long
@variants("groups", [1, 16])
def test_latency(site, groups):
    cluster, corpus, report = three_nodes(site, groups), Corpus(site), Report()
    client = site.client(cluster.base)
    assert client(CREATE) == "OK"
    corpus.grow(client, corpus.size // 10)
    small = {kind: corpus.median(client, kind) for kind in ("selective tag", "selective range")}
    corpus.grow(client, corpus.size)
    corpus.wait_until_indexed(client)
    for kind, before in small.items():
        after = corpus.median(client, kind)
        report.add(after < 5 and after <= 2 * before, "%s: %.2f ms, and %.2f ms with a tenth of the documents" % (kind, after, before))
    for kind, limit in ("tag of a tenth", 5), ("range of a tenth", 5), ("KNN", 100):
        median = corpus.median(client, kind)
        report.add(median < limit, "%s: %.2f ms" % (kind, median))
    with gets_beside(site, cluster, report, "KNN queries"):
        for _ in range(3):
            corpus.median(client, "KNN")

    assert client("FT.DROPINDEX index") == "OK"
    wait(lambda: not any(index_memory(site.client(port)) for port in cluster.ports), "the index is freed")
    with gets_beside(site, cluster, report, "a rebuild"):
        started = time.monotonic()
        assert client(CREATE) == "OK"
        corpus.wait_until_indexed(client)
        report.add(time.monotonic() - started < 30, "a rebuild: %.1f s" % (time.monotonic() - started))
    started = time.monotonic()
    restart(cluster, 1, 2, 3)
    serving = time.monotonic()
    corpus.wait_until_indexed(site.client(cluster.base))
    report.add(time.monotonic() - serving < 30, "after a restart: writes in %.1f s, queries %.1f s later" % (serving - started, time.monotonic() - serving))
    print(report.finish())


@long
@variants("groups", [1, 16])
def test_memory(site, groups):
    cluster, corpus, report = three_nodes(site, groups), Corpus(site), Report()
    client = site.client(cluster.base)
    corpus.grow(client, corpus.size)
    # After a restart from snapshots, the process holds no freed buffers that the index could reuse.
    for port in cluster.ports:
        wait(lambda: site.client(port)("SAVE") == "OK", "the snapshots are written", 120)
    restart(cluster, 1, 2, 3)
    client = site.client(cluster.base)

    def steady_megabytes():
        sizes = []
        wait(lambda: time.sleep(1) or sizes.append(resident(cluster.pid(1)) / 2**20) or len(sizes) > 4 and max(sizes[-5:]) - min(sizes[-5:]) < 1,
             "the resident size is steady", 120)
        return sizes[-1]

    before = steady_megabytes()
    assert client(CREATE) == "OK"
    corpus.wait_until_indexed(client)
    growth = steady_megabytes() - before
    for title, size in ("INFO", index_memory(client) / 2**20), ("FT.INFO", float(pairs(client("FT.INFO index"))[b"total_index_memory_sz_mb"])):
        report.add(abs(size - growth) <= growth / 4, "%s reports %.0f MB, and the process grew by %.0f MB" % (title, size, growth))
    assert client("FT.DROPINDEX index") == "OK"
    wait(lambda: index_memory(client) == 0, "INFO reports no index memory")
    left = steady_megabytes() - before
    report.add(left <= growth / 4, "%.0f MB of that are left after FT.DROPINDEX" % left)
    print(report.finish())


@long
@variants("groups", [1, 16])
def test_throughput(site, groups):
    """Fifty clients overwrite 100,000 hashes. The time includes a final query, so that indexing cannot be put off."""
    cluster, report = three_nodes(site, groups), Report()
    client = site.client(cluster.base)
    assert client("FT.CREATE index PREFIX 1 indexed: SCHEMA owner TAG kind TAG n NUMERIC price NUMERIC words TEXT") == "OK"

    def measure(prefix, depth):
        count, started, spent = site.size(10_000, 50_000) * (2 if depth > 1 else 1), time.monotonic(), sum(map(microseconds, cluster.pids()))
        run("redis-benchmark", "-p", cluster.nodes()[-1][1], "-n", count, "-r", 100_000, "-P", depth, "-q", "HSET", prefix + ":__rand_int__",
            "owner", "o__rand_int__", "kind", "book", "n", "__rand_int__", "price", "__rand_int__.5", "words", "a short title with number __rand_int__")
        assert when_ready(client, "FT.SEARCH", "index", "@kind:{book}", "LIMIT", 0, 0)[0] > 0
        return count / (time.monotonic() - started), (sum(map(microseconds, cluster.pids())) - spent) / count

    for depth in 1, 16:
        rate, spent, plain_rate, plain_spent = map(statistics.median, zip(*[measure("indexed", depth) + measure("plain", depth) for _ in range(3)]))
        # The limit applies without pipelines, as in `documents`.
        report.add(depth > 1 or rate >= plain_rate / 2, "pipelines of %d: %.0f/s against %.0f/s (%.2f); processor time %.1f us against %.1f us" % (
            depth, rate, plain_rate, rate / plain_rate, spent, plain_spent))
    print(report.finish())
