"""What a tenant does not share with Redis's clients and with other tenants. Each case also runs on a data directory of version 0.1."""

import contextlib
import os
import re
import signal
import time

import pytest

from ..harness import ROOT, SERVER, SLOWDOWN, TOOL, repeating, run, wait
from ..harness.resp import Connection, info
from .client import TIMEOUT, refusal
from .commands import Tenant
from .neighbors import GreedyTenant, RedisClients, Witness
from .support import leader, tenant_group
from .test_importing import state
from .test_leases import renew_by_grpc
from .test_operating import probe, restored

NAME, FULL = "tenant", (8, "etcdserver: mvcc: database space exceeded")
PORTS = "etcd-port 0", "etcd-tenant %s {etcd} other {etcd2}" % NAME, "enable-debug-command yes"


def start(site, count, *lines, origin="new"):
    """Nodes that serve the tenants `NAME` and `other`."""
    if origin == "new":
        members = site.cluster(count, *PORTS, *lines)
    else:
        first, *others = members = [site.node("n%d" % number, *PORTS, *lines) for number in range(1, count + 1)]
        run("tar", "--no-same-owner", "-xf", os.path.join(ROOT, "Tests/Formats/0.1-plain.tar.xz"), "-C", site.dir, "killed")
        os.rename(site.path("killed"), first.dir)
        assert first.restart().grpc().get("snapshot") == b"value"
        for node in others:
            node.lines.append("join 127.0.0.1:%d" % first.port)
            node.restart()
    for name in () if "cluster-version-hold yes" in lines else (NAME, "other"):
        tenant_group(members[0], name)
    wait(lambda: all("leads=" in info(node.port, "etcd").get("etcd_tenant_" + NAME, "") for node in members)
         and not run(TOOL, "status", "-p", members[0].port, code=None).count("moving"), "all nodes have replicas", 90)
    return members


origins = pytest.mark.parametrize("origin", ["new", pytest.param("0.1", marks=pytest.mark.slow)])


@pytest.mark.parametrize("origin", ["new", "0.1"])
def test_endless_script(site, origin):
    members = start(site, 3, "busy-reply-threshold 1000", origin=origin)
    clients = RedisClients(members)
    with Witness(members, ttl=3).watching() as witness, clients.endless_script():
        time.sleep(site.size(5, 19))
        assert clients.admin("GET", "{s}a").startswith(b"-BUSY")
        assert [probe(node, "/health")[0] for node in members] == [200] * 3
    assert witness.longest < site.size(4, 1) * SLOWDOWN
    print("the slowest call took %.2f s" % witness.longest)


@origins
@pytest.mark.parametrize("kind", ["slow_reads", "slow_writes"])
def test_slow_pipelines(site, origin, kind):
    """A call waits for a few commands, and not for whole pipelines."""
    members = start(site, 3, origin=origin)
    clients = RedisClients(members, site.size(0.3, 0.6))
    with Witness(members, ttl=5).watching() as witness, getattr(clients, kind)():
        time.sleep(site.size(6, 30))
    print("%s: the slowest call took %.2f s" % (clients.counts, witness.longest))
    assert clients.counts[kind.replace("_", " ")] >= 8
    assert witness.longest < site.size(6, 4) * SLOWDOWN


@origins
def test_long_command_on_a_follower(site, origin):
    """The tenant's group goes on, but the renewals of this node's clients wait."""
    members = start(site, 3, origin=origin)
    node = next(each for each in members if each is not leader(members))
    client = node.grpc()
    lease = client.grant(3)
    client.put("held", lease=lease)
    assert renew_by_grpc(client, [lease]) == [(lease, 3)]
    node.client().ok("DEBUG", "SLEEP", 7)
    assert renew_by_grpc(client, [lease]) == [(lease, 3)]
    wait(lambda: client.get("held") is None, "the lease expires once it is abandoned")


def test_abandoned_lease_beside_long_commands(site):
    """At any time one of the followers is blocked. That must not keep a lock from being released."""
    members = start(site, 3)
    node = leader(members)
    client, (first, second) = node.grpc(), (each.client() for each in members if each is not node)
    client.put("lock", lease=client.grant(3))
    with repeating(lambda: first("DEBUG", "SLEEP", 3)):
        time.sleep(1.5)
        with repeating(lambda: second("DEBUG", "SLEEP", 3)):
            wait(lambda: client.get("lock") is None, "the lease expires", 40)


