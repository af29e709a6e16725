"""Sends three nodes with 640 MB of address space random commands that allocate up to 512 MB each: alone, in pipelines, in
transactions and in scripts. No node may die, deletions must succeed, and 100 MB of data must fit. In the end the nodes
must start again, and their replicas must be equal."""

import collections
import os
import random
import threading
import time

import pytest

from ..harness import SERVER, ConnectionLost, resp
from ..harness.marks import alone, long
from ..harness.nodes import wait_until_answering
from ..harness.resp import Connection, encoded

ADDRESS_SPACE = 640_000_000
BYTES_MAX = 512 << 20
KEYS = {kind: ["%s%d" % (kind, number) for number in range(6)] for kind in "tszlx"}  # text, set, sorted set, list, stream
RUN_ALL = "for i = 1, #ARGV do redis.pcall(unpack(cjson.decode(ARGV[i]))) end"
FILL = "for i = 1, ARGV[2] do redis.call(ARGV[1], KEYS[1], unpack({i, ARGV[4] .. i .. ('m'):rep(ARGV[3])}, ARGV[5])) end"


class Allocator(threading.Thread):
    def __init__(self, address, seed, deadline):
        super().__init__(daemon=True)
        self.address, self.draw, self.deadline = address, random.Random(seed), deadline
        self.replies, self.failures = collections.Counter(), []

    def size(self, most=BYTES_MAX):
        """From 1 KB up, with all orders of magnitude equally likely."""
        return int(1024 * (most / 1024) ** self.draw.random()) - 16

    def short_command(self):
        def key(kind):
            return self.draw.choice(KEYS[kind])
        kind = self.draw.choice("tszlx")
        return self.draw.choice([
            ["SETRANGE", key("t"), self.size(), "x"], ["SETBIT", key("t"), 8 * self.size(), 1],
            ["BITFIELD", key("t"), "SET", "u8", 8 * self.size(), 1], ["APPEND", key("t"), "x"],
            ["BITOP", "OR", key("t"), key("t"), key("t")], ["COPY", key(kind), key(kind), "REPLACE"],
            ["RENAME", key(kind), key(kind)], ["SUNIONSTORE", key("s"), key("s"), key("s"), key("s")],
            ["ZUNIONSTORE", key("z"), 2, key("z"), key("s")], ["ZRANGESTORE", key("z"), key("z"), 0, -1],
            ["SORT", key("s"), "ALPHA", "STORE", key("l")], ["UNLINK", key(kind)],
        ])

    def request(self):
        """Returns the bytes to send, and the number of replies."""
        commands = [self.short_command() for _ in range(self.draw.choice([1, 1, 5, 60]))]
        form = self.draw.randrange(8)
        if form == 0:
            return encoded("MULTI") + b"".join(encoded(*words) for words in commands) + encoded("EXEC"), len(commands) + 2
        if form == 1:
            return encoded("EVAL", RUN_ALL, 0, *[str(list(map(str, words))).replace("'", '"') for words in commands]), 1
        if form == 2:
            name, kind, first = self.draw.choice([("SADD", "s", 2), ("ZADD", "z", 1), ("RPUSH", "l", 2)])
            count = self.draw.choice([10, 1000, 20000])
            return encoded("EVAL", FILL, 1, self.draw.choice(KEYS[kind]), name, count, self.size() // count,
                           self.draw.random(), first), 1
        if form == 3:
            name, kind = self.draw.choice([("SET", "t"), ("APPEND", "t"), ("RPUSH", "l"), ("SADD", "s")])
            return encoded(name, self.draw.choice(KEYS[kind]), b"v" * self.size()), 1
        if form == 4:
            return encoded("EVAL", "return #('x'):rep(ARGV[1])", 0, self.size()), 1
        return b"".join(encoded(*words) for words in commands), len(commands)

    def run(self):
        try:
            connection = Connection(*self.address)
            while time.monotonic() < self.deadline:
                data, count = self.request()
                try:
                    connection.send(data)
                    for _ in range(count):
                        reply = connection.reply()
                        self.replies[reply.split()[0].decode() if reply[:1] == b"-" else "ok"] += 1
                except ConnectionLost:
                    # Its request was beyond maxmemory-clients.
                    self.replies["disconnected"] += 1
                    connection.open()
                reply = connection.call([b"DEL", self.draw.choice(KEYS[self.draw.choice("tszlx")]).encode()])
                if reply[:1] != b":":
                    self.failures.append("DEL: %r" % reply)
        except (OSError, ConnectionLost) as error:
            self.failures.append("node at port %d: %s" % (self.address[1], error))


def contents(address):
    """What the node's own replicas hold."""
    connection = Connection(*address)
    connection.call([b"READONLY"])
    measures = {"t": b"DIGEST", "s": b"SCARD", "z": b"ZCARD", "l": b"LLEN", "x": b"XLEN"}
    return [connection.call([measures[kind], key.encode()]) for kind in KEYS for key in KEYS[kind]]


def fill(address):
    """Replaces all keys by 100 MB of data, and returns the errors."""
    connection = Connection(*address)
    replies = {connection.call([b"FLUSHALL"])}
    replies |= {connection.call([b"SET", b"data:%d" % number, b"d" * 100_000]) for number in range(1000)}
    return ["filling: %r" % reply for reply in replies - {b"+OK"}]


def attack(nodes, seed):
    """Returns the failures, and the number of replies of each kind."""
    addresses = [("127.0.0.1", port) for port in nodes.ports]
    failures, replies = [], collections.Counter()
    for half in range(2):
        deadline = time.monotonic() + 300
        clients = [Allocator(addresses[number % 3], "%d %d %d" % (seed, half, number), deadline) for number in range(4)]
        for client in clients:
            client.start()
        for client in clients:
            client.join()
            failures += client.failures
            replies += client.replies
        if failures:
            return failures, replies
        if half == 0:
            failures += fill(addresses[0])
    for node in 1, 2, 3:
        nodes.kill(node)
    for node in 1, 2, 3:
        nodes.start_node(node)
    for address in addresses:
        wait_until_answering(address[1])
    deadline = time.monotonic() + 120
    while any(reply[:1] == b"-" for address in addresses for reply in contents(address)) and time.monotonic() < deadline:
        time.sleep(0.5)
    seen = [contents(address) for address in addresses]
    if seen.count(seen[0]) < 3 or any(reply[:1] == b"-" for reply in seen[0]):
        failures.append("the replicas differ: %r" % seen)
    if Connection(*addresses[1]).call([b"EXISTS"] + [b"data:%d" % number for number in range(1000)]) != b":1000":
        failures.append("data is lost")
    return failures, replies


@long
@alone
@pytest.mark.parametrize("groups", [1, 16])
@pytest.mark.parametrize("limit", ["0", "150mb"])
def test_ten_minutes_of_allocations(site, monkeypatch, groups, limit):
    monkeypatch.setattr(resp, "reply_timeout", 120)
    limited = site.file("limited-server", '#!/bin/sh\nexec prlimit --as=%d "%s" "$@"\n' % (ADDRESS_SPACE, SERVER))
    os.chmod(limited, 0o755)
    nodes = site.skein(3, "initial-groups %d" % groups, "maxmemory " + limit, "request-timeout 60000", binary=limited)
    failures, replies = attack(nodes, site.seed)
    print("measured: replies: %s" % dict(replies))
    assert not failures + [line for line in nodes.log() if "# crashed" in line or "state-diverged" in line]
