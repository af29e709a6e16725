"""Definitions through restarts, failovers, backups and flushes; queries in transactions and scripts, with tiering and with eviction."""

import concurrent.futures
import json
import pathlib
import threading
import time

from ..documents.support import restart
from ..harness import TOOL, run, wait
from ..harness.marks import variants
from ..harness.resp import info
from .support import found, index_memory, pairs, refused, three_nodes, when_ready, write_all

COUNT = 300


def keys(prefix, numbers):
    return sorted("%s:%d" % (prefix, n) for n in numbers)


def populate(client):
    """One index is older than its documents, and the other newer."""
    assert client("FT.CREATE hashes PREFIX 1 h: STOPWORDS 1 item SCHEMA n NUMERIC SORTABLE words TEXT WEIGHT 2") == "OK"
    write_all(client, [["HSET", "h:%d" % n, "n", n, "words", "the item running", "parity", n % 2] for n in range(COUNT)])
    write_all(client, [["JSON.SET", "j:%d" % n, "$", json.dumps({"tags": ["all", "t%d" % (n % 3)]})] for n in range(COUNT)])
    for line in "FT.CREATE documents ON JSON PREFIX 1 j: SCHEMA $.tags[*] AS tag TAG", "FT.ALTER hashes SCHEMA ADD parity TAG", "FT.ALIASADD alias hashes":
        assert client(line) == "OK", line


def verify(client):
    assert found(client, "alias", "the runs @parity:{1} @n:[100 +inf]") == keys("h", range(101, COUNT, 2))
    assert found(client, "documents", "@tag:{t0}") == keys("j", range(0, COUNT, 3))
    assert sorted(client("FT._LIST"), key=str) == [b"documents", b"hashes"]
    described = pairs(when_ready(client, "FT.INFO", "alias"))
    assert [described[b"index_name"], int(described[b"num_docs"]), len(described[b"attributes"])] == [b"hashes", COUNT, 3]


@variants("groups", [1, 16], slow=[1])
def test_failover_restart_and_restore(site, groups):
    cluster = three_nodes(site, groups)
    client = site.client(cluster.base)
    populate(client)
    assert client("FT.CREATE dropped SCHEMA n NUMERIC") == "OK"
    leader = cluster.leader()
    cluster.kill(leader)
    client = site.client(cluster.ports[leader % 3])
    assert when_ready(client, "DBSIZE") == 2 * COUNT
    # The node that is down misses this.
    assert when_ready(client, "FT.DROPINDEX", "dropped") == "OK"
    verify(client)
    cluster.start()
    verify(site.client(cluster.ports[leader - 1]))
    for saves in False, True:
        for port in cluster.ports * saves:
            wait(lambda: site.client(port)("SAVE") == "OK", "the snapshots are written")
        restart(cluster, 1, 2, 3)
        for port in cluster.ports:
            verify(site.client(port))

    run(TOOL, "backup", site.path("backups"), "-p", cluster.base)
    restored = site.skein(1)
    restored.control("wipe")
    pathlib.Path(site.path("new.conf")).write_text("dir %s/node1\nport %d\n" % (restored.dir, restored.base))
    run(TOOL, "restore", site.path("backups"), "--config", site.path("new.conf"), "--groups", 3)
    restored.start()
    verify(site.client(restored.base))


@variants("groups", [1, 16], slow=[1])
def test_flushes_and_drops(site, groups):
    client, other, _ = map(site.client, three_nodes(site, groups).ports)
    for flush in "FLUSHALL", "FLUSHDB", "FLUSHALL ASYNC":
        populate(client)
        assert client.many([["SELECT", 1], ["FLUSHDB"], ["SELECT", 0]]) == ["OK"] * 3
        verify(other)
        assert client(flush) == "OK"
        assert other("FT._LIST") == [], flush
        refused(other("FT.SEARCH alias *"), "alias: no such index")

    populate(client)
    refused(other("FT.CREATE hashes SCHEMA n NUMERIC"), "Index already exists")
    assert client.many([["SET", "h:string", 1], ["HSET", "outside", "n", 1], ["FT.DROPINDEX", "documents"], ["FT.DROPINDEX", "hashes", "DD"]]) == ["OK", 1, "OK", "OK"]
    assert sorted(key.decode() for key in other("KEYS *")) == ["h:string", *keys("j", range(COUNT)), "outside"]
    for name in "hashes", "alias", "documents":
        refused(other("FT.INFO", name), "Unknown index name")
    # A new index of the same name inherits nothing.
    assert client("FT.CREATE documents PREFIX 1 out SCHEMA n TAG") == "OK"
    assert found(other, "documents") == ["outside"]