@origins
def test_maxmemory(site, origin):
    node, = start(site, 1, origin=origin)
    client, redis = node.grpc(), node.client()
    redis.ok("FLUSHALL")
    redis.ok("CONFIG", "SET", "maxmemory", "4mb", "maxmemory-policy", "allkeys-lru")
    redis.ok("MSET", *range(200))
    for _ in range(100):
        client.put("history", "x" * 100_000)
    memory = info(node.port, "memory")
    assert int(memory["used_memory_etcd"]) > 10_000_000 > 10 * int(memory["used_memory_dataset"])
    newcomer = Tenant(node.client(), "newcomer")
    for _ in range(60):
        newcomer.put("written before it has a group", "x" * 100_000)
    assert redis("DBSIZE") == b":100", "a tenant's history has evicted keys"

    redis.ok("CONFIG", "SET", "maxmemory-policy", "noeviction")
    wait(lambda: redis("APPEND", "filler", "x" * 500_000).startswith(b"-OOM"), "the keys fill maxmemory")
    client.put("key", "x" * 100_000, lease=client.grant(60))
    assert probe(node, "/health")[0] == 200


def limit_memory(site, monkeypatch, megabytes):
    """Of each node that starts from now on."""
    limited = site.file("limited-server", '#!/bin/sh\nexec prlimit --data=%d "%s" "$@"\n' % (megabytes << 20, SERVER))
    os.chmod(limited, 0o755)
    monkeypatch.setattr("Tests.System.harness.cluster.SERVER", limited)


def fill(node, name):
    """Writes until the tenant is refused."""
    tenant = Tenant(node.client(), name)
    assert any("OOM" in tenant("WRITE", 0, 1, 0, "PUT", "history", "x" * 200_000, 0, "") for _ in range(2000)), "a tenant has no limit"


def test_tenants_that_come_one_by_one(site, monkeypatch):
    """The earlier ones have taken more than their later share."""
    limit_memory(site, monkeypatch, 400)
    node, = site.cluster(1, "wal-max-size 1gb")
    for name in "abcdef":
        wait(lambda: Tenant(node.client(), name).put("first", ""), "a new tenant can be created")
        tenant_group(node, name)
        fill(node, name)
    memory = info(node.port, "memory")
    assert int(memory["used_memory_etcd"]) <= int(memory["maxmemory_etcd"])
    node.client().ok("SET", "key", "x" * 1_000_000)
    node.grpc().put("key", "x" * 100_000)


@pytest.mark.slow
def test_memory_of_followers(site, monkeypatch):
    """A follower has groups that the leader knows nothing about."""
    limit_memory(site, monkeypatch, 300)
    members = site.cluster(5, "wal-max-size 1gb")
    for name in "abcd":
        Tenant(members[0].client(), name).put("first", "")
    held = lambda node: sum("leads=" in line for line in info(node.port, "etcd").values())
    wait(lambda: run(TOOL, "status", "-o", "json", "-p", members[0].port, code=None).count('"etcd:') == 5, "all tenants have groups", 60)
    wait(lambda: all(2 <= held(node) <= 4 for node in members), "the tenant groups are spread", 120)
    run(TOOL, "status", "--wait", "-p", members[0].port)
    for name in "abcd":
        fill(members[0], name)
    redis = members[0].client()
    assert any(redis("SET", number, "x" * 200_000).startswith(b"-OOM") for number in range(2000))
    for node in members:
        node.check()
        memory = info(node.port, "memory")
        assert int(memory["used_memory_etcd"]) + int(memory["used_memory_dataset"]) < 210 << 20, node.name


def test_memory_of_the_process(site, monkeypatch):
    """Without maxmemory and quotas, each of three users in turn takes all that it can get."""
    limit_memory(site, monkeypatch, 600)
    node, = start(site, 1, "wal-max-size 1gb")
    client, other, redis, value = node.grpc(), node.grpc(node.etcd2), node.client(), b"x" * 1_000_000
    assert any(redis("SET", number, value).startswith(b"-OOM") for number in range(600)), "the keys have no limit"
    assert refusal(lambda: [other.put("history", value) for _ in range(600)]) == FULL
    with contextlib.closing(node.json(node.etcd2)) as prober:
        wait(lambda: b"NOSPACE" in prober.request("GET", "/health")[1], "the full tenant fails its health check")
    for _ in range(5):
        client.put("key", value)
    assert probe(node, "/health")[0] == 200

    redis.ok("FLUSHALL")
    wait(lambda: other.put("history", value), "the tenant gets the memory that the keys have freed")
    assert refusal(lambda: [other.put("history", value) for _ in range(600)]) == FULL
    assert "etcd tenant other has used up its share of the memory" in run(TOOL, "status", "-p", node.port)
    assert 20 < next(number for number in range(600) if redis("SET", number, value).startswith(b"-OOM"))
    for _ in range(5):
        client.put("key", value)
    other.call("Compact", revision=other.revision(), physical=True)
    wait(lambda: other.put("history", value), "compaction frees memory")


