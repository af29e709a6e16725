"""Placement policies that are refused, changed and overridden while the cluster serves."""

import time

from ..harness import wait
from ..harness.resp import Error
from .load import Load
from .support import RegionalCluster, write_ms


def test_refused(site, limits):
    cluster = RegionalCluster(site, "a1 a2 b1")
    for name, value, reason in [("survive", "region", "regions"), ("leader-region", "mars", "mars"), ("read-regions", "mars", "mars"),
                                ("read-replicas", 1, "hosts"), ("placement-overrides", "{a} survive=region", "regions")]:
        before, reply = cluster.first("CONFIG", "GET", name), cluster["b1"]("CONFIG", "SET", name, value)
        assert isinstance(reply, Error) and reason in reply, (name, reply)
        assert [node("CONFIG", "GET", name) for node in cluster.nodes] == [before] * 3
        limits.measured("%s %s: %s" % (name, value, reply))


def test_changed(site, limits):
    cluster = RegionalCluster(site, "a1 a2 a3 b1 c1", "survive zone", "leader-region a", "initial-groups 2", "auto-merge no")
    cluster.settle(leader="a", nodes="aaa")
    load = Load(site, [cluster.first, cluster["b1"]], bounded=[cluster["c1"]])
    for policy, layout in [("survive region leader-region b", dict(nodes="abc", leader="b")),
                           ("survive zone leader-region a read-regions c", dict(nodes="aaa", leader="a", readers="c"))]:
        begun = time.monotonic()
        cluster.configure(*policy.split())
        cluster.settle(**layout)
        load.wait_for_writes(load.nodes)
        limits.at_most("changed to '%s' in %.0f s, longest pause of writes" % (policy, time.monotonic() - begun),
                     load.longest_pause(load.nodes, begun), "s", 2, 10)
    limits.measured("changes of policy: " + load.finish())


def test_overridden(site, limits):
    """The keys of one hash tag survive the loss of the region that has all others."""
    def layout():
        return list(zip(cluster.regions("nodes"), cluster.regions("leader")))

    cluster = RegionalCluster(site, "a1 a2 a3 b1 c1", "survive zone", "leader-region a")
    cluster.settle(leader="a", nodes="aaa")
    load = Load(site, [cluster.first, cluster["b1"]])
    cluster.configure("placement-overrides", "{b} survive=region leader-region=b")
    wait(lambda: time.sleep(0.2) or layout() == [("aaa", "a"), ("abc", "b"), ("aaa", "a")], "the tag has a group of its own", 90)
    cluster.settle()
    limits.measured("an override is added: " + load.finish())
    limits.latency("a write of a key outside the override", write_ms(cluster.first, 40), 10, 49)
    assert cluster.first("SET {b}kept 1") == "OK"
    for node in cluster.nodes[:3]:
        node.kill()
    wait(lambda: cluster["b1"]("SET {b}new 2") == "OK", "the tag is written without region a")
    assert cluster["c1"]("MGET {b}kept {b}new") == [b"1", b"2"]
