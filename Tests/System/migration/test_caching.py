"""Eviction and client-side caching. `scripts/bench --eviction` measures hit rates, and the simulator adds faults."""

import os
import signal
import time

from ..harness import ROOT, parallel, run, wait
from ..harness.resp import Error, info

VALUE = "v" * 1000
LIMIT = 4 << 20


def write(client, prefix, count, *options):
    """Returns the errors."""
    replies = []
    for first in range(0, count, 100):
        replies += client.many([["SET", "%s%d" % (prefix, number), VALUE, *options] for number in range(first, first + 100)])
    return [reply for reply in replies if isinstance(reply, Error)]


def count(client, prefix):
    return len(client("KEYS", prefix + "*"))


def test_policies(site):
    skein = site.skein(1, "maxmemory %d" % LIMIT)
    client = site.client(skein.base)
    for policy in "allkeys-lru allkeys-lfu allkeys-random volatile-lru volatile-lfu volatile-random volatile-ttl".split():
        client.many([["FLUSHALL"], ["CONFIG", "SET", "maxmemory-policy", policy]])
        write(client, "lasting", 300)
        write(client, "hot", 200, "EX", 100000)
        for round in range(12):
            client.many([["GET", "hot%d" % number] for number in range(200)] * 2)
            assert write(client, "cold%d:" % round, 500, "EX", 1000) == [], policy
        wait(lambda: int(client.info("memory")["used_memory_dataset"]) <= LIMIT, "the keys are within the limit")
        hot, lasting = count(client, "hot"), count(client, "lasting")
        assert (hot < 170 if "random" in policy else hot > 190) and (lasting == 300) == policy.startswith("volatile"), (policy, hot, lasting)
    assert int(client.info("stats")["evicted_keys"]) > 10000


def test_one_group_may_use_the_free_memory(site):
    """Commands that allocate more than their arguments are charged to their group's share of `maxmemory`."""
    def allocate(client, keys):
        return sum(not isinstance(reply, Error) for reply in client.many([["SETBIT", key, 8_000_000, 1] for key in keys]))
    for count in 1, 3:
        skein = site.skein(count, "initial-groups 16", "maxmemory 30mb")
        for port in skein.ports:
            client = site.client(port)
            assert allocate(client, ["{tag}%d" % number for number in range(15)]) == 15
            assert client("FLUSHALL") == "OK"
            wait(lambda: all(int(info(each, "memory")["used_memory_dataset"]) < 1 << 20 for each in skein.ports), "the memory is free")
        assert allocate(client, ["{tag}%d" % number for number in range(200)]) < 40
        assert client("FLUSHALL") == "OK"
        clients = [site.client(skein.ports[number % count]) for number in range(16)]
        accepted = parallel(lambda at: allocate(clients[at], ["{%d}%d" % (at, number) for number in range(40)]), range(16))
        print("measured: 16 pipelines at once on %d nodes allocated %d MB of 30" % (count, sum(accepted)))
        assert sum(accepted) < 150
        skein.stop(keep_files=True)


def test_restart_evicts_nothing(site):
    """The log's past exceeds the limit, and the present does not."""
    for size, groups in (1, 1), (3, 1), (3, 16):
        skein = site.skein(size, "initial-groups %d" % groups, "maxmemory-policy allkeys-lru", "maxmemory 12mb")
        clients = [site.client(port) for port in skein.ports]
        for client in clients:
            client("CONFIG SET maxmemory 0")
        write(clients[0], "past", 20000)
        clients[0]("FLUSHALL")
        write(clients[0], "present", 2000)
        for client in clients:
            client("CONFIG SET maxmemory 12mb")
        for node in range(size, 0, -1):
            skein.kill(node)
            skein.start()
            # A follower read waits for the replay of its group.
            site.client(skein.ports[node - 1]).many([["READONLY"]] + [["GET", "present%d" % number] for number in range(100)])
        assert site.client(skein.base)("DBSIZE") == 2000, "%d nodes, %d groups" % (size, groups)
        skein.stop(keep_files=True)


def test_mistake_taken_back(site):
    """Only an entry that was already proposed may still evict."""
    skein = site.skein(3, "maxmemory-policy allkeys-lru", "maxmemory-samples 64")
    client = site.client(skein.ports[skein.leader() - 1])
    for remedy in "maxmemory 0", "maxmemory-policy noeviction":
        client("DEBUG POPULATE 100000")
        client("CONFIG SET maxmemory 1mb")
        wait(lambda: client("DBSIZE") < 100000, "eviction has begun")
        assert client("CONFIG SET " + remedy) == "OK"
        left = client("DBSIZE")
        time.sleep(1)
        assert left > 10000 and left - client("DBSIZE") <= 300, (remedy, left, client("DBSIZE"))


