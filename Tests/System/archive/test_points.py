"""What a restore to a time or to a named point contains."""

import os
import random
import signal
import time

from ..harness import wait
from ..harness.keys import KINDS, build, contents, random_write
from ..harness.marks import slow
from ..harness.resp import call, encoded
from .load import Load, counted, regroup
from .support import archiver_host, helpers, wait_until_archived


def test_random_times(site):
    """Six nodes, because one of three would lead all groups, and take its cuts without a message."""
    cluster = site.primary("initial-groups 8", "archive-base-interval %d" % site.size(4, 15), count=6)
    load, rounds, restores = Load(cluster), site.size(1, 8), site.size(8, 50)

    def crash():
        time.sleep(random.random() ** 3 / 4)
        cluster.crash(random.choice([archiver_host(cluster), *cluster.serving]))
    for command in ["SKEIN.SPLIT", "SKEIN.MERGE"] * rounds:
        load.run_for(1.5)
        regroup(cluster, command, meanwhile=crash)
    wait(lambda: load.run_for(1.5) or len(site.listing()["backups"]) > 1, "there is a second base backup", 60)
    load.finish()
    site.compare_with_latest(cluster)
    assert site.listing()["gaps"] == []
    assert site.verify()["bases_compared"] > 0
    # No cut succeeds while a group elects a leader, splits or merges.
    shortfall = site.check_time(load.judge_restores(site, load.random_times(restores)), 10, "the worst fell short of its time by")
    print("%d restores amid %d counts, %d transfers, %d splits, %d merges and %d kills; %s" % (
        restores, len(load.acknowledged), len(load.receipts), rounds, rounds, 2 * rounds, shortfall))


def test_other_groups_after_a_split(site):
    cluster = site.primary("initial-groups 2", count=1)
    client = site.client(cluster.port)
    client.many([["SET", number, number] for number in range(100)])
    regroup(cluster, "SKEIN.SPLIT")
    site.compare_with_latest(cluster, "--groups", 2)


def test_move_between_two_cuts(site):
    """The group's new node gets a snapshot, so only the old one has the entries since the last cut."""
    cluster = site.primary("initial-groups 3", "replication-factor 1")
    load = Load(cluster, tellers=0)
    archiver, = helpers(cluster)
    os.kill(archiver, signal.SIGSTOP)
    try:
        load.run_for(0.5)
        assert [call(node.port, "SAVE") for node in cluster.nodes] == [b"+OK"] * 3
        assert call(cluster.port, "SKEIN.MERGE", 1, 2) == b":0"
        load.run_for(2)
    finally:
        os.kill(archiver, signal.SIGCONT)
    wait(lambda: len(cluster.groups()) == 2, "the groups have merged", 60)
    load.finish()
    site.compare_with_latest(cluster)
    assert site.listing()["gaps"] == []
    print("the longest write took %.1f s" % max(end - start for start, end in zip(load.sent, load.acknowledged)))


def test_merge_while_the_archiver_pauses(site):
    """The pause is longer than the parents of a merge stay otherwise."""
    cluster = site.primary("initial-groups 2", "request-timeout 2000", count=1)
    archiver, = helpers(cluster)
    os.kill(archiver, signal.SIGSTOP)
    try:
        assert call(cluster.port, "MSET", "a", 1, "b", 2) == b"+OK"
        assert call(cluster.port, "SKEIN.MERGE", 1, 2) == b":0"
        time.sleep(5)
    finally:
        os.kill(archiver, signal.SIGCONT)
    site.compare_with_latest(cluster)
    assert site.listing()["gaps"] == []


def test_before_each_flush(site):
    cluster = site.primary("initial-groups 4", "archive-interval 5000")
    ways = [[["FLUSHALL"]], [["FLUSHDB"]], [["MULTI"], ["FLUSHALL", "ASYNC"], ["EXEC"]]] * site.size(1, 4)
    load, expected, first = Load(cluster, tellers=0), [], 0
    for commands in ways:
        client = site.client(random.choice(cluster.nodes).port)
        wait(lambda: len(load.acknowledged) > first + 30, "there are new keys")
        expected.append(set(range(first, len(load.acknowledged))))
        assert client.many(commands)[-1] in ("OK", ["OK"])
        first = len(load.sent)
    load.finish()
    wait_until_archived(cluster)
    points = site.listing()["points"]
    assert ([(point["label"], point["restorable"]) for point in points]
            == [("FLUSHALL", True), ("FLUSHDB 0", True), ("FLUSHALL in MULTI", True)] * site.size(1, 4))
    for point, numbers, flushed in zip(points, expected, [set(), *expected]):
        with site.restored(point["name"]) as (client, _):
            assert [numbers - counted(client), flushed & counted(client)] == [set(), set()], "missing and surplus keys at " + point["name"]


