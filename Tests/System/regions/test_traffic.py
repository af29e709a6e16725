"""What crosses between regions: snapshots, compressed entries, and the counts of their bytes."""

import random
import re
import time

from ..harness import same, wait
from ..harness.marks import slow
from ..harness.site import Authority
from .support import RegionalCluster, times_ms


def fill(node, values):
    """Returns the bytes written."""
    client = node.client()
    for at in range(0, len(values), 16):
        assert set(client.many([["SET", "key:%d" % number, value] for number, value in enumerate(values[at:at + 16], at)])) == {"OK"}
    return sum(map(len, values))


def test_snapshots(site, limits):
    def receivers():
        return [node for node in cluster.nodes if node.region == "b" and "snapshot-receive " in node.log()[marks[node]:]]

    cluster = RegionalCluster(site, "a1 a2 a3 b1 b2", "survive zone", "leader-region a", "auto-split no", "wal-max-size 16mb", "raft-log-cache 1mb")
    cluster.settle(leader="a", nodes="aaa")
    network, leader = cluster.network, cluster.groups()[0]["leader"][0]
    network.shape(100, megabits=200)
    values = [random.randbytes(1 << 16) for _ in range(16 * site.size(24, 250))]
    size = fill(leader, values)
    for node in cluster.nodes[:3]:
        assert node("SAVE") == "OK"
    marks, elections = {node: len(node.log()) for node in cluster.nodes}, cluster.elections()

    cluster.configure("read-regions", "b", "read-replicas", 1)
    receiver, = wait(receivers, "a snapshot is sent", 60)
    begun, client, reads, silences = time.monotonic(), receiver.client(), [], 0
    while "snapshot-load " not in receiver.log()[marks[receiver]:]:
        assert time.monotonic() < begun + 120, "the snapshot does not arrive"
        reads += times_ms(lambda: same(client("GET missing"), None), 1)
        silences += sum(line["link"] == "down" for node in (leader, receiver) for line in node.table("SKEIN.NODES"))
    seconds = time.monotonic() - begun
    sent = int(re.findall(r"snapshot-receive .*bytes=(\d+)", receiver.log())[-1])
    limits.at_least("a snapshot of %d MB at 100 ms" % (sent >> 20), 100 * sent * 8 / seconds / 200e6, "% of 200 Mbit/s", 70)
    limits.at_most("beside it, the slowest read over that link", max(reads), "ms", 1000, 4000)
    limits.measured("beside it, %d missed heartbeats and %d elections" % (silences, len(cluster.elections() - elections)),
                  holds=not site.is_long or not silences and cluster.elections() == elections)
    cluster.wait_for_readers()

    before = network.delivered("a", "b")
    cluster.configure("read-replicas", 2)
    cluster.settle(readers="bb")
    cluster.wait_for_readers()
    limits.at_most("a second replica in that region, bytes from the leader's", 100 * (network.delivered("a", "b") - before) / size,
                 "% of the data", 10, 25)
    network.cut("b")
    for node in cluster.nodes[3:]:
        assert node.client("EVENTUAL")("GET key:7") == values[7], node.name


def compress(site, limits, title, *directives):
    def counted(node, region, field):
        return int(re.search(r"\b%s=(\d+)" % field, cluster[node].info("regions")["region_" + region])[1])

    def counts():
        return cluster.network.delivered("a", "b"), counted("a1", "b", "sent_bytes"), counted("b1", "a", "received_bytes")

    def transfer(values):
        before, size = counts(), fill(cluster.first, values)
        client = cluster["b1"].client("EVENTUAL")
        assert cluster.first("SET last %d" % before[0]) == "OK"
        wait(lambda: client("GET last") == b"%d" % before[0], "region b has all values")
        # Nodes collect the counts of their links periodically.
        time.sleep(1.2)
        shares = [100 * (after - count) / size for count, after in zip(before, counts())]
        assert client("GET key:7") == values[7]
        return shares

    cluster = RegionalCluster(site, "a1 b1 c1", "survive region", "leader-region a", *directives)
    cluster.settle(leader="a")
    record = b'{"id": %d, "state": "delivered", "currency": "EUR", "warehouse": "north", "express": false}'
    for kind, make, least, most in [("JSON", lambda: b",".join(record % random.randrange(10 ** 6) for _ in range(300)), 5, 40),
                                    ("random bytes", lambda: random.randbytes(30000), 99, 150)]:
        shares = transfer([make() for _ in range(160)])
        limits.measured("%s, %s: %.0f %% crossed the link; the sender counted %.0f %%, the receiver %.0f %%" % (title, kind, *shares),
                      holds=least <= min(shares) and max(shares) <= most)


def test_compression(site, limits):
    compress(site, limits, "with a cluster secret")


@slow
def test_compression_with_certificates(site, limits):
    compress(site, limits, "with tls-cluster", "tls-cluster yes", *Authority(site.dir, "nodes").directives())
