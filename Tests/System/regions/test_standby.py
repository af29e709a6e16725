"""A standby with a node that lags."""

import os
import re
import signal
import threading

from ..harness import wait
from ..harness.cluster import Node
from .network import Relay
from .support import RegionalCluster


def following_standby(site):
    """Region a has a quorum, so the promotion commits before b1 knows of it."""
    site.network_type = Relay  # which lets an operator reach b1 during the cut
    archive = os.path.join(site.dir, "archive")
    os.mkdir(archive)
    Node(site, "primary", "archive-url file://" + archive).start().wait_until_serving()
    cluster = RegionalCluster(site, "a1 a2 a3 b1", "standby-of file://" + archive, "leader-region a", "election-timeout 3000", round_trip_ms=1)
    cluster.settle(leader="a")
    wait(lambda: cluster.first.info("standby")["standby_state"] == "following", "the standby follows", 60)
    return cluster


def test_promotion_opens_every_node(site):
    cluster = following_standby(site)
    cluster.network.cut("b")
    healing = threading.Timer(2.5, cluster.network.heal)
    healing.start()
    site.cleanup.callback(healing.join)
    cluster.first.tool("promote")
    assert cluster["b1"]("SET new write") == "OK"


def test_promotion_names_a_frozen_node(site):
    cluster = following_standby(site)
    cluster["b1"].process.send_signal(signal.SIGSTOP)
    site.cleanup.callback(cluster["b1"].kill)
    assert re.findall(r"node (\w+) has not confirmed", cluster.first.tool("promote")) == ["b1"]
