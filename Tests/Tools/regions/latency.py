"""What distance costs, and that timeouts follow it."""

import statistics
import time

from ..trials import same, trial, wait
from .load import Load, writes_per_second
from .support import Cluster, write_ms


@trial
def survive_region(site):
    # A busy machine would shed some of the load.
    cluster = Cluster(site, "a1 b1 c1", "survive region", "leader-region a", *site.either([], ["queue-wait-limit 0"]))
    cluster.settle(leader="a", nodes="abc")
    times = write_ms(cluster.first, site.either(100, 40))
    assert min(times) >= 50, "a write was acknowledged before another region had it"
    site.latency("survive region, a write from the leader's region", times, 65, 99)
    rates = {0: [], 50: []}
    for round_trip in list(rates) * site.either(3, 1):
        cluster.network.shape(round_trip)
        time.sleep(1)
        rates[round_trip].append(writes_per_second(cluster.first, site.either(1000000, 100000), clients=200, pipeline=100))
    near, far = map(statistics.median, rates.values())
    site.at_least("20,000 in flight, %d writes/s at 50 ms and %d without delay" % (far, near), far / near, "times", 0.5, 0.1)


@trial
def survive_zone(site):
    cluster = Cluster(site, "a1 a2 a3 b1 c1", "survive zone", "leader-region a")
    cluster.settle(leader="a", nodes="aaa")
    slowest = max((write_ms(node, site.either(300, 40)) for node in cluster.nodes[:3]), key=statistics.median)
    site.latency("survive zone, a write from the leader's region", slowest, 10, 49)


@trial
def ramp(site):
    """The short form has no loss, since a few losses in a row can outlast any timeout."""
    cluster = Cluster(site, "a1 b1 c1", "survive region", "leader-region a", "initial-groups 2", round_trip_ms=1)
    cluster.settle(leader="a")
    # The system group's leadership moves there, too, but `settle` does not wait for that.
    wait(lambda: "role group=g0 role=leader" in cluster.nodes[0].log(), "a1 leads the system group")
    load, before = Load(site, cluster.nodes), cluster.elections()
    assert before, "the logs do not show elections"
    seconds, loss, begun = site.either(60, 10), site.either(0.01, 0), time.monotonic()
    while (progress := (time.monotonic() - begun) / seconds) < 2:
        cluster.network.shape(300 - 299 * abs(1 - progress), jitter=0.2, loss=loss)
        time.sleep(0.2)
    elections = cluster.elections() - before
    site.measured("1 to 300 ms in %d s and back, 20 %% jitter, %g %% loss: %d elections, longest pause %.1f s, %s" % (
        seconds, 100 * loss, len(elections), load.longest_pause(cluster.nodes, begun), load.finish()))
    same(elections, set(), "elections")


@trial
def failover_in_one_region(site):
    """`scripts/bench --failover` measures the same without regions."""
    cluster, pauses = Cluster(site, "a1 a2 a3"), []
    for _ in range(site.either(9, 3)):
        leader = cluster.groups()[0]["leader"][0]
        client = next(node for node in cluster.nodes if node is not leader).client()
        same(client("SET k v"), "OK")
        begun = time.monotonic()
        leader.kill()
        same(client("SET k v"), "OK")
        pauses.append(1000 * (time.monotonic() - begun))
        leader.start()
        cluster.settle()
        # A node that has restarted does not vote at first.
        time.sleep(0.5)
    site.latency("one region, failover after kill -9", pauses, 500, 1500)