@variants("groups", [1, 16], slow=[1])
def test_transactions_and_scripts(site, groups):
    client = site.client(three_nodes(site, groups).nodes()[0][1])

    def transaction(*lines):
        return client.many([line.split() for line in ("MULTI", *lines, "EXEC")])[-1]

    assert transaction("FT.CREATE index SCHEMA n NUMERIC", "HSET a n 1", "HSET b n 2", "FT.SEARCH index * NOCONTENT") == ["OK", 1, 1, [2, b"a", b"b"]]
    # These would run in another order.
    for lines in [("FT.SEARCH index *", "DEL a"), ("FT.INFO index", "GET x", "EVAL return 0"), ("FT.CREATE other SCHEMA n TAG", "FLUSHALL")]:
        refused(transaction(*lines), "EXECABORT")
    assert transaction("DEL a", "HSET c n 3", "FT.SEARCH index * NOCONTENT", "HGET c n") == [1, 1, [2, b"b", b"c"], b"3"]
    written, error = transaction("HSET d n 4", "FT.SEARCH missing *")
    refused(error, "no such index")
    assert written == 1
    assert client.many([["WATCH", "b"], ["HSET", "b", "n", 5]]) == ["OK", 0]
    assert transaction("FT.DROPINDEX index DD", "HSET b n 6") is None
    for line in "FT.SEARCH index *", "FT.AGGREGATE index *", "FT.INFO index", "FT.DROPINDEX index", "FT.CREATE new SCHEMA n TAG":
        refused(client("EVAL", "return redis.call(unpack(ARGV))", 0, *line.split()), "not allowed from script")
    assert found(client, "index") == ["b", "c", "d"]
    # In a pipeline, each query sees the writes before it and none after it.
    replies = client.many([words for n in range(100) for words in (["HSET", "p%d" % n, "n", 9], ["FT.SEARCH", "index", "@n:[9 9]", "LIMIT", 0, 0])])
    assert replies[1::2] == [[n + 1] for n in range(100)]


@variants("groups", [1, 16], slow=[1])
def test_deep_page_that_keeps_changing(site, groups):
    """The content of all rows up to the page would exceed what a query may hold."""
    cluster = three_nodes(site, groups, "maxmemory-clients 16mb")
    client, writer = map(site.client, cluster.ports[:2])
    assert client("FT.CREATE index SCHEMA n NUMERIC") == "OK"
    write_all(client, [["HSET", "h:%d" % n, "n", n, "body", "x" * 10_000] for n in range(1000)])
    assert client("FT.SEARCH index * INKEYS 0") == [0]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writing = pool.submit(lambda: [writer("HSET h:903 n 903.%04d" % n) for n in range(500)])
        while not writing.done():
            assert client("FT.SEARCH index * SORTBY n LIMIT 900 10")[1::2] == [b"h:%d" % n for n in range(900, 910)]
    writing.result()