def test_protected_keys(site):
    """A node with the smallest limit has the leaders evict, and never a key outside the prefixes and databases."""
    skein = site.skein(3, "initial-groups 4", "maxmemory-policy allkeys-lru", "maxmemory-evict-prefixes cache: page:",
                       "maxmemory-evict-databases 0")
    client, small, events = site.client(skein.base), site.client(skein.ports[2]), site.client(skein.ports[1], resp=3)
    small("CONFIG", "SET", "maxmemory", LIMIT)
    client("CONFIG SET notify-keyspace-events Eem")
    events.connection.send(b"PSUBSCRIBE __keyevent@0__:*\r\n")
    events("PING")
    write(client, "job:", 500)
    client("SELECT 1")
    write(client, "cache:", 500)
    client("SELECT 0")
    assert write(client, "cache:", 8000) == []
    wait(lambda: int(small.info("memory")["used_memory_dataset"]) <= LIMIT, "the small node is within its limit")
    assert [count(client, "job:"), client("SELECT 1"), count(client, "cache:"), client("SELECT 0")] == [500, "OK", 500, "OK"]
    client("GET nothing")
    wait(lambda: events("PING") and [b"__keyevent@0__:keymiss", b"nothing"] in [push[2:] for push in events.pushes], "keymiss")

    def evicted():
        events("PING")
        return {push[3] for push in events.pushes if push[2] == b"__keyevent@0__:evicted"}

    # Eviction continues down to 95 % of the limit, so it may be in progress still.
    written = {b"cache:%d" % number for number in range(8000)}
    wait(lambda: evicted() == written - set(client("KEYS cache:*")), "exactly the evicted keys were announced")
    for port in skein.ports:
        site.client(port)("CONFIG", "SET", "maxmemory", LIMIT)
    errors = write(client, "job:more", 5000)
    assert errors and all(error.startswith("OOM") for error in errors), errors[:3]
    assert count(client, "cache:") == 0


def test_hot_keys(site):
    skein = site.skein(1, "maxmemory-policy allkeys-lfu")
    client = site.client(skein.base)
    client.many([["SET", "cold", 1], ["SET", "hot", 1], *[["GET", "hot"]] * 2000])
    client("RESTORE", "given", 0, client("DUMP cold"), "FREQ", 9)
    assert client("OBJECT FREQ given") == 9
    summary = run("redis-cli", "-p", skein.base, "--hotkeys").split("summary")[1]
    assert summary.index('"hot"') < summary.index('"cold"'), summary


def invalidated(client, *keys):
    """Waits for exactly these invalidations, in any order. None stands for all keys."""
    def received():
        client("PING")
        return {key for push in client.pushes for key in push[1] or [None]}
    wait(lambda: received() >= set(keys), "%r are invalidated" % (keys,))
    assert received() == set(keys)
    client.pushes.clear()


def test_noloop_ignores_own_scripts(site):
    """On the leader and on followers, and with a user whose number travels with the script."""
    skein = site.skein(3, "tracking-max-staleness 60000")
    writer, script = site.client(skein.base), "return redis.call('INCR', KEYS[1])"
    assert writer("ACL SETUSER limited on nopass ~k* +@all") == "OK"
    for port in skein.ports:
        site.client(port, resp=3)("CLIENT TRACKING ON")
    time.sleep(1)
    for port, user, mode in zip(skein.ports * 2, ["default", "limited"] * 3, [[]] * 3 + [["BCAST"]] * 3):
        reader, other = site.client(port, resp=3), site.client(port, resp=3)
        reader.many([["AUTH", user, "any"], ["CLIENT", "TRACKING", "ON", "NOLOOP", *mode], ["MGET", "k1", "k2", "k3"]])
        other.many([["CLIENT", "TRACKING", "ON", "NOLOOP"], ["MGET", "k1", "k2"]])
        reader.many([["EVAL", script, 1, "k1"], ["MULTI"], ["EVAL", script, 1, "k2"], ["EXEC"]])
        invalidated(other, b"k1", b"k2")
        other("EVAL", script, 1, "k3")
        invalidated(reader, b"k3")


