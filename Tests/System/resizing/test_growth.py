"""Nodes join, leave and die while clients work."""

import collections
import os
import random
import re
import time

import pytest
import redis

from ..harness import repeating, run, wait
from ..harness.cluster import Cluster
from ..harness.loading import settle
from ..harness.marks import alone, long, slow
from ..harness.resp import call, info, table
from ..harness.site import Background
from .load import Load
from .test_cycles import fill


def has_spread(cluster):
    holders = {number for group in cluster.groups() for number in group["nodes"].split(",")}
    return time.sleep(0.2) or len(holders) == len(cluster.serving) and cluster.is_settled()


def leads_evenly(cluster):
    """Whether each node leads about as many groups as the others: a fifth more or fewer, or one."""
    counts = collections.Counter(group["leader"] for group in cluster.groups())
    mean = counts.total() / len(cluster.serving)
    return time.sleep(0.2) or len(counts) == len(cluster.serving) and all(abs(count - mean) <= max(1, mean / 5) for count in counts.values())


@pytest.mark.parametrize("attempt", [pytest.param(number, marks=long if number else slow) for number in range(20)])
def test_two_nodes_join_at_once(site, attempt):
    """Splits, moves and snapshots then overlap."""
    cluster = Cluster(site, "split-share-size 1mb", "wal-max-size 16mb")
    fill(cluster, 10)
    load = Load(site.cleanup, cluster)
    cluster.add(2)
    wait(lambda: has_spread(cluster), "the cluster has grown", 120)
    for node in cluster.serving:
        call(node.port, "BGSAVE", "SCHEDULE")
    wait(lambda: all(info(node.port, "persistence")["rdb_bgsave_in_progress"] == "0" for node in cluster.serving), "all have snapshots", 60)
    cluster.tool("status", "--wait")
    print(load.finish())
    assert len(site.client(cluster.port)("KEYS key:0*")) == 10_000


@slow
def test_join_drain_and_replacement_under_cluster_clients(site):
    def routed():
        key, value = "routed:%d" % random.randrange(200), random.randbytes(8)
        assert redirected.set(key, value) and redirected.get(key) == value
        # In short runs, because it cannot go on when a node is gone.
        output = run("timeout", 20, "redis-benchmark", "--cluster", "-p", first.redirect, "-t", "set,get", "-c", 5, "-n", 200, "-q", code=None)
        assert not re.search("Error from server(?!.*MOVED)", output)

    cluster = Cluster(site, "initial-groups 64", "node-replace-after 5", "auto-merge no", "redirect-port {redirect}")
    fill(cluster, 20)
    first, drained, killed = cluster.nodes
    load, redirected = Load(site.cleanup, cluster), redis.RedisCluster("127.0.0.1", first.redirect)
    with repeating(routed):
        cluster.add(2)
        wait(lambda: has_spread(cluster) and leads_evenly(cluster), "the new nodes have their share", 400)
        del cluster.serving[drained]
        call(first.port, "SKEIN.DRAIN", drained.name)
        wait(lambda: any(node["state"] == "drained" for node in table(first.port, "SKEIN.NODES")), "the node is drained", 300)
        call(first.port, "SKEIN.FORGET", drained.name)
        wait(lambda: has_spread(cluster) and leads_evenly(cluster), "the node is removed", 400)
        del cluster.serving[killed]
        killed.kill()
        wait(lambda: leads_evenly(cluster) and all("3" not in group["nodes"] for group in cluster.groups()), "the dead node is replaced", 400)
    print(load.finish())
    assert len(site.client(first.port)("KEYS key:0*")) == 20_000


@long
@alone
def test_sidekiq_keeps_its_rate_after_growth(site):
    def jobs_in_twenty_seconds():
        before = client("INCRBY done 0")
        time.sleep(20)
        return client("INCRBY done 0") - before

    cluster = Cluster(site)
    fill(cluster, 200)
    client, jobs = site.client(cluster.port), os.path.join(os.path.dirname(__file__), "sidekiq_jobs.rb")
    Background(site, ["env", "REDIS_URL=redis://127.0.0.1:%d" % cluster.port, "sidekiq", "-c", "10", "-r", jobs])
    time.sleep(10)
    before = jobs_in_twenty_seconds()
    cluster.add(2)
    settle(cluster.port, 5, 20)
    assert jobs_in_twenty_seconds() >= 0.7 * before > 0
