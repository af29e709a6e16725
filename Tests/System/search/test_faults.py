"""Pairs of a write and a query through different nodes, while nodes are killed and groups split, merge and move. A query may fail with an
error that asks for a retry, but may never miss, double or resurrect a document.

Each writer owns a set of documents, so it knows which versions a query may return. A fourth node is the destination of replica moves.
"""

import collections
import concurrent.futures
import itertools
import json
import random
import threading
import time

from ..harness import GONE, wait
from ..harness.cluster import Cluster
from ..harness.marks import variants
from ..harness.resp import Client, call
from ..harness.resp import is_error as is_raw_error
from .support import blob, is_error, pairs, write_all

WRITERS, KEYS, BALLAST = 8, 12, 2000
TRANSIENT = "TRYAGAIN", "UNCERTAIN", "CLUSTERDOWN", "LOADING"
VECTOR = "VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2"


def store(index, key, owner, version):
    if index == "h":
        return ["HSET", key, "owner", owner, "version", version, "words", "by " + owner, "vector", blob([version])]
    return ["JSON.SET", key, "$", json.dumps({"owner": owner, "version": version, "words": "by " + owner, "vector": [version]})]


class Writer:
    """Owns some documents, so it knows the versions that each may have; 0 stands for none. A write that failed may still take effect at
    any time, so its keys keep both versions and are never written again."""

    def __init__(self, cluster, number, seed):
        self.cluster, self.chance, self.clients = cluster, random.Random("%d %d" % (seed, number)), {}
        self.index, self.owner, self.version = "hj"[number % 2], "writer%d" % number, 0
        self.names = ("%s:%d:%d" % (self.index, number, n) for n in itertools.count())
        self.keys, self.versions = list(itertools.islice(self.names, KEYS)), collections.defaultdict(lambda: {0})
        self.pairs = self.failed_writes = self.retries = 0

    def send(self, node, commands):
        """Returns the last reply, or None after a transient failure."""
        try:
            if node not in self.clients:
                self.clients[node] = Client(node.port)
            reply = self.clients[node].many(commands)[-1]
        except GONE:
            self.clients.pop(node, None)
            return None
        errors = list(filter(is_error, reply if isinstance(reply, list) else [reply]))
        assert all(error.startswith(TRANSIENT) for error in errors), (commands, reply)
        return None if errors else reply

    def draw_write(self):
        """Returns commands, and the versions that they leave."""
        self.version += 1
        first, second, third = some = self.chance.sample(self.keys, 3)
        stores = [store(self.index, key, self.owner, self.version) for key in some]
        choices = [(stores[:1], {first: self.version})] * 3 + [
            ([["DEL", first]], {first: 0}), ([["DEL", first, second]], {first: 0, second: 0}),
            ([["MULTI"], *stores[:2], ["DEL", third], ["EXEC"]], {first: self.version, second: self.version, third: 0}),
        ]
        if self.index == "j":
            choices.append(([["JSON.MSET", *[word for words in stores for word in words[1:]]]], dict.fromkeys(some, self.version)))
        if old := max(self.versions[first]):
            choices.append(([["RENAME", first, second]], {first: 0, second: old}))
        return self.chance.choice(choices)

    def write(self, node):
        commands, changes = self.draw_write()
        is_acknowledged = self.send(node, commands) is not None
        self.failed_writes += not is_acknowledged
        for key, version in changes.items():
            if is_acknowledged:
                self.versions[key] = {version}
            else:
                self.versions[key].add(version)
                self.keys[self.keys.index(key)] = next(self.names)
        return is_acknowledged

    def query(self, nodes, *words):
        def attempt():
            reply = self.send(self.chance.choice(nodes), [words])
            self.retries += reply is None
            return reply
        return wait(attempt, "a query succeeds", 90)

    def verify(self, nodes):
        # The bound tells an outdated index from a current one; the returned versions come from the keys.
        least = self.chance.choice([1, self.version, self.version - self.chance.randrange(KEYS)])
        query = "%s @version:[%d +inf]" % (self.chance.choice(["@owner:{%s}", "@words:%s"]) % self.owner, least)
        options = "LIMIT", 0, 10_000, "PARAMS", 2, "origin", blob([0]), "DIALECT", 2
        if self.chance.random() < 0.2:
            rows = map(pairs, self.query(nodes, "FT.AGGREGATE", self.index, query, "LOAD", 2, "@__key", "@version", *options)[1:])
            rows = [(row[b"__key"], row[b"version"]) for row in rows]
        else:
            query = self.chance.choice(["%s", "%s", "(%s)=>[KNN 10000 @vector $origin]"]) % query
            total, *rest = self.query(nodes, "FT.SEARCH", self.index, query, "RETURN", 1, "version", *options)
            rows = [(key, fields[1]) for key, fields in zip(rest[::2], rest[1::2])]
            assert total == len(rows), "the total of " + query
        seen = {key.decode(): int(version) for key, version in rows}
        assert len(seen) == len(rows), "doubled documents: %s: %r" % (query, rows)
        for key in {*seen, *self.versions}:
            possible = {version if version >= least else 0 for version in self.versions[key]}
            assert seen.get(key, 0) in possible, "%s: %s has version %d, expected one of %r" % (query, key, seen.get(key, 0), possible)
        if self.chance.random() < 0.1:
            assert self.query(nodes, "FT.SEARCH", self.index, "@owner:{ballast}", "LIMIT", 0, 0) == [BALLAST], "documents that never change"

    def run(self, stopping):
        while not stopping.is_set():
            nodes = list(self.cluster.serving)
            if len(nodes) < 2:
                time.sleep(0.05)
                continue
            node = self.chance.choice(nodes)
            is_acknowledged = self.write(node)
            self.verify([other for other in self.cluster.nodes if other is not node])
            self.pairs += is_acknowledged


