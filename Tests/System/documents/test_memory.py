"""Short commands that need more memory than `maxmemory` can provide are refused, and cost no other key its place."""

import time

from ..harness import wait
from ..harness.marks import slow
from ..harness.resp import Error
from .support import compare_replicas
from .test_hostile import header

LIMIT = 32 << 20
# With an error rate of 1 %, a filter of this capacity takes about a hundredth of the limit.
PERCENT = 230_000
# `{a}` and `{b}` belong to different groups, if there are several.
KEYS = ["{%s}%d" % (tag, number) for tag in "ab" for number in range(50)]


def reserve(key, percent):
    return ["BF.RESERVE", key, 0.01, percent * PERCENT]


def script(*words, flags=""):
    return ["EVAL", flags + "redis.call('set', KEYS[1], 1) return redis.call(unpack(ARGV))", 2, *words]


def refuses(client, *commands):
    reply = client.many(commands)[-1]
    assert isinstance(reply, Error) and "OOM command not allowed" in reply, "%.200r: %.200r" % (commands, reply)


def limit(site, ports, size):
    for port in ports:
        assert site.client(port)("CONFIG", "SET", "maxmemory", size) == "OK"


def start(site, count, *directives):
    # A COPY of 22 MB between groups takes seconds on a busy machine.
    cluster = site.skein(count, "auto-split no", "election-timeout 2000", "request-timeout 20000", *directives)
    client = site.client(cluster.nodes()[-1][1])
    assert {*client.many([["SET", key, 1] for key in KEYS])} == {"OK"}
    return cluster, client


def refuse_all_forms(site, groups, policy):
    cluster, client = start(site, 3, "initial-groups %d" % groups, "maxmemory %d" % LIMIT, "maxmemory-policy " + policy)
    assert client("BF.RESERVE", "{a}full", 0.01, 1000, "EXPANSION", 32768) == "OK"
    client("BF.MADD", "{a}full", *range(990))
    assert client("BF.LOADCHUNK", "{a}brim", 1, header(items=1000, layer_items=1000, capacity=1000, bytes=1384, bits=11072, expansion=32768)) == "OK"
    digest = client("DEBUG DIGEST")
    for words in (
        reserve("{a}new", 150), reserve("{a}new", 97), ["BF.INSERT", "{a}new", "CAPACITY", 150 * PERCENT, "ITEMS", "a"],
        ["BF.ADD", "{a}brim", "a"], ["BF.MADD", "{a}full", *range(990, 1100)],
        ["BF.LOADCHUNK", "{a}new", 1, header(bytes=LIMIT, bits=8 * LIMIT)],
        ["SETRANGE", "{a}new", LIMIT, "x"], ["SETBIT", "{a}new", 8 * LIMIT, 1], ["BITFIELD", "{a}new", "SET", "u8", 8 * LIMIT, 1],
    ):
        refuses(client, words)
        for other in "{a}other", "{b}other":
            refuses(client, ["MULTI"], ["SET", other, 1], words, ["EXEC"])
            for flags in "", "#!lua flags=allow-oom\n":
                refuses(client, script(other, words[1], *words, flags=flags))
    # Each of these would fit.
    several = [reserve("{a}new%d" % number, 30) for number in range(5)]
    loop = "for i = 2, #KEYS do redis.call('bf.reserve', KEYS[i], 0.01, ARGV[1]) end return redis.call('set', KEYS[1], 1)"
    for other in "{a}other", "{b}other":
        refuses(client, ["MULTI"], ["SET", other, 1], *several, ["EXEC"])
        refuses(client, ["EVAL", loop, 6, other, *(words[1] for words in several), 30 * PERCENT])
    assert client("DEBUG DIGEST") == digest, "the contents"

    assert client(*reserve("{a}large", 70)) == "OK"
    payload = client("DUMP", "{a}large")
    for key in "{a}new", "{b}new":
        refuses(client, ["COPY", "{a}large", key])
        refuses(client, ["RESTORE", key, 0, payload])
    assert [client("EXISTS", "{a}large", *KEYS), client("SET", "after", 1)] == [len(KEYS) + 1, "OK"]
    compare_replicas(site, cluster)


@slow
def test_one_group(site):
    for policy in "noeviction", "allkeys-lru":
        refuse_all_forms(site, 1, policy)


def test_sixteen_groups(site):
    for policy in "noeviction", "allkeys-lru":
        refuse_all_forms(site, 16, policy)


def test_temporary_keys(site):
    """Together they exceed the limit, but never at once."""
    _, client = start(site, 1, "maxmemory %d" % LIMIT)
    assert client("EVAL", "for i = 1, 60 do redis.call('setrange', KEYS[1], 1e6, 'x') redis.call('del', KEYS[1]) end return 1", 1, "t") == 1


def test_full_cache(site):
    for groups in 1, 16:
        _, client = start(site, 1, "initial-groups %d" % groups, "maxmemory %d" % LIMIT, "maxmemory-policy allkeys-lru")
        for number in range(400):
            assert client("SET", number, "x" * 100_000) == "OK"
        refuses(client, reserve("{a}filter", 70))
        assert client.many([["MULTI"], ["SET", "{b}other", 1], reserve("{a}filter", 40), ["EXEC"]])[-1] == ["OK", "OK"]
        wait(lambda: client("SET", "after", 1) == "OK", "eviction has freed the memory")
        assert client("EXISTS", *range(400)) > 100


def test_smallest_node_failover_and_replay(site):
    """The leader's decision stands, whatever limit a replica has when it applies the entry."""
    cluster, client = start(site, 3, "initial-groups 1", "maxmemory-policy allkeys-lru")
    assert [client(*reserve("admitted", 150)), client("BF.ADD admitted a"), client("RENAME admitted gone"), client("DEL gone")] == ["OK", 1, "OK", 1]
    for port in cluster.ports:
        limit(site, cluster.ports, 0)
        limit(site, [port], LIMIT)
        # The others learn of the limit from that node's next hello.
        time.sleep(1)
        refuses(client, reserve("refused", 150))
    limit(site, cluster.ports, LIMIT)
    for node in 1, 2, 3:
        cluster.kill(node)
        survivor = site.client(cluster.ports[node % 3])
        wait(lambda: survivor("SET", KEYS[0], 1) == "OK", "there is a leader", 60)
        refuses(survivor, reserve("refused", 150))
        cluster.start()
        limit(site, cluster.ports, LIMIT)
    for directives in (), ("--maxmemory", str(LIMIT)):
        for node in 1, 2, 3:
            cluster.kill(node)
        cluster.directives = (*cluster.directives, *directives)
        cluster.start()
        assert site.client(cluster.base)("DBSIZE") == len(KEYS), "keys after the replay"
    compare_replicas(site, cluster)


def test_tiering(site):
    """A large filter cannot move to disk, so only the memory counts."""
    _, client = start(site, 1, "storage-engine rocksdb", "maxmemory %d" % LIMIT)
    refuses(client, reserve("filter", 150))
    assert [client(*reserve("filter", 40)), client("SET after 1")] == ["OK", "OK"]
