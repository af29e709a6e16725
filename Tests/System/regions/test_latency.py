"""What distance costs, and that timeouts follow it."""

import statistics
import time

import pytest

from ..harness import wait
from ..harness.marks import slow
from .load import Load, writes_per_second
from .support import RegionalCluster, times_ms, write_ms


def test_survive_region(site, limits):
    # A busy machine would shed some of the load.
    cluster = RegionalCluster(site, "a1 b1 c1", "survive region", "leader-region a", *site.size(["queue-wait-limit 0"], []))
    cluster.settle(leader="a", nodes="abc")
    times = write_ms(cluster.first, site.size(40, 100))
    assert min(times) >= 50, "a write was acknowledged before another region had it"
    limits.latency("survive region, a write from the leader's region", times, 65, 99)
    rates = {0: [], 50: []}
    for round_trip in list(rates) * site.size(1, 3):
        cluster.network.shape(round_trip)
        time.sleep(1)
        rates[round_trip].append(writes_per_second(cluster.first, site.size(100000, 1000000), clients=200, pipeline=100))
    near, far = map(statistics.median, rates.values())
    limits.at_least("20,000 in flight, %d writes/s at 50 ms and %d without delay" % (far, near), far / near, "times", 0.5)


@pytest.mark.parametrize("lease", ["no", "yes"])
def test_reads(site, limits, lease):
    """Only a read at a leader without a lease costs a round trip more than the way to the leader."""
    cluster = RegionalCluster(site, "a1 b1 c1", "survive region", "leader-region a", "read-lease " + lease)
    cluster.settle(leader="a", nodes="abc")
    for where, node, least in ("the leader's", cluster.first, 0 if lease == "yes" else 50), ("another", cluster.nodes[1], 50):
        client = node.client()
        times = times_ms(lambda client=client: client("GET k"), site.size(10, 100))
        assert min(times) >= least, "a read that no other region has confirmed"
        limits.latency("read-lease %s, a read from %s region" % (lease, where), times, least + 10, least + 49)


def test_survive_zone(site, limits):
    cluster = RegionalCluster(site, "a1 a2 a3 b1 c1", "survive zone", "leader-region a")
    cluster.settle(leader="a", nodes="aaa")
    slowest = max((write_ms(node, site.size(40, 300)) for node in cluster.nodes[:3]), key=statistics.median)
    limits.latency("survive zone, a write from the leader's region", slowest, 10, 49)


@slow
def test_ramp(site, limits):
    """The short form has no loss, since a few losses in a row can outlast any timeout."""
    cluster = RegionalCluster(site, "a1 b1 c1", "survive region", "leader-region a", "initial-groups 2", round_trip_ms=1)
    cluster.settle(leader="a")
    # The system group's leadership moves there, too, but `settle` does not wait for that.
    wait(lambda: "role group=g0 role=leader" in cluster.nodes[0].log(), "a1 leads the system group")
    load, before = Load(site, cluster.nodes), cluster.elections()
    assert before, "the logs do not show elections"
    seconds, loss, begun = site.size(10, 60), site.size(0, 0.01), time.monotonic()
    while (progress := (time.monotonic() - begun) / seconds) < 2:
        cluster.network.shape(300 - 299 * abs(1 - progress), jitter=0.2, loss=loss)
        time.sleep(0.2)
    elections = cluster.elections() - before
    limits.measured("1 to 300 ms in %d s and back, 20 %% jitter, %g %% loss: %d elections, longest pause %.1f s, %s" % (
        seconds, 100 * loss, len(elections), load.longest_pause(cluster.nodes, begun), load.finish()))
    assert elections == set(), "elections"


def test_failover_in_one_region(site, limits):
    """`scripts/bench --failover` measures the same without regions."""
    cluster, pauses = RegionalCluster(site, "a1 a2 a3"), []
    for _ in range(site.size(3, 9)):
        leader = cluster.groups()[0]["leader"][0]
        client = next(node for node in cluster.nodes if node is not leader).client()
        assert client("SET k v") == "OK"
        begun = time.monotonic()
        leader.kill()
        assert client("SET k v") == "OK"
        pauses.append(1000 * (time.monotonic() - begun))
        leader.start()
        cluster.settle()
        # A node that has restarted does not vote at first.
        time.sleep(0.5)
    limits.latency("one region, failover after kill -9", pauses, 500, 1500)
