"""What documents cost: an edit of a large one against a small one, and throughput and memory against strings."""

import random
import statistics

from ..harness import run, wait
from ..harness.marks import alone, long
from ..migration.module_formats import text
from .support import microseconds


def record(number):
    """About 100 bytes."""
    return {"id": number, "name": "customer %d" % number, "active": True, "score": 12.75, "tags": ["red", "green"], "city": "Amsterdam", "n": 0}


SHAPES = {  # of about 1 KB
    "records": text([record(number) for number in range(10)]),
    "strings": text({"field%d" % number: "some words of text, " * 2 for number in range(20)}),
    "digits": text([number % 10 for number in range(512)]),
    "decimals": text([number % 10 + 0.1 for number in range(256)]),
}


@alone
def test_one_field(site):
    """Sets random fields to strings of random lengths. Without replication and syncs, which would hide the difference."""
    cluster, chance = site.skein(1, "auto-split no", "appendfsync no", "allow-write-loss yes"), random.Random(site.seed)
    client, pid, copies, batch, small, large = site.client(cluster.base), cluster.pid(1), site.size(6, 12), 200, 10, 90_000
    for count in small, large:
        value = text({"list": [record(n) for n in range(count // 2)], "map": {"r%d" % n: record(n) for n in range(count // 2)}})
        for copy in range(copies):
            assert client("JSON.SET", "%d:%d" % (count, copy), "$", value) == "OK"
    assert len(value) > 10_000_000

    def is_saving():
        return client.info("persistence")["rdb_bgsave_in_progress"] == "1"

    def measure(command, count, saves):
        """The main thread's time for an edit, or None if a snapshot ended too early. The edits are the first of their snapshot."""
        edits = [[*command, "%d:%d" % (count, number % copies), chance.choice(["$.list[%d].city", "$.map.r%d.city"]) % chance.randrange(count // 2),
                  text("x" * chance.randrange(20))] for number in range(batch)]
        wait(lambda: not is_saving(), "the snapshot is written", 60)
        started = microseconds(pid, pid)
        replies = client.many([["BGSAVE"]] * saves + edits + [["INFO", "persistence"]])
        spent = microseconds(pid, pid) - started
        assert replies[saves:-1] == ["OK"] * batch
        return spent / batch if b"rdb_bgsave_in_progress:%d" % saves in replies[-1] else None

    script, notes = client("SCRIPT", "LOAD", "return redis.call('json.set', KEYS[1], ARGV[1], ARGV[2])"), []
    for title, command, saves in ("alone", ["JSON.SET"], False), ("in a script", ["EVALSHA", script, 1], False), ("during a snapshot", ["JSON.SET"], True):
        rounds = [[wait(lambda: measure(command, count, saves), "edits are measured " + title) for count in (small, large)]
                  for _ in range(site.size(3, 9) if saves else 25)]
        in_small, in_large = map(statistics.median, zip(*rounds))
        notes.append("%s %.1f us against %.1f us" % (title, in_large, in_small))
        assert in_large <= 10 * in_small, notes
    print("10 MB against 1 KB: " + "; ".join(notes))


@alone
def test_memory(site):
    client, count, ratios = site.client(site.skein(1, "auto-split no").base), site.size(2000, 20_000), {}
    for shape, value in SHAPES.items():
        before = int(client.info("memory")["used_memory_dataset"])
        for first in range(0, count, 1000):
            assert set(client.many([["JSON.SET", "%s:%d" % (shape, first + n), "$", value] for n in range(1000)])) == {"OK"}
        ratios[shape] = (int(client.info("memory")["used_memory_dataset"]) - before) / count / len(value)
    assert all(0.3 < ratio <= 1.5 for ratio in ratios.values()), ratios
    print("bytes per byte of text, with the key: " + ", ".join("%s %.2f" % each for each in ratios.items()))


@long
def test_throughput(site):
    """Three nodes and 50 clients. The limit applies without pipelines; with them, parsing and printing are most of the work."""
    cluster, lines, ratios = site.skein(3, "auto-split no"), [], []

    def measure(depth, words):
        count, started = 20_000 if depth == 1 else 48_000, sum(map(microseconds, cluster.pids()))
        output = run("redis-benchmark", "-p", cluster.nodes()[-1][1], "-n", count, "-r", 1000, "-P", depth, "--csv", *words)
        return float(output.rsplit('","', 7)[1]), (sum(map(microseconds, cluster.pids())) - started) / count

    for shape in "records", "strings":
        value = SHAPES[shape].decode()
        for depth in 1, 16:
            for pair in [(["JSON.SET", "j:__rand_int__", "$", value], ["SET", "s:__rand_int__", value]),
                         (["JSON.GET", "j:__rand_int__"], ["GET", "s:__rand_int__"])]:
                rounds = [measure(depth, pair[0]) + measure(depth, pair[1]) for _ in range(3)]
                rate, time, plain_rate, plain_time = map(statistics.median, zip(*rounds))
                lines.append("\n  %s, %s, pipelines of %d: %.0f/s against %.0f/s (%.2f); processor time %.1f us against %.1f us" % (
                    pair[0][0], shape, depth, rate, plain_rate, rate / plain_rate, time, plain_time))
                if depth == 1:
                    ratios.append(rate / plain_rate)
    assert min(ratios) >= 0.5, "".join(lines)
    print("".join(lines))
