"""Documents and filters with the features that serve all types: tiering, copies across groups, merges, backups and eviction."""

import json
import pathlib

from ..harness import TOOL, run, wait
from .test_agreement import reshape

SIZES = 10, 3000


def dumps(client):
    return {key: (client("DUMP", key), client("PEXPIRETIME", key)) for key in client("KEYS *")}


def test_from_tiering_to_eviction(site):
    cluster = site.skein(1, "auto-split no", "storage-engine rocksdb", "debug-spill-everything yes")
    reshape(cluster, "SKEIN.SPLIT", 2)
    client, cache = site.client(cluster.base), site.client(cluster.base, resp=3)
    cache("CLIENT TRACKING ON")
    for size in SIZES:
        assert client("JSON.SET", "{a}document%d" % size, "$", json.dumps({"m%d" % n: [n] for n in range(size)})) == "OK"
        assert client("BF.MADD", "{a}filter%d" % size, *range(size))[0] == 1
    wait(lambda: dumps(client) and int(client.info("everything")["storage_loads"]) >= 4, "values are cold")
    for key, (payload, _) in dumps(client).items():
        # The tags belong to different groups.
        copy = key.replace(b"{a}", b"{b}")
        assert client.many([["EXPIRE", key, 9000], ["COPY", key, copy], ["RENAME", copy, key], ["COPY", key, copy]]) == [1, 1, "OK", 1]
        assert client("DUMP", copy) == payload
        read, write = ("BF.CARD", ["BF.ADD", copy, "new"]) if b"filter" in key else ("JSON.OBJLEN", ["JSON.DEL", copy, "$.m1"])
        cache(read, copy)
        assert client(*write) == 1
        wait(lambda: cache("PING") and [b"invalidate", [copy]] in cache.pushes, "the cache is invalidated")
    expected = dumps(client)
    reshape(cluster, "SKEIN.MERGE", 1)
    assert dumps(client) == expected, "after the merge"

    run(TOOL, "backup", site.path("backups"), "-p", cluster.base)
    cluster.control("wipe")
    pathlib.Path(site.path("new.conf")).write_text("dir %s/node1\nport %d\n" % (cluster.dir, cluster.base))
    run(TOOL, "restore", site.path("backups"), "--config", site.path("new.conf"), "--groups", 3)
    cluster.directives = "--maxmemory", "4mb", "--maxmemory-policy", "allkeys-lru"
    cluster.start()
    client = site.client(cluster.base)
    assert dumps(client) == expected, "after the restore"
    assert {client("OBJECT", "ENCODING", key) for key in expected} == {b"raw"}

    wait(lambda: "eviction-resumed" in str(client("SKEIN.EVENTS")), "the restored keys are known to fit")
    # Each value takes about 200 KB.
    for command, *words in ["JSON.SET", "$", json.dumps(["x" * 1000] * 200)], ["BF.RESERVE", 0.01, 140_000]:
        assert {client(command, "%s:%d" % (command, number), *words) for number in range(30)} == {"OK"}
        wait(lambda: 5 < len(client("KEYS", command + "*")) < 22, "some are evicted")
