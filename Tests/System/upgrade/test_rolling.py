"""Follows "Upgrading" in docs/operating/operations.md on a secured cluster that uses most features, under load and kills."""

import itertools
import json
import os
import random
import signal
import subprocess
import time

from ..archive.support import time_text
from ..etcd.support import ETCDCTL
from ..harness import GONE, PREVIOUS, SERVER, TOOL, repeating, run, wait
from ..harness.cluster import Node
from ..harness.resp import Client, Error
from ..security.production import Production
from ..verify.support import Verification, replied

OLD_SERVER, OLD_TOOL = os.path.join(PREVIOUS, "skein-server"), os.path.join(PREVIOUS, "skein")


class Deployment:
    """Three nodes and a standby of the previous release. `documents` and `puts` have the numbers of the acknowledged writes."""

    def __init__(self, site):
        self.site, self.random, self.archive = site, random.Random(site.seed), "file://" + site.path("archive")
        self.production = Production(site, 3, "cluster-version-hold yes", "auto-merge no", "enable-debug-command yes", start=False)
        self.members, self.standby = self.production.members, self.production.node("standby", "standby-of " + self.archive)
        self.documents, self.puts, self.numbers = set(), set(), itertools.count()
        for node in self.members:
            node.lines += ["initial-groups 4", "archive-url " + self.archive, "archive-interval 100", "etcd-tls yes", "etcd-tenant shop {redirect}"]
        for node in [*self.members, self.standby]:
            node.server = OLD_SERVER
        self.production.start()
        self.tool("etcd", "create", "shop", program=OLD_TOOL)
        assert self.call("FT.CREATE documents PREFIX 1 document: SCHEMA n NUMERIC") == "OK"
        self.await_archive()
        self.production.ready(self.standby.start())

    def call(self, line, node=None):
        """Sends one command over a new connection."""
        return Client(None, connection=self.production.client(node))(line)

    def field(self, name, node=None):
        return next((line.split(":", 1)[1] for line in self.call("INFO everything", node).decode().splitlines() if line.startswith(name + ":")), None)

    def tool(self, *words, node=None, program=TOOL):
        return run(program, *words, *self.production.options(node=node))

    def etcdctl(self, node, *words):
        return subprocess.run([ETCDCTL, "--endpoints", "https://localhost:%d" % node.redirect, "--cacert", self.production.authority.file,
                               "--user", "admin:" + self.production.password, *words], capture_output=True, text=True)

    def write(self):
        """Writes an indexed document and an etcd key through a random node, which may be down."""
        node, number = random.choice(self.members), next(self.numbers)
        if self.etcdctl(node, "put", "key%d" % number, "value").returncode == 0:
            self.puts.add(number)
        try:
            if self.call("HSET document:%d n %d" % (number, number), node) == 1:
                self.documents.add(number)
        except (*GONE, AssertionError):
            pass

    def check_data(self):
        """Every node has all that was acknowledged so far, and writes are still being acknowledged."""
        counts = len(self.documents), len(self.puts)
        wait(lambda: len(self.documents) > counts[0] and len(self.puts) > counts[1], "both kinds of writes succeed", 60)
        documents, puts = set(self.documents), set(self.puts)
        for node in self.members:
            assert documents <= self.search(lambda line, node=node: self.call(line, node)), node.name
            listing = wait(lambda node=node: self.etcdctl(node, "get", "--prefix", "--keys-only", "key").stdout, node.name + " serves etcd")
            assert puts <= {int(key[3:]) for key in listing.split()}, node.name
        wait(lambda: documents <= self.search(lambda line: self.call(line, self.standby)), "the standby has all documents", 90)

    @staticmethod
    def search(call):
        def keys():
            reply = call("FT.SEARCH documents @n:[0,+inf] NOCONTENT LIMIT 0 10000")
            return not isinstance(reply, Error) and reply
        return {int(key.split(b":")[1]) for key in wait(keys, "the index is built", 60)[1:]}

    def await_archive(self):
        now = time.time()
        wait(lambda: self.call("INCR ticks") and int(self.field("archive_last_cut_time")) > now, "the archive has all writes", 90)

    def mark(self, name):
        """Returns a time at which the key `mark` had this value."""
        assert self.call("SET mark " + name) == "OK"
        self.await_archive()
        moment = time.time()
        self.await_archive()
        return moment

    def replace(self, server):
        """Restarts one node after the other with this program. After each, a random node is killed."""
        for node in [self.standby, *self.members][::1 if server == SERVER else -1]:
            node.check()
            node.stop()
            node.server = server
            self.production.ready(node.start())
            if node is not self.standby:
                self.tool("status", "--wait")
                self.crash()
            self.check_data()

    def crash(self):
        node = self.random.choice(self.members)
        node.kill()
        time.sleep(1)
        self.production.ready(node.start())
        self.tool("status", "--wait")

    def versions(self):
        return {self.field("raft_cluster_version", node) for node in [*self.members, self.standby]}

    def restored(self, *source):
        """Restores a backup or a point of the archive with the new programs, and returns a client."""
        node = Node(self.site, "restored", "encryption-key-file " + self.production.key_file)
        node.write()
        run(TOOL, "restore", *source, "--config", node.file, "--encryption-key-file", self.production.key_file)
        node.start().ready()
        client = self.site.client(node.port)
        assert client("AUTH", "admin", self.production.password) == "OK"
        return client


