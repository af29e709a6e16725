"""With default settings, new nodes get data when that pays, and the status says why."""

import argparse
import json

import pytest

from Tests.Benchmarks.growth import capacity
from ..harness import TOOL, run, wait
from ..harness.cluster import Cluster
from ..harness.loading import Clients
from ..harness.marks import long, slow
from ..harness.resp import call, encoded, log_in
from .load import Load
from .test_cycles import fill


def status(cluster):
    return json.loads(run(TOOL, "status", "-o", "json", "-p", cluster.port, code=None))


def says(cluster, text):
    wait(lambda: text in run(TOOL, "status", "-p", cluster.port, code=None), "the status says " + text, 30)


@slow
@pytest.mark.parametrize("size, policy, gain", [(6, "allkeys-lru", 1.7), (4, "noeviction", 1.15)])
def test_bulk_load_fills_all_nodes(site, size, policy, gain):
    options = argparse.Namespace(dir=site.dir, directive=[], maxmemory=32)
    assert capacity.megabytes(size, policy, options) >= gain * capacity.megabytes(3, policy, options)


def test_search_indexes_count_as_data(site):
    cluster = Cluster(site, "maxmemory 16mb", count=4)
    client = site.client(cluster.port)
    assert client("FT.CREATE vectors SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 250 DISTANCE_METRIC L2") == "OK"
    # The keys alone fill less than two thirds of a node, and with the index more than all of it.
    for first in range(0, 7500, 100):
        assert set(client.many([["HSET", "key:%d" % number, "v", "?" * 1000] for number in range(first, first + 100)])) == {1}
    wait(lambda: len(cluster.groups()) > 1, "the data spreads", 30)


def test_status_explains_nodes_without_data_and_crossing_commands(site):
    cluster = Cluster(site, "maxmemory 30mb")
    fill(cluster, 6)
    cluster.add(3)
    says(cluster, "hold no data yet: the data fits on the other nodes, and they are not busy. It spreads at the latest when it reaches 21 MB.")
    wait(lambda: [node["data_bytes"] // 6_000_000 for node in status(cluster)["nodes"]] == [1, 1, 1, 0, 0, 0], "the nodes' data")
    wait(lambda: sorted(status(cluster)["spread"]["nodes_without_data"]) == ["n4", "n5", "n6"], "the nodes without data")

    assert call(cluster.port, "CONFIG", "SET", "split-share-size", 1) == b"+OK"
    wait(lambda: len(cluster.groups()) == 2 and cluster.is_settled(), "the data has spread", 60)
    with Clients([node.port for node in cluster.serving], 2, encoded("MGET", "a", "b"), lines=3):
        wait(lambda: (status(cluster)["spread"]["cross_group_percent"] or 0) > 90, "the commands cross groups", 30)
        says(cluster, "% of the commands cross groups, with keys such as b a.")
        assert call(cluster.port, "ACL", "SETUSER", "viewer", "on", ">secret", "~open:*", "+skein.status") == b"+OK"
        assert [b"$b a" in repr(log_in(cluster.port, *login)("SKEIN.STATUS")).encode() for login in ((), ("viewer", "secret"))] == [True, False]
    assert status(cluster)["spread"]["nodes_without_data"] == []


@pytest.mark.parametrize("added", [1, pytest.param(3, marks=long)])
def test_needless_groups_merge_under_load(site, added):
    cluster = Cluster(site, "split-share-size 1mb", "merge-after 2")
    fill(cluster, 4)
    cluster.add(added)
    wait(lambda: len(cluster.groups()) > 1 and cluster.is_settled(), "the data has spread", 60)
    load = Load(site.cleanup, cluster)
    assert call(cluster.port, "CONFIG", "SET", "split-share-size", 0) == b"+OK"
    wait(lambda: load.check() or len(cluster.groups()) == 1 and cluster.is_settled(), "the groups have merged", 120)
    print(load.finish())
    assert len(site.client(cluster.port)("KEYS key:0*")) == 4000