def test_flush_without_a_cut(site):
    cluster = site.primary("initial-groups 3", "replication-factor 1", "request-timeout 30000")
    host = archiver_host(cluster)
    client, other = site.client(host.port), next(node for node in cluster.nodes if node is not host)
    other.process.send_signal(signal.SIGSTOP)
    client.connection.send(encoded("FLUSHALL"))
    time.sleep(3)
    other.process.send_signal(signal.SIGCONT)
    assert client.reply() == "OK"
    point, = wait(lambda: site.listing()["points"], "the flush is listed")
    assert [point["label"], point["restorable"]] == ["FLUSHALL", False]
    assert "no cut succeeded" in site.run("archive", "list", site.storage.url).stdout
    assert point["time"] in site.refusal(point["name"])


def test_pattern_into_a_live_cluster(site):
    cluster = site.primary("initial-groups 4")
    client, chance = site.client(cluster.port), random.Random()

    def write(count):
        for database in 3, 0:
            client("SELECT", database)
            for prefix in ["cart:", "carts:", "my-cart:"] * count:
                # Keys that expire during the test could not be compared.
                client.many([words for words in random_write(chance, prefix) if not {"PX", "PEXPIRE"} & set(words) or words[-1] == 600000])
        return contents(cluster.port)

    def restore(*options):
        return site.restore(moment, "--keys", "cart:*", "--into", "127.0.0.1:%d" % cluster.port, *options)["restored"]

    def check(expected):
        found = contents(cluster.port)
        assert {key: (found.get(key), expected.get(key)) for key in {*found, *expected} if found.get(key) != expected.get(key)} == {}
    build(client, "hash", 3000, 1000)
    assert client("RENAME hash cart:large") == "OK"
    wanted = {key: value for key, value in write(site.size(40, 300)).items() if key[1].startswith(b"cart:")}
    wait_until_archived(cluster)
    moment = time.time()
    client("DEL", "cart:large", *client("KEYS *")[::2])
    client("SET", client("KEYS cart:*")[0], "newer")
    present = write(site.size(20, 150))
    assert restore("--dry-run", "--replace") == len(wanted)
    check(present)
    assert restore() == len(wanted.keys() - present.keys())
    check(wanted | present)
    assert restore("--replace") == len(wanted)
    check(present | wanted)
    print("%d of %d keys" % (len(wanted), len(present | wanted)))


@slow
def test_large_values_moves_and_eviction(site):
    cluster = site.primary("initial-groups 2")
    client = site.client(cluster.port)
    for kind in KINDS:
        build(client, kind, 1000, 1000)
    assert client("SET", "whole", random.randbytes(site.size(10, 60) << 20)) == "OK"
    site.compare_with_latest(cluster)
    client("DEL whole")
    cluster.add(1)
    leaving = archiver_host(cluster)
    del cluster.serving[leaving]
    load, client = Load(cluster), site.client(cluster.port)
    assert client("SKEIN.FORGET", leaving.name) == "OK"
    wait(lambda: load.run_for(0.2) or cluster.is_settled(), "the replicas have moved", 60)
    load.finish()
    assert client("CONFIG SET maxmemory-policy allkeys-random maxmemory 8mb") == "OK"
    for number in range(100):
        client("SET", "filler:%d" % number, bytes(100_000))
    wait(lambda: len(client("KEYS filler:*")) < 100, "keys are evicted")
    assert client("CONFIG SET maxmemory 0") == "OK"
    site.compare_with_latest(cluster)
    assert site.listing()["gaps"] == []
    load.judge_restores(site, load.random_times(site.size(1, 5)))
