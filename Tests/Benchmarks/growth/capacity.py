"""How much data a cluster takes before it refuses or evicts a key, from a bulk load at full speed beside a job queue."""

import argparse
import concurrent.futures
import contextlib
import itertools
import sys
import threading

from Tests.System.harness.loading import Clients, numbered
from Tests.System.harness.resp import connect, encoded, info
from .clusters import GrowingCluster

POLICIES = "noeviction", "allkeys-lru"
VALUE_BYTES, PIPELINE = 1000, 100
# The queue keeps its length, so that only the load fills the cluster.
JOB = b"".join(encoded(*words) for words in (
    ["MULTI"], ["SADD", "queues", "default"], ["LPUSH", "queue:default", "job"], ["LTRIM", "queue:default", "0", "99"], ["EXEC"]))


def load_until_full(port: int, first: int, is_full: threading.Event) -> int:
    """Returns the number of keys that were accepted. Exits at any error but -OOM."""
    commands, accepted = numbered(first, 2 * first + 10 ** 9, b"SET", b"key:@", b"x" * VALUE_BYTES), 0
    with connect(port) as client, client.makefile("rb") as replies:
        client.settimeout(60)
        while not is_full.is_set():
            client.sendall(b"".join(itertools.islice(commands, PIPELINE)))
            errors = [reply for reply in (replies.readline() for _ in range(PIPELINE)) if reply != b"+OK\r\n"]
            accepted += PIPELINE - len(errors)
            if errors:
                is_full.set()
            if others := [error for error in errors if not error.startswith(b"-OOM")]:
                sys.exit("bench: the load got %r" % others[0])
    return accepted


def megabytes(size: int, policy: str, options: argparse.Namespace) -> float:
    """The size of the values that were loaded."""
    with contextlib.ExitStack() as cleanup, concurrent.futures.ThreadPoolExecutor(size) as pool:
        cluster = GrowingCluster(cleanup, options, "maxmemory %dmb" % options.maxmemory, "maxmemory-policy " + policy)
        cluster.grow(size)
        is_full = threading.Event()
        with Clients(cluster.ports, size, JOB, lines=8) as queue:
            loads = [pool.submit(load_until_full, port, at * 10 ** 9, is_full) for at, port in enumerate(cluster.ports)]
            try:
                while not is_full.wait(0.005) and not queue.errors and not any(each.done() for each in loads):
                    if any(info(port, "stats")["evicted_keys"] != "0" for port in cluster.ports):
                        break
            finally:
                is_full.set()
            keys = sum(each.result() for each in loads)
        if others := [error for error in queue.errors if "OOM" not in error]:
            sys.exit("bench: the queue got " + others[0])
    return keys * VALUE_BYTES / 1e6


def measure(options: argparse.Namespace) -> dict[str, dict[str, float]]:
    """By policy and cluster."""
    return {policy: {"%d nodes" % size: megabytes(size, policy, options) for size in (3, *options.sizes)} for policy in POLICIES}
