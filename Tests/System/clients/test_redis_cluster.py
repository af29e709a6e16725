"""Uses the redirect ports of a real cluster as clients of Redis Cluster do: redis-py's RedisCluster, redis-cli and
redis-benchmark, also while nodes are killed."""

import contextlib
import functools
import re
import signal
import subprocess
import time

import pytest
import redis

from ..harness import repeating, wait
from ..harness.cluster import Cluster
from ..harness.nodes import free_base_port
from ..harness.recipes import examples, section
from ..harness.resp import call

GROUPS = 6
THREADS = 6


def tool(*command, fails=False):
    """What a program of Redis prints, without colours."""
    done = subprocess.run([str(each) for each in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60)
    text = re.sub(r"\x1b\[[0-9;]*m", "", done.stdout.decode())
    assert (done.returncode != 0) == fails, "%s\n%s" % (command, text)
    return text


@pytest.fixture(params=["leaders", "replicas"])
def nodes(site, request):
    """Each node is a master, and all know it: either each leads two groups, or all share one."""
    redirect, groups = free_base_port(3), GROUPS if request.param == "leaders" else 1
    nodes = site.skein(3, "redirect-port %d" % redirect, "initial-groups %d" % groups, "redirect-to " + request.param)
    nodes.redirect = redirect
    admin = redis.Redis(port=nodes.base, decode_responses=True)
    for group in range(1, groups + 1):
        admin.execute_command("SKEIN.TRANSFER", group, group % 3 + 1)
    while True:
        maps = {tool("redis-cli", "-p", nodes.redirect + each, "CLUSTER", "SLOTS") for each in range(3)}
        if len(maps) == 1 and all(str(nodes.redirect + each) in min(maps) for each in range(3)):
            return nodes
        time.sleep(0.1)


@pytest.fixture
def page(nodes):
    """Runs what docs/using/clients.md says of cluster mode, with these nodes' ports."""
    names, text = {}, section("docs/using/clients.md", "In cluster mode", redirect_ports=range(nodes.redirect, nodes.redirect + 3))
    for example in examples(text, "python"):
        exec(compile(example, "docs/using/clients.md", "exec"), names)
    return names


def test_redis_py(nodes, page):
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
    with pytest.raises(redis.ResponseError, match="already exists"):
        cluster.function_load("#!lua name=trial\nredis.register_function('first', function() return 1 end)")
    cluster.function_delete("trial")
    with pytest.raises(redis.ResponseError, match="Function not found"):
        cluster.fcall("first", 1, names[0])
    with cluster.pipeline(transaction=True) as pipeline:
        pipeline.incr("{one}a")
        pipeline.incr("{one}b")
        assert pipeline.execute() == [1, 1]
    assert len(cluster.cluster_nodes()) == 3 and cluster.cluster_info()["cluster_state"] == "ok"


def test_tools(nodes):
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


def test_count_through_failovers(nodes, page):
    """RedisCluster sends a command again if its reply is lost. So it may count twice, but never too little."""
    def count(thread):
        page["redirected"].incr("counter:%d" % thread)
        counted[thread] += 1

    counted = [0] * THREADS
    with contextlib.ExitStack() as threads:
        for thread in range(THREADS):
            threads.enter_context(repeating(functools.partial(count, thread), pause=0))
        for node in 1, 2, 3:
            time.sleep(1)
            nodes.kill(node)
            time.sleep(2)
            before = list(counted)
            time.sleep(1)
            assert all(now > then for now, then in zip(counted, before)), (node, before, counted)
            nodes.start()
    found = [int(page["redirected"].get("counter:%d" % each)) for each in range(THREADS)]
    assert all(least <= value <= least + 10 for least, value in zip(counted, found)), (counted, found)
    print("measured: RedisCluster counted to %d while each node was killed once" % sum(found))


def test_replicas_through_changes(site):
    """With `redirect-to replicas`, one client's writes are current at every replica, and it can list all keys after each change."""
    cluster = Cluster(site, "redirect-port {redirect}", "redirect-to replicas", "auto-merge no")
    first, second, third = cluster.nodes

    def connect(**options):
        return redis.RedisCluster("127.0.0.1", first.redirect, socket_timeout=3, socket_connect_timeout=1, **options)

    def write_and_read():
        name, value = names[len(written) % len(names)], b"%d" % len(written)
        writer.set(name, value)
        # The plain port serves the read at any replica, whoever is the master.
        assert writer.get(name) == value and call(first.port, "GET", name).endswith(value)
        written.append(value)

    def check(masters):
        before = len(written)
        wait(lambda: len(written) > before + 100, "the client goes on", 60)
        wait(lambda: len(connect().get_primaries()) == masters, "there are %d masters" % masters, 60)
        # Only MOVED tells the writer of a master that has returned.
        wait(lambda: len(written) > before + 100 + len(names), "the client has used all keys", 60)
        for client in writer, connect():
            wait(lambda: sorted(client.keys(target_nodes="primaries")) == names, "each key is listed once")

    names, written, writer = sorted(b"key:%d" % each for each in range(200)), [], connect()
    for name in names:
        writer.set(name, "")
    with repeating(write_and_read, pause=0.002):
        check(masters=3)
        assert call(first.port, "SKEIN.SPLIT", 1)[:1] != b"-"
        check(masters=3)
        wait(lambda: call(first.port, "SKEIN.MERGE", 1, 2) == b":0", "the merge is accepted")
        check(masters=3)
        third.process.send_signal(signal.SIGSTOP)
        check(masters=2)
        assert not connect().get_replicas(), "its return would look like a failover"
        time.sleep(2)
        third.process.send_signal(signal.SIGCONT)
        with redis.RedisCluster("127.0.0.1", third.redirect) as newcomer:
            assert len(newcomer.get_primaries()) == 3, "a node that has just resumed takes its peers for dead"
        check(masters=3)
        cluster.add(1)
        assert call(first.port, "SKEIN.DRAIN", second.name) == b"+OK"
        wait(lambda: second.redirect not in [node.port for node in connect().get_primaries()], "the drained node is no master", 60)
        check(masters=3)

    assert call(first.port, "ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all") == b"+OK"
    user = wait(lambda: connect(username="app", password="secret"), "the user exists")
    assert all(user.get(name) is not None for name in names)
    assert call(first.port, "ACL", "SETUSER", "app", "resetkeys") == b"+OK"
    time.sleep(1)
    for name in names[:20]:
        with pytest.raises(redis.exceptions.NoPermissionError):
            user.get(name)
