"""Read replicas, and the reads that they serve."""

import signal
import statistics
import time

from ..harness import same, wait
from ..harness.resp import Error
from .load import Load, writes_per_second
from .support import RegionalCluster, times_ms, write_ms


def read_ms(node, count):
    """The reads are spaced out, so that they span several bounds."""
    client, times = node.client("BOUNDED 500 CATCHUP"), []
    for _ in range(count):
        times += times_ms(lambda: same(client("GET k"), b"v"), 1)
        time.sleep(0.01)
    return times


def with_read_region(site):
    """Region b has two nodes, of which one has a read replica."""
    cluster = RegionalCluster(site, "a1 a2 a3 b1 b2 c1", "survive zone", "leader-region a", "read-regions b", "read-replicas 1")
    cluster.settle(leader="a", nodes="aaa", readers="b")
    cluster.wait_for_readers()
    return cluster


def test_bounded(site, limits):
    cluster = with_read_region(site)
    remote, reader = [cluster["b1"], cluster["b2"]], cluster.groups()[0]["readers"][0]
    assert cluster.first("SET k v") == "OK"
    load = Load(site, [cluster.first], bounded=remote)
    for node in remote:
        limits.latency("BOUNDED 500, a read through a node %s the read replica" % ("with" if node is reader else "beside"),
                     read_ms(node, site.size(80, 300)), 2, 49)
    assert load.errors == []
    for cut in site.size(["b"], ["b", "ab", "b"]):
        cluster.network.cut(*cut)
        time.sleep(site.size(0.6, 3))
        if cut == "b":
            assert reader.client("EVENTUAL")("GET k") == b"v", "an eventual read in a region that is cut off"
            assert isinstance(reader.client("BOUNDED 500")("GET k"), Error), "a read beyond its bound"
        cluster.network.heal()
        cluster.settle()
        for node in remote:
            wait(lambda: statistics.median(read_ms(node, 20)) < 50, node.name + " reads within its region again", 40)
    limits.measured("BOUNDED 500, also during partitions: " + load.finish(may_fail=True))


def test_stopped(site, limits):
    """SIGSTOP is the harder case: the connections stay open, and fill up."""
    cluster = with_read_region(site)
    group, results = cluster.groups()[0], {signal.SIGCONT: [], signal.SIGSTOP: []}
    for number in list(results) * site.size(1, 5):
        group["readers"][0].process.send_signal(number)
        if number == signal.SIGCONT:
            cluster.wait_for_readers()
        results[number].append((statistics.median(write_ms(group["leader"][0], site.size(50, 500))),
                                writes_per_second(group["leader"][0], site.size(30000, 200000), clients=50, pipeline=16)))
    (latency, rate), (stopped_latency, stopped_rate) = (map(statistics.median, zip(*each)) for each in results.values())
    limits.at_most("read replica stopped, median write (%.2f ms before)" % latency, stopped_latency, "ms", round(1.1 * latency, 2))
    limits.at_least("read replica stopped, %d writes/s (%d before)" % (stopped_rate, rate), stopped_rate / rate, "times", 0.9)


def test_one_region(site, limits):
    cluster = RegionalCluster(site, "a1 a2 a3 a4")
    load = Load(site, cluster.nodes[:1], bounded=cluster.nodes)
    assert cluster.first("SET k v") == "OK"
    cluster.configure("read-replicas", 1)
    cluster.settle(nodes="aaa", readers="a")
    cluster.wait_for_readers()
    load.wait_for_writes(load.nodes)
    limits.measured("a read replica is added in one region: " + load.finish())
    group = cluster.groups()[0]
    reader = group["readers"][0]
    reader.kill()
    assert group["leader"][0]("SET k later") == "OK"
    reader.start()
    cluster.wait_for_readers()
    client = reader.client("EVENTUAL")
    wait(lambda: client("GET k") == b"later", "the read replica has caught up")
    for node in group["nodes"]:
        node.kill()
    assert client("GET k") == b"later", "a read without any voter"