def test_upgrade_back_and_again(site):
    cluster = Deployment(site)
    verification = Verification(site, *cluster.production.options(), "-d", 3600, "--rate", 300)
    verification.prefix()
    points = {}
    with repeating(cluster.write, 0.1):
        cluster.check_data()
        points["old"] = cluster.mark("old")
        cluster.tool("backup", "take", site.path("backup"), "--encryption-key-file", cluster.production.key_file, program=OLD_TOOL)

        cluster.replace(SERVER)
        assert cluster.versions() == {"7"}
        # The old programs must read what the new ones have written.
        cluster.tool("group", "split", 1)
        for node in [*cluster.members, cluster.standby]:
            assert cluster.call("SAVE", node) == "OK"
        points["held"] = cluster.mark("held")
        cluster.replace(OLD_SERVER)
        points["back"] = cluster.mark("back")

        cluster.replace(SERVER)
        assert cluster.versions() == {"7"}
        for node in [cluster.standby, *cluster.members]:
            node.lines.remove("cluster-version-hold yes")
        for node in cluster.standby, cluster.members[0]:
            cluster.tool("config", "set", "cluster-version-hold", "no", node=node)
        wait(lambda: cluster.versions() == {"8"}, "the cluster version has risen")
        for _ in range(3):
            cluster.crash()
        cluster.check_data()
    verification.process.send_signal(signal.SIGINT)
    result = verification.result(0)
    assert result["anomalies"] == [] and min(replied(result).values()) > 1000, json.dumps(result)[:2000]
    print("measured: %d commands of skein verify, %d documents and %d etcd keys, with %d kills" % (
        sum(replied(result).values()), len(cluster.documents), len(cluster.puts), sum(node.kills for node in cluster.members)))

    points["new"] = cluster.mark("new")
    for name, moment in points.items():
        client = cluster.restored("--archive", cluster.archive, "--at", time_text(moment))
        assert client("GET mark") == name.encode() and cluster.search(client)
    assert cluster.documents <= cluster.search(client)
    assert cluster.restored(site.path("backup"))("GET mark") == b"old"

    node = cluster.members[0]
    node.stop()
    node.server = OLD_SERVER
    assert "the cluster uses version 8" in node.refusal()
    node.server = SERVER
    cluster.production.ready(node.start())
    assert cluster.call("GET mark", node) == b"new"