def test_tracking(site):
    """Through a node that holds only some of the groups."""
    skein = site.skein(3, "initial-groups 4", "replication-factor 1", "tracking-max-staleness 60000")
    reader, writer = site.client(skein.base, resp=3), site.client(skein.ports[1])
    keys = [b"k%d" % number for number in range(20)]
    # The first tracking client of a node may be told to drop all keys, if a leader is slow.
    site.client(skein.base, resp=3)("CLIENT TRACKING ON")
    time.sleep(1)

    reader.many([["CLIENT", "TRACKING", "ON"], ["MGET", *keys], ["GET", "expiring"]])
    writer.many([["SET", "untracked", 1], *[["SET", key, 1] for key in keys]])
    invalidated(reader, *keys)
    writer.many([["SET", "k1", 2], ["SET", "expiring", 1, "PX", 1500]])
    invalidated(reader, b"expiring")
    reader("GET expiring")
    invalidated(reader, b"expiring")
    reader.many([["GET", "k1"], ["SET", "k1", 3]])
    assert reader.pushes[:1] == [[b"invalidate", [b"k1"]]], "its own write is invalidated before the reply"
    invalidated(reader, b"k1")

    reader.many([["CLIENT", "TRACKING", "OFF"], ["CLIENT", "TRACKING", "ON", "OPTIN", "NOLOOP"], ["GET", "k0"], ["CLIENT", "CACHING", "YES"],
                 ["MULTI"], ["GET", "k1"], ["GET", "k2"], ["EXEC"], ["GET", "k3"], ["SET", "k2", "own"]])
    writer.many([["SET", "k0", 4], ["SET", "k3", 4], ["SET", "k1", 4]])
    invalidated(reader, b"k1")
    writer("SET k2 5")
    invalidated(reader, b"k2")

    subscriber, data = site.client(skein.base), site.client(skein.base)
    number = subscriber("CLIENT ID")
    subscriber("SUBSCRIBE __redis__:invalidate")
    assert "does not exist" in data("CLIENT", "TRACKING", "ON", "REDIRECT", writer("CLIENT ID"))
    data.many([["CLIENT", "TRACKING", "ON", "REDIRECT", number], ["GET", "k7"]])
    writer("DEL k7")
    assert subscriber.reply() == [b"message", b"__redis__:invalidate", [b"k7"]]
    data.connection.close()
    assert subscriber.reply() == [b"message", b"__redis__:invalidate", None]

    writer("ACL SETUSER limited on nopass +@all ~user:a*")
    reader.many([["CLIENT", "TRACKING", "OFF"], ["AUTH", "limited", "x"], ["CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "user:"]])
    writer.many([["MSET", "user:secret", 1, "other", 1], ["MSET", "user:a1", 1, "user:a2", 1]])
    invalidated(reader, b"user:a1", b"user:a2")
    writer("FLUSHALL")
    invalidated(reader, None)


def test_tracking_in_transactions(site):
    for nodes, groups in (1, 1), (3, 16):
        skein = site.skein(nodes, "initial-groups %d" % groups, "tracking-max-staleness 60000")
        reader, writer = site.client(skein.base, resp=3), site.client(skein.ports[-1])
        site.client(skein.base, resp=3)("CLIENT TRACKING ON")
        time.sleep(1)

        def send(lines):
            return reader.many([line.split() for line in lines.split(", ")])

        def change(*keys):
            writer.many([["SET", key, 1] for key in keys])

        send("CLIENT TRACKING ON OPTIN, MULTI, GET before, CLIENT CACHING YES, GET a, GET b, EXEC, GET behind")
        change("before", "behind", "a", "b")
        invalidated(reader, b"a", b"b")
        send("CLIENT TRACKING OFF, CLIENT TRACKING ON OPTOUT, MULTI, GET before, CLIENT CACHING NO, GET a, EXEC, GET behind")
        change("a", "before", "behind")
        invalidated(reader, b"before", b"behind")
        send("CLIENT TRACKING OFF, MULTI, GET before, CLIENT TRACKING ON, GET a, EXEC")
        change("before", "a")
        invalidated(reader, b"a")

        # New prefixes, because the reader's node may not have applied the last changes yet.
        send("CLIENT TRACKING OFF, CLIENT TRACKING ON BCAST PREFIX y PREFIX x PREFIX z")
        writer("MSET y{t}1 1 x{t}1 1 y{t}2 1 d{t} 1")
        wait(lambda: reader("PING") and reader.pushes, "the invalidations have come")
        assert [sorted(push[1]) for push in reader.pushes] == [[b"x{t}1"], [b"y{t}1", b"y{t}2"]]


def test_staleness_bound(site):
    """A node that is cut off hears of no writes, so its clients must drop their keys."""
    skein = site.skein(3)
    node = next(node for node in (1, 2, 3) if node != skein.leader())
    reader = site.client(skein.ports[node - 1], resp=3)
    reader.many([["CLIENT", "TRACKING", "ON"], ["GET", "k"]])
    others = [other for other in (1, 2, 3) if other != node]
    for other in others:
        skein.send_signal(other, signal.SIGSTOP)
        site.cleanup.callback(skein.send_signal, other, signal.SIGCONT)
    stopped = time.monotonic()
    invalidated(reader, None)
    print("after %.2f s" % (time.monotonic() - stopped))


CACHE_OF_REDIS_PY = """
import sys, time, redis
from redis.cache import CacheConfig
cached = redis.Redis(port=int(sys.argv[1]), protocol=3, cache_config=CacheConfig())
other, node = redis.Redis(port=int(sys.argv[2])), redis.Redis(port=int(sys.argv[1]))
calls = lambda: node.info("commandstats").get("cmdstat_get", {}).get("calls", 0)
for number in range(20):
    cached.set("own", number)
    assert cached.get("own") == b"%d" % number
    other.set("foreign", number)
    deadline = time.monotonic() + 10
    while cached.get("foreign") != b"%d" % number:
        assert time.monotonic() < deadline, "stale"
before = calls()
for _ in range(1000):
    cached.get("foreign")
assert calls() - before < 10, "nothing is cached"
"""


def test_cache_of_redis_py(site):
    skein = site.skein(3)
    (_, follower), _, (_, leader) = skein.nodes()
    run(os.path.join(ROOT, ".build/clients/bin/python"), "-c", CACHE_OF_REDIS_PY, follower, leader)