@origins
def test_maxclients(site, origin):
    """Each login and each watch of a new user needs a connection from the front end to the node."""
    node, = start(site, 1, "maxclients 20", origin=origin)
    clients = RedisClients([node])
    for number in range(25):
        clients.admin.ok("ACL", "SETUSER", "user%d" % number, "on", ">secret", "+skein.etcd", "~etcd:*")
    with clients.all_connections():
        wait(lambda: clients.counts, "the node refuses clients")
        for number in range(25):
            client = node.grpc().login("user%d" % number, "secret")
            stream = site.closing(client.watch("key"))
            assert client.put("key") == stream.events(1)[0].kv.mod_revision
        assert probe(node, "/health")[0] == 200
        assert b"connected_clients:20\r" in clients.admin("INFO", "clients")


def test_frozen_front_end(site):
    node, = start(site, 1, "busy-limit 5000")
    frozen = node.pids()[1]
    os.kill(frozen, signal.SIGSTOP)
    node.logs("etcd-front-end-silent")
    assert frozen not in node.serves_etcd().pids()
    # The node's own silence is not the front end's fault.
    successor = node.pids()
    node.client().ok("DEBUG", "SLEEP", 7)
    time.sleep(2)
    assert node.serves_etcd().pids() == successor


def test_port_of_the_front_end(site):
    """Any local process can find it, but cannot use it or keep its connections."""
    node, = start(site, 1)
    with open("/proc/%d/cmdline" % node.pids()[1]) as file:
        port = int(re.search("--node.127.0.0.1:(\\d+)", file.read())[1])
    assert port != node.port
    for words in ["PING"], ["SET", "key", "value"], ["SKEIN.PROXY", "guess", "ETCD"]:
        intruder = Connection("127.0.0.1", port)
        assert intruder(*words).startswith(b"-") and intruder.is_closed(TIMEOUT), words
    assert Connection("127.0.0.1", port).is_closed(TIMEOUT), "a silent connection"


@origins
def test_client_pause(site, origin):
    members = start(site, 1, origin=origin)
    with Witness(members, ttl=2).watching() as witness:
        members[0].client().ok("CLIENT", "PAUSE", 5000, "ALL")
        time.sleep(5)
    assert witness.longest < 4


@origins
def test_greedy_tenant(site, origin):
    members = start(site, 3, origin=origin)
    run(TOOL, "etcd", "set", "other", "--quota", "60mb", "-p", members[0].port)
    greedy = GreedyTenant(members, lambda node: node.etcd2)
    with Witness(members, ttl=5).watching() as witness, greedy.running():
        wait(lambda: FULL[1] in greedy.refusals, "the other tenant is full", 120)
        time.sleep(site.size(3, 30))
    print("the slowest call took %.2f s beside %s" % (witness.longest, greedy.refusals))
    assert witness.longest < site.size(6, 3) * SLOWDOWN


def test_upgrade_under_clients(site):
    """The tenant moves to its group, and its clients notice nothing."""
    members = start(site, 3, "cluster-version-hold yes", origin="0.1")
    group = lambda: re.search(r"group=(\d+)", info(members[0].port, "etcd")["etcd_tenant_" + NAME])[1]
    old, contents = int(group()), members[0].grpc().contents()
    with Witness(members, ttl=3).watching():
        time.sleep(1)
        for node in members:
            node.client().ok("CONFIG", "SET", "cluster-version-hold", "no")
        assert tenant_group(members[0], NAME) != old
        time.sleep(3)
    assert contents.items() <= members[2].grpc().contents().items()


@pytest.mark.slow
def test_operating_an_old_tenant(site):
    """The member list, metrics, a snapshot without a quorum and its restore, for a tenant of version 0.1."""
    first, second, third = start(site, 3, origin="0.1")
    expected, path = state(first.grpc()), site.path("snapshot")
    assert "etcd_debugging_mvcc_keys_total 2\n" in probe(first, "/metrics")[1]
    wait(lambda: "unhealthy" not in first.etcdctl("endpoint", "health", "--cluster", code=None), "all members are healthy")
    third.kill()
    assert third.url() + " is unhealthy" in first.etcdctl("--command-timeout=3s", "endpoint", "health", "--cluster", code=1)
    second.kill()
    wait(lambda: probe(first, "/health") == (503, "RAFT NO LEADER"), "the leader is gone")
    first.etcdctl("snapshot", "save", path)
    assert restored(site, path) == expected
