"""A client's node freezes, or is partitioned from its peers."""

import json
import os
import signal
import socket
import struct
import subprocess
import threading
import time

import pytest

from ..deployment.test_haproxy import Proxy
from ..harness import SLOWDOWN, run, wait
from ..harness.marks import slow
from ..harness.nodes import spawn
from ..harness.resp import Connection, call, encoded, info
from .support import is_healthy, leader_first

RESUME_SECONDS_MAX = 10 * SLOWDOWN


def await_blocked(node, count):
    wait(lambda: int(info(node.port, "clients")["blocked_clients"]) == count, "%d blocked clients" % count, 60)
    # Until the leader has heard of all of them.
    time.sleep(0.2)


def test_jobs_survive_a_frozen_node(site):
    leader, follower, _ = leader_first(site.cluster(3))
    workers, producer = [follower.client() for _ in range(25)], leader.client()
    for worker in workers:
        worker.send(encoded("BRPOP", "jobs", 0))
    await_blocked(follower, 25)
    follower.process.send_signal(signal.SIGSTOP)
    for job in range(25):
        producer("LPUSH", "jobs", job)
    time.sleep(1)
    follower.kill()
    assert producer("LLEN", "jobs") == b":25"


@pytest.mark.parametrize("threads", [1, 2])
def test_frozen_node_drops_abandoned_writes(site, threads):
    leader, frozen, _ = leader_first(site.cluster(3, "io-threads %d" % threads))
    connected, patient = frozen.client(), frozen.client()
    assert connected("PING") == patient("PING") == b"+PONG"
    frozen.process.send_signal(signal.SIGSTOP)
    os.waitpid(frozen.process.pid, os.WUNTRACED)
    # The second connection waits in the kernel's backlog.
    for key, client in ("a", connected), ("b", Connection("127.0.0.1", frozen.port)):
        client.send(encoded("SET", key, "old"))
        client.close()
        assert call(leader.port, "SET", key, "new") == b"+OK"
    patient.send(encoded("SET", "c", "late"))
    time.sleep(3.5)
    frozen.process.send_signal(signal.SIGCONT)
    assert patient.reply() == b"+OK"
    time.sleep(0.5)
    assert [call(leader.port, "GET", key) for key in "abc"] == [b"$new", b"$new", b"$late"]


def test_sidekiq_loses_no_job(site):
    leader, frozen, other = leader_first(site.cluster(3))
    for node in frozen, other:
        spawn(site.cleanup, "sidekiq", "-c", "25", "-r", os.path.join(os.path.dirname(__file__), "jobs.rb"), stdout=subprocess.DEVNULL,
              stderr=subprocess.DEVNULL, env={**os.environ, "REDIS_URL": "redis://127.0.0.1:%d" % node.port})
    await_blocked(other, 25)
    await_blocked(frozen, 25)
    producer = leader.client()
    frozen.process.send_signal(signal.SIGSTOP)
    for number in range(600):
        producer("LPUSH", "queue:default", json.dumps({"class": "Record", "args": [number], "queue": "default", "jid": "%024x" % number}))
    frozen.kill()
    wait(lambda: producer("LLEN", "queue:default") == b":0", "an empty queue", 60)
    await_blocked(other, 25)
    assert producer("HLEN", "done") == b":600"


def test_transaction_publishes_after_its_client_has_gone(site):
    leader, *followers = leader_first(site.cluster(3, "election-timeout 2000"))
    subscriber, publisher = leader.client(), leader.client()
    subscriber("SUBSCRIBE", "results")
    for command in ["MULTI"], ["SET", "result", "1"], ["PUBLISH", "results", "ready"]:
        publisher(*command)
    for follower in followers:
        follower.process.send_signal(signal.SIGSTOP)
    publisher.send(encoded("EXEC"))
    time.sleep(0.1)
    # A reset, because a node goes on serving a connection that was only half closed.
    publisher.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    publisher.socket.close()
    time.sleep(0.1)
    for follower in followers:
        follower.process.send_signal(signal.SIGCONT)
    other = leader.client()
    wait(lambda: other("GET", "result") == b"$1", "the commit")
    other("PUBLISH", "results", "later")
    assert subscriber.reply()[1][2] == b"$ready"


def test_short_pipeline_outlives_its_client(site):
    node = site.cluster(3, "initial-groups 4")[0]
    sender, observer = node.client(), node.client()
    assert observer("DBSIZE") == b":0"
    sender.send(b"".join(encoded("EVAL", "redis.call('SET', KEYS[1], 1)", 1, "key:%d" % number) for number in range(20)))
    sender.socket.close()
    wait(lambda: observer("DBSIZE") == b":20", "all keys exist")
    wait(lambda: b"cmd=eval" not in observer("CLIENT", "LIST"), "the session is closed")


def source_address(node):
    return "127.1.%d.%d" % divmod(node.port, 256)


def separable_cluster(site):
    """Three nodes, the leader first. Each connects to its peers from an address of its own."""
    members = site.members(3, "redirect-port {redirect}")
    for node in members:
        node.lines.append("bind %s 127.0.0.1" % source_address(node))
        node.start()
    wait(lambda: all(map(is_healthy, members)), "a healthy cluster")
    return leader_first(members)


def partition(node):
    """Drops all packets between the node and its peers."""
    address = source_address(node)
    rules = ["tcp dport %d" % node.peer_port, "tcp sport %d" % node.peer_port, "ip saddr " + address, "ip daddr " + address]
    run("nft", "-f", "-", stdin="table ip n%d { chain input { type filter hook input priority 0; %s }; }\n" % (
        node.port, " ".join(rule + " drop;" for rule in rules)))


def expect_resumption(client, members):
    """Partitions the node that the client uses. Its writes, and a pop that is blocked without a timeout, must resume in time."""
    resumed = {}

    def retry(name, action):
        while members[0].process.poll() is None:
            try:
                action()
                return resumed.setdefault(name, time.monotonic())
            except Exception:
                time.sleep(0.1)

    client.set("k", "before")
    threading.Thread(target=retry, args=("pop", lambda: client.brpop("jobs", 0)), daemon=True).start()
    node, = wait(lambda: [node for node in members if info(node.port, "clients")["blocked_clients"] == "1"], "a blocked client")
    majority = members[node is members[0]]
    client.get("k")
    partition(node)
    begun = time.monotonic()
    threading.Thread(target=retry, args=("write", lambda: client.set("k", "after")), daemon=True).start()
    assert majority.client()("LPUSH", "jobs", "job") == b":1"
    wait(lambda: len(resumed) == 2, "the client resumes", 30)
    note = ", ".join("%s after %.1f s" % (name, moment - begun) for name, moment in sorted(resumed.items()))
    assert max(resumed.values()) - begun < RESUME_SECONDS_MAX, note
    return note


def test_sentinel_clients_resume(site):
    import redis

    members = separable_cluster(site)
    sentinel = redis.Sentinel([("127.0.0.1", node.port) for node in members], socket_timeout=None)
    print(expect_resumption(sentinel.master_for("mymaster"), members))


def test_cluster_clients_resume(site):
    import redis

    members = separable_cluster(site)
    print(expect_resumption(redis.RedisCluster("127.0.0.1", members[0].redirect, socket_timeout=None), members))


@slow
def test_haproxy_clients_resume(site):
    import redis

    members = separable_cluster(site)
    proxy = Proxy(site.dir, [node.port for node in members], [node.http for node in members], site.cleanup)
    wait(lambda: call(proxy.resp, "PING") == b"+PONG", "HAProxy serves")
    print(expect_resumption(redis.Redis("127.0.0.1", proxy.resp, socket_timeout=None), members))
