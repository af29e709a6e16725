"""Three nodes become nine and three again, and sixteen groups become one, while `Load` runs and nodes are killed."""

import contextlib
import json
import random
import time

import pytest

from ..harness import wait
from ..harness.cluster import Cluster, Node
from ..harness.history import History
from ..harness.marks import long
from ..harness.resp import Client, call, table
from .load import Load

# After a killed node is back, the cluster gets this many seconds for progress.
KILL_PAUSE = 0.5


def fill(cluster, megabytes):
    client = Client(cluster.port)
    with contextlib.closing(client.connection):
        for first in range(0, megabytes * 1000, 250):
            assert set(client.many([["SET", "key:%012d" % number, "x" * 1000] for number in range(first, first + 250)])) == {"OK"}


class Cycle:
    """`kills` is the most for each phase, and `seconds` its time limit."""

    def __init__(self, cluster, megabytes, kills, seconds):
        fill(cluster, megabytes)
        self.cluster, self.keys, self.kills, self.seconds = cluster, megabytes * 1000, kills, seconds
        self.load, self.notes, self.killed = Load(cluster.cleanup, cluster), [], 0

    def changing_nodes(self):
        """The serving nodes that hold a group which is moving, splitting or merging."""
        numbers = {number for group in self.cluster.groups() if group["state"] != "settled" for number in group["nodes"].split(",")}
        names = {node["name"] for node in table(self.cluster.port, "SKEIN.NODES") if node["number"] in numbers}
        return [node for node in self.cluster.serving if node.name in names]

    def phase(self, name, is_reached):
        """Waits until the groups satisfy `is_reached` and have settled. Kills a node just after they have changed."""
        begun, killed, kill_at, groups = time.monotonic(), 0, 0, None

        def step():
            nonlocal killed, kill_at, groups
            self.load.check()
            for node in self.cluster.serving:
                node.check()
            before, groups = groups, [(group["number"], group["state"], group["nodes"]) for group in self.cluster.groups()]
            if groups != before and killed < self.kills and time.monotonic() > kill_at and (victims := self.changing_nodes()):
                time.sleep(random.random() ** 3 / 4)
                self.cluster.crash(random.choice(victims))
                killed, kill_at = killed + 1, time.monotonic() + KILL_PAUSE
            return is_reached(self.cluster.groups()) and self.cluster.is_settled()
        wait(step, "the cluster has settled with " + name, self.seconds)
        self.killed += killed
        self.notes.append("%s after %.0f s and %d kills (groups: %d)" % (name, time.monotonic() - begun, killed, len(self.cluster.groups())))

    def grow(self):
        self.cluster.add(6)
        self.phase("nine nodes", lambda groups: len({node for group in groups for node in group["nodes"].split(",")}) == 9)
        # What it has waited for comes before the document.
        status = json.loads("{" + self.cluster.tool("status", "--wait", "-o", "json").partition("{")[2])
        assert [len(names) for names in status["copysets"]] == [3, 3, 3], "the sizes of the copysets"
        assert ({frozenset(replica["node"] for replica in group["replicas"]) for group in status["groups"][1:]}
                == set(map(frozenset, status["copysets"]))), "the nodes of the groups"

    def shrink(self):
        leaving = random.sample(list(self.cluster.serving), 6)
        for node in leaving:
            del self.cluster.serving[node]
        wait(lambda: all(client.node not in leaving for client in self.load.clients), "the clients have left those nodes")
        for node in leaving:
            assert call(self.cluster.port, "SKEIN.FORGET", node.name) == b"+OK"
        self.merge("three nodes")
        for node in leaving:
            node.kill()

    def merge(self, name="one group"):
        self.phase(name, lambda groups: len(groups) == 1)

    def finish(self):
        self.notes.append(self.load.finish())
        assert self.killed or not self.kills, "no node was killed"
        for first in range(0, self.keys, 1000):
            assert call(self.cluster.port, "EXISTS", *["key:%012d" % number for number in range(first, first + 1000)]) == b":1000", "the first keys"
        return "; ".join(self.notes)


def test_three_nodes_to_nine_and_back(site):
    cycle = Cycle(Cluster(site, "merge-after 1", "split-share-size 4mb"), megabytes=8, kills=2, seconds=180)
    cycle.grow()
    cycle.shrink()
    print(cycle.finish())


def test_sixteen_groups_to_one(site):
    cycle = Cycle(Cluster(site, "initial-groups 16"), megabytes=1, kills=3, seconds=180)
    assert call(cycle.cluster.port, "CONFIG", "SET", "merge-after", 1) == b"+OK"
    cycle.merge()
    print(cycle.finish())


def test_long_request_timeout_does_not_prolong_a_merge(site):
    node = Node(site, "patient", "initial-groups 2", "request-timeout 3600000").start().wait_until_serving()
    assert call(node.port, "SKEIN.MERGE", 1, 2) == b":0"
    wait(lambda: [group["state"] for group in table(node.port, "SKEIN.GROUPS")] == ["settled"], "the merge has ended", 40)


@long
@pytest.mark.parametrize("groups", [1, 16])
def test_way_back_with_default_delays(site, groups):
    """Sixteen groups begin to merge after `merge-after`, five minutes."""
    cycle = Cycle(Cluster(site, "initial-groups %d" % groups, "split-share-size 4mb"), megabytes=50, kills=8, seconds=900)
    for phase in [cycle.merge] if groups > 1 else [cycle.grow, cycle.shrink] * 3:
        phase()
    print(cycle.finish())


def test_history_checker():
    """A stale read, one from the future, reads that go back, and an invented value must be found."""
    for reads, is_right in [([(0, 1, 3), (1, 2, 4), (1, 6, 7)], True), ([(0, 6, 7)], False), ([(1, 0, 1)], False),
                            ([(1, 2, 3), (0, 4, 5)], False), ([(2, 6, 7)], False)]:
        history = History()
        history.wrote(b"k", 1, 2, 5)
        for read in reads:
            history.read(b"k", *read)
        assert (not list(history.violations())) == is_right, reads
