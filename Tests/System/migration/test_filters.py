"""Bloom filters against a model of RedisBloom's bits, which uses the C library's logarithm and plain bitmaps."""

import random

from ..harness import TOOL, run
from .module_formats import FACTOR, Layer, murmur
from .test_pairs import split_and_move


class Filter:
    """A key and its model."""

    def __init__(self, client, key, rate, capacity, expansion):
        self.key, self.expansion, self.layers = key, expansion, [Layer(capacity, min(rate, 0.25) / 2)]
        assert client("BF.RESERVE", key, repr(rate), capacity, "EXPANSION", expansion) == "OK"

    def add(self, item):
        first = murmur(item, FACTOR)
        hashes = first, murmur(item, first)
        if any(all(layer.bitmap[byte] >> bit & 1 for byte, bit in layer.places(*hashes)) for layer in self.layers):
            return 0
        last = self.layers[-1]
        if last.count == last.capacity:
            self.layers.append(last := Layer(last.capacity * self.expansion, last.rate / 2))
        for byte, bit in last.places(*hashes):
            last.bitmap[byte] |= 1 << bit
        last.count += 1
        return 1

    def add_some(self, client, chance):
        items = [chance.randbytes(chance.randrange(27)) for _ in range(60)]
        command = chance.choice([["BF.MADD"], ["EVAL", "return redis.call('bf.madd', KEYS[1], unpack(ARGV))", 1]])
        assert client(*command, self.key, *items) == [self.add(item) for item in items]

    def check(self, client):
        assert client("BF.DEBUG", self.key)[1:] == [layer.description() for layer in self.layers]
        cursor, chunks = 1, []
        while cursor:
            cursor, chunk = client("BF.SCANDUMP", self.key, cursor)
            chunks.append(chunk)
        assert b"".join(chunks) == b"".join(layer.bitmap for layer in self.layers), "the bits of %s differ" % self.key


def test_bits_through_moves_restarts_and_files(site):
    chance, skein, other = random.Random(1), site.skein(4, "auto-split no"), site.skein(1)
    client = site.client(skein.base)
    filters = [Filter(client, "filter:%d" % number, 10 ** -chance.uniform(0.1, 12), int(10 ** chance.uniform(0, 5)), chance.randint(1, 5))
               for number in range(40)]
    # An import sends the second one in chunks.
    filters += [Filter(client, "least-rate", 1e-320, 100, 2), Filter(client, "large", 0.01, 5_000_000, 2)]

    def add_and_check(port):
        client = site.client(port)
        for each in filters:
            each.add_some(client, chance)
            each.check(client)

    add_and_check(skein.base)
    split_and_move(skein)
    add_and_check(skein.base)
    for node in range(1, 5):
        skein.kill(node)
    skein.start()
    add_and_check(skein.base)
    run("redis-cli", "-p", skein.base, "--rdb", site.path("filters.rdb"))
    run(TOOL, "import", site.path("filters.rdb"), "-p", other.base)
    add_and_check(other.base)
