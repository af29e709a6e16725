"""Splits, restores, repairs and bulk loads change neither the order of commands nor the keys."""

import concurrent.futures
import os
import time

from ..harness import TOOL, run, wait
from ..harness.marks import alone, slow
from ..harness.resp import Null, encoded, info
from .support import is_healthy, join, pipeline

CACHE = "maxmemory 30mb", "maxmemory-policy volatile-lru"
MEGABYTE = 1 << 20


def used_bytes(node):
    return int(info(node.port, "memory")["used_memory_dataset"])


def key_count(client):
    return int(client("DBSIZE")[1:])


def fill(members, megabytes):
    """Adds keys that may be evicted, until six nodes hold so much each. Returns their number."""
    client, count = members[0].client(), 0
    # A replica that is moving counts twice, so the first pass can end early.
    for _ in range(2):
        while sum(map(used_bytes, members)) < 6 * megabytes * MEGABYTE:
            assert set(pipeline(client, [("SET", "key:%d" % (count + at), "v" * 4000, "EX", 86400) for at in range(100)])) == {b"+OK"}
            count += 100
        wait(lambda: all(0.8 < used_bytes(node) / (count * 2000 + MEGABYTE / 4) < 1.3 for node in members), "an even spread", 60)
    assert key_count(client) == count
    return count


def test_pipelines_keep_their_order(site):
    members = site.cluster(6, "split-share-size 4mb")
    fill(members, 3)

    def produce(number, jobs_at_once):
        client = members[number].client()
        for first in range(500 * number, 500 * number + 500, jobs_at_once):
            jobs = range(first, first + jobs_at_once)
            pipeline(client, [command for job in jobs for command in (("SET", "job:%d" % job, "body"), ("LPUSH", "queue", job))])

    def work(node):
        client = node.client()
        return sum(isinstance(client("GET", b"job:" + client("BRPOP", "queue", 0)[1][1][1:]), Null) for _ in range(250))

    with concurrent.futures.ThreadPoolExecutor(9) as pool:
        missing = pool.map(work, members)
        list(pool.map(produce, range(3), (1, 5, 20)))
        assert sum(missing) == 0, "jobs without a body"
    assert int(info(members[2].port, "stats")["cross_group_pipelines"]) > 0
    client = members[0].client()
    assert pipeline(client, [("SKEIN.PIPELINE", "GROUP"), ("SKEIN.PIPELINE",), ("RESET",), ("SKEIN.PIPELINE",)]) == [b"+OK", b"$group", b"+RESET", b"$strict"]


def test_restore_evicts_nothing(site):
    members = site.cluster(6, *CACHE)
    count = fill(members, 24)
    run(TOOL, "backup", site.path("backups"), "--host", "127.0.0.1:%d" % members[0].port)
    for node in members:
        node.kill()
    first = site.node("r1", "join yes", *CACHE)
    first.write()
    run(TOOL, "restore", site.path("backups"), "--config", first.file)
    client = first.start().ready().client()
    time.sleep(3)
    assert key_count(client) == count
    assert client("SET", "more", "1").startswith(b"-OOM") and not is_healthy(first)
    # Eviction begins a little below the limit.
    client.ok("CONFIG", "SET", "maxmemory", used_bytes(first) * 102 // 100, "maxmemory-policy", "volatile-lru")
    time.sleep(3)
    assert key_count(client) == count
    client.ok("CONFIG", "SET", "maxmemory", "30mb")
    restored = [first] + [join(site, "r%d" % number, first, *CACHE) for number in range(2, 7)]
    wait(lambda: "eviction-resumed" in first.log() and all(map(is_healthy, restored)), "the keys fit", 120)
    assert key_count(client) == count
    client.ok("CONFIG", "SET", "maxmemory", "10mb")
    wait(lambda: key_count(client) < count, "eviction works again")


def cache_without_a_node(site, megabytes):
    members = site.cluster(6, "node-replace-after 3", *CACHE)
    count = fill(members, megabytes)
    members.pop().kill()
    return members, count


def is_on_live_nodes(members, megabytes):
    return sum(map(used_bytes, members)) > 5.9 * megabytes * MEGABYTE


def test_repair_evicts_nothing(site):
    members, count = cache_without_a_node(site, 17.5)
    client = members[0].client()
    wait(lambda: key_count(client) != count or is_on_live_nodes(members, 17.5), "the repair", 90)
    time.sleep(8)
    assert key_count(client) == count


@slow
def test_repair_waits_for_memory(site):
    members, count = cache_without_a_node(site, 26)
    wait(lambda: any("repair-needs-memory" in node.log() for node in members), "a warning", 60)
    assert not is_healthy(members[0])
    members.append(join(site, "n7", members[0], *CACHE))
    wait(lambda: is_on_live_nodes(members, 26), "the repair", 90)
    assert key_count(members[0].client()) == count


@alone
def test_bulk_load(site):
    """So many connections that their queue is seconds long."""
    members = site.cluster(3)

    def load(number):
        client = members[number % 3].client()
        client.send(b"".join(encoded("SET", "key:%d:%d" % (number, at), os.urandom(1000)) for at in range(4000)))
        return {client.reply() for _ in range(4000)}

    with concurrent.futures.ThreadPoolExecutor(48) as pool:
        assert set().union(*pool.map(load, range(48))) == {b"+OK"}