@variants("groups", [1, 16], slow=[1])
def test_tiering(site, groups):
    cluster = three_nodes(site, groups, "storage-engine rocksdb", "debug-spill-everything yes")
    client = site.client(cluster.base)
    populate(client)
    verify(client)
    assert client("SAVE") == "OK"
    restart(cluster, 1, 2, 3)
    client = site.client(cluster.base)
    verify(client)
    assert client("FT.SEARCH hashes * SORTBY n DESC RETURN 1 words LIMIT 0 1") == [COUNT, b"h:%d" % (COUNT - 1), [b"words", b"the item running"]]
    assert (client("FT.AGGREGATE hashes * GROUPBY 1 @parity REDUCE COUNT 0 AS count SORTBY 1 @parity")[1:]
            == [[b"parity", b"%d" % n, b"count", b"%d" % (COUNT // 2)] for n in (0, 1)])
    write_all(client, [["HSET", "h:%d" % n, "n", -1] if n % 2 else ["DEL", "h:%d" % n] for n in range(COUNT)])
    assert found(client, "hashes", "running @n:[-1 -1]") == keys("h", range(1, COUNT, 2))
    assert found(client, "hashes", "@parity:{0} | @n:[0 +inf]") == []
    assert sum(int(info(port, "everything")["storage_loads"]) for port in cluster.ports) > 0, "nothing was cold"


@variants("groups", [1, 16], slow=[1])
def test_memory_limit_and_eviction(site, groups):
    cluster = three_nodes(site, groups, "maxmemory 8mb")
    client = site.client(cluster.base)
    # 2 MB of text, whose 200,000 distinct terms do not fit into the rest.
    documents = [["HSET", "h:%d" % n, "words", " ".join("w%dx%d" % (n, each) for each in range(200))] for n in range(1000)]
    write_all(client, documents)
    assert client("FT.CREATE index SCHEMA words TEXT") == "OK"
    wait(lambda: "OOM" in str(client("SET", "probe", 1)), "the index counts towards maxmemory")
    wait(lambda: index_memory(client) > 2_000_000, "this node has built the index, too")
    assert client("FT.DROPINDEX index") == "OK"
    wait(lambda: client("SET", "probe", 1) == "OK", "the index's memory has returned")

    for port in cluster.ports:
        assert site.client(port)("CONFIG SET maxmemory-policy allkeys-lru") == "OK"
    assert client("FT.CREATE index SCHEMA words TEXT") == "OK"

    def compare_after_eviction():
        client("SET", "probe", 1)
        before, indexed, after = set(client("KEYS h:*")), {key.encode() for key in found(client, "index")}, set(client("KEYS h:*"))
        assert after <= indexed <= before
        return before == after and len(after) < len(documents) and after

    assert wait(compare_after_eviction, "documents are evicted")


@variants("groups", [1, 4], slow=[1])
def test_filter_and_skipped_keys_through_a_failover(site, groups):
    cluster = three_nodes(site, groups)
    client = site.client(cluster.base)
    write_all(client, [["HSET", "h:%d" % n, "n", n] for n in range(100)])
    assert client("FT.CREATE new SKIPINITIALSCAN SCHEMA n NUMERIC") == client("FT.CREATE odd FILTER @n%2==1 SCHEMA n NUMERIC") == "OK"
    write_all(client, [["HINCRBY", "h:%d" % n, "n", 1] for n in range(20)])
    odd = keys("h", [*range(0, 20, 2), *range(21, 100, 2)])
    leader = cluster.leader()
    cluster.kill(leader)
    client = site.client(cluster.ports[leader % 3])
    assert [found(client, "new"), found(client, "odd")] == [keys("h", range(20)), odd]
    cluster.start()
    restart(cluster, 1, 2, 3)
    client = site.client(cluster.base)
    assert found(client, "odd") == odd
    assert client("FT.DROPINDEX odd DD") == "OK"
    assert sorted(key.decode() for key in client("KEYS *")) == sorted(set(keys("h", range(100))) - set(odd))


def test_dropping_spares_skipped_documents(site):
    cluster = site.skein(1, "initial-groups 4")
    client = site.client(cluster.base)
    write_all(client, [["HSET", "h:%d" % n, "n", n] for n in range(6)] + [["EXPIRE", "h:1", 900]])
    assert client("FT.CREATE new SKIPINITIALSCAN SCHEMA n NUMERIC") == "OK"
    # Only the last two get new contents.
    write_all(client, [line.split() for line in (
        "EXPIRE h:0 900", "PERSIST h:1", "HDEL h:2 missing", "HSETNX h:3 n 0", "HPERSIST h:3 FIELDS 1 n",
        "MULTI", "EXPIRE h:4 900", "HSET h:4 n 9", "EXEC", "HSET h:5 n 9", "EXPIRE h:5 900")])
    assert found(client, "new") == keys("h", [4, 5])
    assert client("PEXPIRE h:5 1") == 1
    wait(lambda: found(client, "new") == ["h:4"], "an indexed document expires")
    assert client("FT.DROPINDEX new DD") == "OK"
    assert sorted(key.decode() for key in client("KEYS *")) == keys("h", range(4))

    assert client("FT.CREATE new SKIPINITIALSCAN SCHEMA n NUMERIC") == client("SAVE") == "OK"
    restart(cluster, 1)
    client = site.client(cluster.base)
    assert found(client, "new") == keys("h", range(4))
    assert "SKIPINITIALSCAN" in client("FT.DROPINDEX new DD")
    assert [client("FT.DROPINDEX new"), client("DBSIZE")] == ["OK", 4]

    assert client("FT.CREATE new SKIPINITIALSCAN SCHEMA n NUMERIC") == "OK"
    assert client("HSET h:9 n 9") == 1
    assert client("FT.ALTER new SKIPINITIALSCAN SCHEMA ADD m NUMERIC") == "OK"
    assert "h:9" in found(client, "new")
    assert "SKIPINITIALSCAN" in client("FT.DROPINDEX new DD")
    assert client("DBSIZE") == 5

    # The other groups' copies of the catalog have no names to tell this index from the first.
    assert client("FT.CREATE second PREFIX 1 s: SKIPINITIALSCAN SCHEMA n NUMERIC") == "OK"
    write_all(client, [["HSET", "s:%d" % n, "n", n] for n in range(10)])
    assert client("FT.ALTER second SKIPINITIALSCAN SCHEMA ADD m NUMERIC") == "OK"
    assert found(client, "second") == keys("s", range(10))


@variants("groups", [4])
def test_skipped_keys_beside_other_changes(site, groups):
    """Another client's change may bring the new index to a group before its creator does."""
    cluster, stopping = site.skein(1, "initial-groups %d" % groups), threading.Event()
    client = site.client(cluster.base)
    write_all(client, [["HSET", "h:%d" % n, "n", n] for n in range(50)])

    def disturb(other, name):
        while not stopping.is_set():
            assert other("FT.CREATE %s PREFIX 1 other: SCHEMA n NUMERIC" % name) == other("FT.DROPINDEX", name) == "OK"

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        running = [pool.submit(disturb, site.client(cluster.base), name) for name in "ab"]
        try:
            for _ in range(site.size(200, 3000)):
                assert client("FT.CREATE new PREFIX 1 h: SKIPINITIALSCAN SCHEMA n NUMERIC") == "OK"
                write_all(client, [["HINCRBY", "h:%d" % n, "n", 1] for n in range(10)])
                assert found(client, "new") == keys("h", range(10))
                assert client("FT.DROPINDEX new") == "OK"
        finally:
            stopping.set()
    for each in running:
        each.result()


@variants("groups", [1, 4], slow=[1])
def test_expiry_of_a_field_lets_documents_pass_the_filter(site, groups):
    """There are more than background expiry removes at once."""
    client, count = site.client(site.skein(1, "initial-groups %d" % groups).base), 10_000
    assert client("FT.CREATE free FILTER !exists(@lock) SCHEMA n NUMERIC") == "OK"
    write_all(client, [["HSETEX", "h:%d" % n, "EX", 1000, "FIELDS", 1, "lock", 1] for n in range(count)] + [["HSET", "h:%d" % n, "n", n] for n in range(count)])
    assert found(client, "free") == [] and int(pairs(client("FT.INFO free"))[b"hash_indexing_failures"]) == 0
    end = time.time() + 2
    write_all(client, [["HPEXPIREAT", "h:%d" % n, int(1000 * end), "FIELDS", 1, "lock"] for n in range(count)])
    time.sleep(max(0, end + 0.002 - time.time()))
    assert when_ready(client, "FT.SEARCH", "free", "*", "LIMIT", 0, 0) == [count]


@variants("groups", [1, 16], slow=[1])
def test_quoted_stopwords_match_nothing(site, groups):
    """Libraries put the values of filters in quotes. A filter that vanished would let them delete other documents."""
    client = site.client(three_nodes(site, groups).base)
    assert client("FT.CREATE memos SCHEMA dept TEXT kind TAG") == "OK"
    write_all(client, [["HSET", dept, "dept", dept, "kind", "memo"] for dept in ("IT", "sales", "head of sales")])
    for query, expected in [('@dept:("IT") @kind:{memo}', []), ('@dept:("IT sales") @kind:{memo}', []),
                            ('@dept:("IT"|"head") @kind:{memo}', ["head of sales"]), ('@dept:("head of sales")', ["head of sales"])]:
        assert found(client, "memos", query) == expected, query
    assert "stopword" in str(client("FT.SEARCH", "memos", '-@dept:("IT")', "DIALECT", 2))
