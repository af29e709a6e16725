"""Cuts a node off from the leader with firewall rules, while both reach a third node. Its clients must be served through that
one."""

import os
import signal
import subprocess
import time

from ..harness import TOOL, run, wait
from ..harness.nodes import spawn_node
from ..harness.resp import Connection
from ..harness.site import PRIVATE_NETWORK

PORT, NODES = 7001, (1, 2, 3)  # at 127.0.0.11 and so on, so that no rule matches the clients


def connect(node):
    return Connection("127.0.0.1%d" % node, PORT)


def start(site, node, *options):
    members = ",".join("n%d=127.0.0.1%d:%d" % (each, each, PORT + 10000) for each in NODES)
    return spawn_node(site.cleanup, site.dir, "n%d" % node, PORT, "--bind", "127.0.0.1%d" % node, "--initial-cluster", members, *options)


def firewall(*rules):
    commands = ["flush ruleset", "add table ip cuts", "add chain ip cuts input { type filter hook input priority 0; }"]
    subprocess.run(["nft", "-f", "-"], input="\n".join(commands + ["add rule ip cuts input " + rule for rule in rules]),
                   text=True, check=True)


def play(site):
    def count(event):
        return sum(open(site.path("n%d.log" % node)).read().count(event) for node in NODES)

    def writes(node):
        return connect(node).call([b"SET", b"k", b"v"]) == b"+OK"

    def leads(node):
        return b"raft_role:leader" in connect(node).call([b"INFO", b"replication"])

    # With a secret, a relay authenticates its caller, and the two ends each other.
    site.secret()
    processes = {node: start(site, node, "--leader-priority", "200" if node == 2 else "100") for node in NODES}
    wait(lambda: all(map(writes, NODES)), "cluster")
    wait(lambda: leads(2), "leadership of the preferred node")
    # The node with the lower id dials: first that is the node which is cut off, then the leader.
    for node, verdict in [(1, "drop"), (3, "reject")]:
        relayed, direct = count("peer-relayed"), count("peer-direct")
        firewall(*["ip saddr 127.0.0.1%d ip daddr 127.0.0.1%d %s" % (*pair, verdict) for pair in [(node, 2), (2, node)]])
        wait(lambda: writes(node), "write through node %d" % node)
        assert leads(2) and count("peer-relayed") > relayed, "the write did not need a relay"
        client, value = connect(node), os.urandom(20 << 20)
        assert client.call([b"SET", b"large", value]) == b"+OK" and client.call([b"GET", b"large"]) == b"$" + value
        # Waiters are served only while their node's heartbeats arrive.
        time.sleep(2)
        client.send(b"BLPOP queue 10\r\n")
        time.sleep(0.3)
        connect(2).call([b"RPUSH", b"queue", b"job"])
        assert client.reply() == ("*", [b"$queue", b"$job"])
        assert "relayed-to" in run(TOOL, "status", "--host", "127.0.0.12", "--port", PORT, code=1)
        firewall()
        wait(lambda: count("peer-direct") > direct, "direct link")
        # Nothing depends on the relay any more.
        time.sleep(4)
        relay = processes[4 - node]
        relay.send_signal(signal.SIGSTOP)
        time.sleep(1)
        assert writes(node) and leads(2)
        relay.send_signal(signal.SIGCONT)
        wait(lambda: all(map(writes, NODES)), "cluster")


def test_served_through_a_relay(site):
    site.in_child(PRIVATE_NETWORK, play)


def thaw_in_partition(site):
    def stale_read():
        client = connect(3)
        client("AUTH", "app", "x")
        client("SKEIN.CONSISTENCY", "EVENTUAL")
        return client("GET", "k")

    *_, frozen = [start(site, node, "--acl-max-staleness", "3") for node in NODES]
    wait(lambda: connect(1)("ACL", "SETUSER", "app", "on", ">x", "~*", "+@all") == connect(1)("SET", "k", "v") == b"+OK", "cluster")
    wait(lambda: stale_read() == b"$v", "a stale read")
    frozen.send_signal(signal.SIGSTOP)
    # The peers' next heartbeats wait in the sockets of the frozen node. It must not take them for new ones.
    time.sleep(0.2)
    firewall(*["ip saddr 127.0.0.1%d ip daddr 127.0.0.1%d drop" % pair for pair in [(1, 3), (3, 1), (2, 3), (3, 2)]])
    wait(lambda: connect(1)("ACL", "SETUSER", "app", "-get") == b"+OK", "the revocation")
    time.sleep(4)
    frozen.send_signal(signal.SIGCONT)
    assert stale_read().startswith((b"-CLUSTERDOWN", b"-NOPERM"))
    assert stale_read().startswith(b"-NOPERM")
    firewall()
    wait(lambda: connect(3)("GET", "k") == b"$v", "the node to serve again")


def test_thawed_node_does_not_serve_a_revoked_user(site):
    site.in_child(PRIVATE_NETWORK, thaw_in_partition)
