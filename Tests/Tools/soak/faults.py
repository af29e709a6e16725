"""The faults and changes, one after the other. Each is counted only when it has had its effect."""

import itertools
import json
import pathlib
import random
import re
import signal
import time

from Tests.System.harness import TOOL, run
from Tests.System.hostile.test_partition import firewall
from .cluster import ADDRESSES
from .journal import eventually


class Faults:
    def __init__(self, cluster, journal):
        self.cluster, self.journal = cluster, journal
        self.steps = itertools.cycle([self.kill, self.split, self.isolate, self.freeze, self.restart, self.grow, self.kill, self.slow_disk,
                                      self.cut_link, self.merge, self.freeze, self.restart, self.isolate, self.shrink, self.slow_disk,
                                      self.kill_majority])

    def step(self):
        next(self.steps)()
        self.cluster.wait_until_settled()

    def done(self, name, text):
        self.journal.count(name)
        self.journal.say(text)

    def victims(self, count):
        return random.sample([node for node in self.cluster.members if node is not self.cluster.veteran], count)

    def bounce(self, victims, is_graceful):
        self.journal.say("%s %s" % ("stopping" if is_graceful else "killing", " and ".join(node.name for node in victims)))
        for node in victims:
            self.cluster.stop(node, is_graceful)
        time.sleep(random.uniform(0, 10))
        for node in victims:
            self.cluster.start(node)
        self.journal.count("graceful restarts" if is_graceful else "kills", len(victims))

    def kill(self):
        self.bounce(self.victims(1), is_graceful=False)

    def kill_majority(self):
        self.bounce(self.victims(2), is_graceful=False)

    def restart(self):
        self.bounce(self.victims(1), is_graceful=True)

    def freeze(self):
        """Its connections stay open, and its helper processes keep running."""
        node, = self.victims(1)
        self.journal.say("freezing " + node.name)
        node.process.send_signal(signal.SIGSTOP)
        try:
            eventually(lambda: self.state(node) in ("down", "unreachable"), node.name + " counts as down")
            time.sleep(random.uniform(0, 15))
        finally:
            node.process.send_signal(signal.SIGCONT)
        self.journal.count("frozen nodes")

    def slow_disk(self):
        node = random.choice(self.cluster.members)
        self.journal.say("slowing down the disk of " + node.name)
        mark = pathlib.Path(node.dir + random.choice([".busy", ".slow"]))
        mark.touch()
        try:
            eventually(lambda: self.state(node) in ("disk-slow", "disk-stalled"), "the disk of %s counts as slow" % node.name)
            time.sleep(random.uniform(5, 20))
        finally:
            mark.unlink()
        self.journal.count("slow disks")

    def state(self, node):
        """As `skein status` shows it."""
        output = run(TOOL, "status", "-o", "json", *self.cluster.production.options(node=self.cluster.veteran), code=None)
        return next((row["state"] for row in json.loads(output.splitlines()[-1]).get("nodes", []) if row["name"] == node.name), None)

    def maybe_kill(self):
        """Interrupts half of the changes."""
        if random.random() < 0.5:
            time.sleep(random.random() ** 3)
            self.kill()
            self.journal.count("kills right after a change began")

    def partition(self, name, node, others):
        self.journal.say("cutting %s off from %s" % (node.name, ", ".join(other.name for other in others)))
        links = [pair for other in others for pair in itertools.permutations([node.address, other.address])]
        try:
            firewall(*["ip saddr %s ip daddr %s counter drop" % link for link in links])
            time.sleep(random.uniform(3, 20))
            dropped = sum(map(int, re.findall(r"packets (\d+)", run("nft", "list", "ruleset"))))
        finally:
            firewall()
        self.journal.count(name, dropped > 0)
        self.journal.count("dropped packets", dropped)

    def isolate(self):
        node, *others = random.sample(self.cluster.members, len(self.cluster.members))
        self.partition("isolated nodes", node, others)

    def cut_link(self):
        node, other = random.sample(self.cluster.members, 2)
        self.partition("cut links", node, [other])

    def groups(self):
        return sorted(self.cluster.table("SKEIN.GROUPS"), key=lambda group: int(group["first-slot"]))

    def split(self):
        def request():
            widest = max(self.groups(), key=lambda group: int(group["last-slot"]) - int(group["first-slot"]))
            slot = random.randrange(int(widest["first-slot"]) + 128, int(widest["last-slot"]), 128)
            self.cluster.call("SKEIN.SPLIT", widest["number"], slot)
            return str(slot)
        slot = eventually(request, "a split has begun")
        self.maybe_kill()

        def is_split():
            owner = [group for group in self.groups() if int(group["first-slot"]) <= int(slot)][-1]
            # The request is lost if the group's leader dies before it has begun the split.
            if owner["first-slot"] != slot and owner["state"] == "settled":
                self.cluster.call("SKEIN.SPLIT", owner["number"], slot)
            return owner["first-slot"] == slot
        eventually(is_split, "a group begins at " + slot)
        self.done("splits", "split at slot " + slot)

    def merge(self):
        def request():
            if len(self.groups()) == 1:
                self.split()
            pair = random.choice(list(itertools.pairwise(group["number"] for group in self.groups())))
            self.cluster.call("SKEIN.MERGE", *pair)
            return pair
        pair = eventually(request, "a merge has begun")
        self.maybe_kill()

        def is_merged():
            remaining = [group for group in self.groups() if group["number"] in pair]
            # A merge is abandoned if a node stays away for long.
            if [group["state"] for group in remaining] == ["settled"] * 2:
                self.cluster.call("SKEIN.MERGE", *pair)
            return len(remaining) < 2
        eventually(is_merged, "the groups %s and %s are merged" % pair)
        self.done("merges", "merged the groups %s and %s" % pair)

    def grow(self):
        cluster = self.cluster
        while len(cluster.members) < len(ADDRESSES):
            node = cluster.new_node("join %s:%d" % (cluster.veteran.address, cluster.veteran.tls))
            cluster.start(node)
            cluster.members.append(node)
            cluster.wait_until_ready(node)
            cluster.serving.append(node)
        self.maybe_kill()
        eventually(lambda: len({number for group in self.groups() for number in group["nodes"].split(",")}) == len(ADDRESSES),
                   "all nodes hold data")
        self.done("growths to five nodes", "grown to five nodes")

    def shrink(self):
        cluster = self.cluster
        for node in self.victims(len(cluster.members) - 3):
            is_member = lambda: node.name in [row["name"] for row in cluster.table("SKEIN.NODES")]
            cluster.serving = [other for other in cluster.serving if other is not node]
            eventually(lambda: not is_member() or cluster.call("SKEIN.FORGET", node.name), node.name + " is leaving")
            self.maybe_kill()
            eventually(lambda: not is_member(), node.name + " has left")
            cluster.discard(node)
        self.done("shrinkings to three nodes", "shrunk to " + ", ".join(node.name for node in cluster.members))