class Faults:
    def __init__(self, cluster, chance):
        self.cluster, self.chance = cluster, chance

    def groups(self):
        return sorted(self.cluster.groups(), key=lambda group: int(group["first-slot"]))

    def settle(self, condition=lambda groups: True):
        wait(lambda: all(group["state"] == "settled" for group in self.groups()) and condition(self.groups()), "the groups are settled", 120)

    def reshape(self, command, count):
        """In half of the cases, a node is killed meanwhile."""
        numbers = [group["number"] for group in self.groups()]
        first = self.chance.randrange(len(numbers) - count + 1)
        wait(lambda: not is_raw_error(call(self.cluster.port, command, *numbers[first:first + count])), command + " is accepted", 60)
        if self.chance.random() < 0.5:
            self.kill()
        self.settle()

    def kill(self):
        self.cluster.crash(self.chance.choice(self.cluster.nodes))

    def split(self):
        self.reshape("SKEIN.SPLIT", 1)

    def merge(self):
        if len(self.groups()) > 1:
            self.reshape("SKEIN.MERGE", 2)

    def move(self):
        """Drains one of four nodes, so that its replicas move."""
        if len(self.cluster.nodes) == 3:
            self.cluster.add(1)
        number = self.chance.choice(self.groups()[0]["nodes"].split(","))
        wait(lambda: call(self.cluster.port, "SKEIN.DRAIN", "n" + number, "ON") == b"+OK", "the drain is accepted")
        self.settle(lambda groups: number not in groups[0]["nodes"].split(","))
        wait(lambda: call(self.cluster.port, "SKEIN.DRAIN", "n" + number, "OFF") == b"+OK", "the drain is ended")

    def restart(self):
        self.cluster.serving.clear()
        for node in self.cluster.nodes:
            node.kill()
        self.cluster.start(self.cluster.nodes)


@variants("groups", [1, 16], slow=[1])
def test_writes_and_queries(site, groups):
    cluster, count = Cluster(site, "initial-groups %d" % groups, "auto-split no"), site.size(1000, 100_000)
    client = site.client(cluster.port)
    fields = {"owner": "TAG", "version": "NUMERIC", "words": "TEXT", "vector": VECTOR}.items()
    assert client("FT.CREATE h PREFIX 1 h: SCHEMA " + " ".join("%s %s" % field for field in fields)) == "OK"
    assert client("FT.CREATE j ON JSON PREFIX 1 j: SCHEMA " + " ".join("$.%s AS %s %s" % (name, name, kind) for name, kind in fields)) == "OK"
    write_all(client, [store(index, "%s:ballast:%d" % (index, n), "ballast", 1) for index in "hj" for n in range(BALLAST)])

    writers, faults, stopping = [Writer(cluster, n, site.seed) for n in range(WRITERS)], Faults(cluster, random.Random(site.seed)), threading.Event()
    kinds, done = [faults.kill, faults.split, faults.merge, faults.restart, faults.move], collections.Counter()

    def total(name):
        return sum(getattr(writer, name) for writer in writers)

    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        running = [pool.submit(writer.run, stopping) for writer in writers]
        try:
            for fault in itertools.cycle(kinds):
                target = total("pairs") + site.size(200, 1000)
                wait(lambda: any(each.done() for each in running) or total("pairs") >= target, "the writers make progress", 180)
                if any(each.done() for each in running) or total("pairs") >= count and len(done) == len(kinds):
                    break
                fault()
                done[fault.__name__] += 1
        finally:
            stopping.set()
    for each in running:
        each.result()
    for node in cluster.nodes:
        node.check()
    print("%d pairs, %d failed writes, %d repeated queries; %s" % (
        total("pairs"), total("failed_writes"), total("retries"), ", ".join("%s %d" % each for each in done.items())))
