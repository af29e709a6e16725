"""A cache under a Zipf load of five times its memory: each miss is followed by a SET. Redis gets the same requests, with a limit at
which it holds as many keys. Fails on an error reply, an evicted key outside the cache's prefix, or unequal replicas."""

import argparse
import contextlib
import itertools
import random
import time

from Tests.System.harness.nodes import Redis, Skein
from Tests.System.harness.resp import Client, Error

VALUE = "v" * 500
LIMIT = 8 << 20
PROTECTED = 500


def play(clients, keys, after_batch=lambda: None):
    """Returns the hit rate in per cent, and the mean number of keys, of the second half."""
    hits, sizes = 0, []
    for number, first in enumerate(range(0, len(keys), 200)):
        client, batch = clients[number % len(clients)], keys[first:first + 200]
        values = client.many([["GET", key] for key in batch])
        replies = client.many([["SET", key, VALUE] for key, value in zip(batch, values) if value is None])
        errors = [reply for reply in values + replies if isinstance(reply, Error)]
        assert not errors, errors[0]
        if first >= len(keys) // 2:
            hits += len(batch) - len(replies)
            if number % 10 == 0:
                sizes.append(client("DBSIZE"))
        if number % 10 == 0:
            after_batch()
    return 200 * hits / len(keys), sum(sizes) // len(sizes)


def measure(cleanup, policy, count, groups, requests):
    distinct = 5 * LIMIT * count // 3 // (len(VALUE) + 100)
    weights = list(itertools.accumulate(rank ** -0.99 for rank in range(1, distinct + 1)))
    keys = ["cache:%d" % rank for rank in random.Random(1).choices(range(distinct), cum_weights=weights, k=requests)]
    skein = Skein(count, "--initial-groups", groups, "--auto-split", "no", "--maxmemory", LIMIT, "--maxmemory-policy", policy,
                  "--maxmemory-evict-prefixes", "cache:")
    cleanup.callback(skein.stop)
    clients, used = [Client(port) for port in skein.ports], []
    clients[0].many([["SET", "job:%d" % number, VALUE] for number in range(PROTECTED)])
    ours, held = play(clients, keys, lambda: used.extend(int(client.info("memory")["used_memory_dataset"]) for client in clients))
    assert len(clients[0]("KEYS job:*")) == PROTECTED
    time.sleep(1)
    sizes = set()
    for client in clients:
        client("SKEIN.CONSISTENCY EVENTUAL")
        sizes.add(tuple(client.many([["EXISTS", key] for key in keys[-5000:]])))
    assert len(sizes) == 1 and not any("diverged" in line for line in skein.log()), "the replicas differ"

    redis = Redis("--maxmemory-policy", policy, "--hz", "10")
    cleanup.callback(redis.stop)
    client = Client(redis.port)
    for first in range(0, held - PROTECTED, 200):
        client.many([["SET", "cache:f%d" % number, VALUE] for number in range(first, min(first + 200, held - PROTECTED))])
    client.many([["CONFIG", "SET", "maxmemory", client.info("memory")["used_memory"]], ["FLUSHALL"]])
    theirs, their_keys = play([client], keys)
    print("%-11s %d nodes, %2d groups: hit rate %.1f %% with %d keys; Redis %.1f %% with %d; memory at most %.0f %% of the limit"
          % (policy, count, groups, ours, held - PROTECTED, theirs, their_keys, 100 * max(used) / LIMIT), flush=True)


def main():
    parser = argparse.ArgumentParser(prog="scripts/bench --eviction", description=__doc__)
    parser.add_argument("--requests", type=int, default=400_000, metavar="N", help="for each row (400000)")
    options = parser.parse_args()
    for (count, groups), policy in itertools.product([(3, 1), (5, 16)], ["allkeys-lru", "allkeys-lfu"]):
        with contextlib.ExitStack() as cleanup:
            measure(cleanup, policy, count, groups, options.requests)
