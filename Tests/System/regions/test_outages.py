"""Regions that are cut off, or lose sight of each other, under `survive region`."""

import time

from ..harness import wait
from ..harness.marks import slow
from .load import Load
from .support import RegionalCluster

POLICY = "survive region", 'leader-region "a b"', "initial-groups 2", "auto-merge no"
ALL_CUTS = "a", "b", "c", "ab", "ac", "bc"


def cut_in_turn(site, limits, layout, cluster, cuts):
    cluster.settle(leader="a")
    load = Load(site, [node for node in cluster.nodes if node.name[1] == "1"])
    for cut in cuts:
        title = "%s, %s" % (layout, "%s cut from %s" % tuple(cut) if cut[1:] else cut + " cut off")
        served = [node for node in load.nodes if node.region != cut]
        begun = time.monotonic()
        cluster.network.cut(*cut)
        time.sleep(site.size(2, 5))
        load.wait_for_writes(served)
        limits.at_most(title + ", longest pause of writes", load.longest_pause(served, begun), "s", 2, 10)
        for node in set(load.nodes) - set(served):
            # One write may have been committed before the cut.
            assert sum(at > begun + 0.5 for at in load.acknowledged[node]) <= 1, node.name + " acknowledges writes alone"
        begun = time.monotonic()
        cluster.network.heal()
        load.wait_for_writes(load.nodes)
        cluster.settle(leader="a")
        limits.at_most(title + ", healthy and led from a after healing", time.monotonic() - begun, "s", 30)
    limits.measured("%s: %s" % (layout, load.finish(may_fail=True)))


def test_three_regions(site, limits):
    cut_in_turn(site, limits, "1+1+1", RegionalCluster(site, "a1 b1 c1", *POLICY), site.size(["a", "c", "ab"], ALL_CUTS))


@slow
def test_witness(site, limits):
    cluster = RegionalCluster(site, "a1 a2 b1 b2 c1", *POLICY, "replication-factor 5", own={"c1": ["witness yes"]})
    cluster.settle(nodes="aabbc")
    cut_in_turn(site, limits, "2+2+witness", cluster, site.size(["a", "b"], ALL_CUTS))


def test_status(site, limits):
    def survivable():
        return "".join(region["name"] for region in cluster.status()["regions"] if region["survivable"])

    cluster = RegionalCluster(site, "a1 b1 c1", *POLICY)
    wait(lambda: survivable() == "abc", "each region may be lost")
    round_trips = cluster.status()["regions"][0]["round_trips_usec"]
    assert min(round_trips["b"], round_trips["c"]) >= 50000, round_trips
    limits.at_most("skein status, a round trip of 50 ms", round_trips["b"] / 1000, "ms", 60, 150)
    for lose, restore in (cluster["c1"].kill, cluster["c1"].start), (lambda: cluster.network.cut("c"), cluster.network.heal):
        # A group that loses its leader is unavailable until the election. The system group, too, can begin with one in c.
        wait(lambda: "role=leader" not in str(cluster["c1"].info("raft")), "c leads no group", 40)
        lose()
        wait(lambda: survivable() == "c", "only the region that is lost already may be lost", 40)
        assert cluster.first("SKEIN.HEALTH") == b"degraded"
        restore()
        wait(lambda: survivable() == "abc", "each region may be lost again", 40)
