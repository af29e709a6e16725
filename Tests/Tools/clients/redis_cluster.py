"""Uses the redirect ports of a real cluster as clients of Redis Cluster do: redis-py's RedisCluster, redis-cli and
redis-benchmark, also while nodes are killed:
    scripts/test clients cluster [BASE-PORT]
"""

import re
import subprocess
import threading
import time

import redis

from .. import ROOT
from ..nodes import Skein
from .redis_py import base_port

GROUPS = 6
THREADS = 6


def tool(*command, fails=False):
    """What a program of Redis prints, without colours."""
    done = subprocess.run([str(each) for each in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60)
    text = re.sub(r"\x1b\[[0-9;]*m", "", done.stdout.decode())
    assert (done.returncode != 0) == fails, "%s\n%s" % (command, text)
    return text


def spread(nodes):
    """Lets each node lead two groups. Returns when all nodes know it."""
    admin = redis.Redis(port=nodes.base, decode_responses=True)
    for group in range(1, GROUPS + 1):
        admin.execute_command("SKEIN.TRANSFER", group, group % 3 + 1)
    while True:
        maps = {tool("redis-cli", "-p", nodes.redirect + each, "CLUSTER", "SLOTS") for each in range(3)}
        if len(maps) == 1 and all(str(nodes.redirect + each) in min(maps) for each in range(3)):
            return
        time.sleep(0.1)


def run_examples(port):
    """Runs what docs/clients.md says of cluster mode, with these nodes' ports."""
    with open(ROOT + "/docs/clients.md", encoding="utf-8") as file:
        text = file.read().split("\n## In cluster mode\n")[1].split("\n## ")[0]
    names = {}
    for example in re.findall(r"```python\n(.*?)```", text, re.S):
        example = re.sub(r"\b710([123])\b", lambda found: str(port + int(found.group(1)) - 1), example)
        exec(compile(example, "docs/clients.md", "exec"), names)
    return names


def use_redis_py(nodes, page):
    cluster = page["redirected"]
    assert len(cluster.get_primaries()) == 3, cluster.get_nodes()
    names = ["key:%d" % each for each in range(500)]
    with cluster.pipeline() as pipeline:
        for name in names:
            pipeline.set(name, name)
        assert all(pipeline.execute())
    assert cluster.mget_nonatomic(names) == names
    assert sorted(cluster.scan_iter("key:*")) == sorted(names)
    assert cluster.dbsize(target_nodes=cluster.PRIMARIES) >= 500
    assert sorted(cluster.keys("key:*", target_nodes=cluster.PRIMARIES)) == sorted(names)
    slot = cluster.keyslot("key:7")
    assert "key:7" in cluster.cluster_get_keys_in_slot(slot, 100)
    assert cluster.cluster_countkeysinslot(slot) >= 1
    assert cluster.eval("return redis.call('GET', KEYS[1])", 1, "key:3") == "key:3"
    cluster.function_load("#!lua name=trial\nredis.register_function('first', function(keys) return keys[1] end)")
    assert [cluster.fcall("first", 1, name) for name in names[:20]] == names[:20]
    with cluster.pipeline(transaction=True) as pipeline:
        pipeline.incr("{one}a")
        pipeline.incr("{one}b")
        assert pipeline.execute() == [1, 1]
    assert len(cluster.cluster_nodes()) == 3 and cluster.cluster_info()["cluster_state"] == "ok"


def use_tools(nodes):
    port = nodes.redirect
    for each in range(20):
        assert tool("redis-cli", "-c", "-p", port + each % 3, "SET", "cli:%d" % each, each).endswith("OK\n")
        assert tool("redis-cli", "-c", "-p", port + 1, "GET", "cli:%d" % each).endswith("%d\n" % each)
    for each in range(3):
        text = tool("redis-cli", "--cluster", "check", "127.0.0.1:%d" % (port + each))
        assert "All nodes agree about slots" in text and "All 16384 slots covered" in text, text
    text = tool("redis-cli", "--cluster", "info", "127.0.0.1:%d" % port)
    total = int(re.search(r"\[OK\] (\d+) keys in 3 masters", text).group(1))
    assert total == int(tool("redis-cli", "-p", nodes.base, "DBSIZE")), text
    assert tool("redis-cli", "--cluster", "call", "127.0.0.1:%d" % port, "PING").count("PONG") == 3
    text = tool("redis-benchmark", "--cluster", "-p", port, "-t", "set,get,incr", "-n", 20000, "-r", 1000, "-q")
    assert "3 master nodes" in text and "GET" in text and "rror" not in text, text


def count_through_failovers(nodes, page):
    """RedisCluster sends a command again if its reply is lost. So it may count twice, but never too little."""
    counted, stopping, failures = [0] * THREADS, threading.Event(), []

    def count(thread):
        try:
            while not stopping.is_set():
                page["redirected"].incr("counter:%d" % thread)
                counted[thread] += 1
        except BaseException as error:
            failures.append(error)
            raise

    threads = [threading.Thread(target=count, args=(each,)) for each in range(THREADS)]
    for thread in threads:
        thread.start()
    for node in (1, 2, 3):
        time.sleep(1)
        nodes.kill(node)
        time.sleep(2)
        before = list(counted)
        time.sleep(1)
        assert all(now > then for now, then in zip(counted, before)), (node, before, counted, failures)
        nodes.start()
    stopping.set()
    for thread in threads:
        thread.join()
    assert not failures, failures
    found = [int(page["redirected"].get("counter:%d" % each)) for each in range(THREADS)]
    assert all(least <= value <= least + 10 for least, value in zip(counted, found)), (counted, found)
    print("measured: RedisCluster counted to %d while each node was killed once" % sum(found))


def main():
    base = base_port()
    nodes = Skein(3, "--redirect-port", str(base + 5), "--initial-groups", str(GROUPS), base=base)
    nodes.redirect = base + 5
    try:
        spread(nodes)
        page = run_examples(nodes.redirect)
        use_redis_py(nodes, page)
        use_tools(nodes)
        count_through_failovers(nodes, page)
    finally:
        nodes.stop()
