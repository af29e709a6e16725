"""What the tests share: nodes that serve the etcd API, etcd itself, and etcdctl."""

import binascii
import contextlib
import os
import random

from ..harness import TOOL, nodes, run, wait
from ..harness.cluster import Node
from ..harness.site import Site
from .client import GRPC, JSON, TIMEOUT
from .schema import UNPACKED

ETCD, ETCDCTL, BENCHMARK = (os.path.join(UNPACKED, "usr/bin", name) for name in ("etcd", "etcdctl", "benchmark"))

DENIED = 7, "etcdserver: permission denied"
COMPACTED = 11, "etcdserver: mvcc: required revision has been compacted"

# The short forms share the processors with compilers. The long ones have the default timeouts.
PATIENT = "election-timeout 1000", "heartbeat-interval 250", "request-timeout 30000", "queue-wait-limit 0"


class Endpoint:
    """Something that serves the API on the port `etcd`. With an `authority`, its clients use TLS and present `certificate`."""

    authority, certificate = None, ()

    def grpc(self, port=None, **options):
        tls = {"authority": self.authority.file, "certificate": self.certificate} if self.authority else {}
        return self.site.closing(GRPC(port or self.etcd, **tls | options))

    def json(self, port=None):
        return self.site.closing(JSON(port or self.etcd, self.authority and self.authority.context(*self.certificate)))

    def url(self, port=None):
        return "%s://127.0.0.1:%d" % ("https" if self.authority else "http", port or self.etcd)

    def etcdctl(self, *words, port=None, **options):
        """Returns its output. The options are those of `run`."""
        return run(*etcdctl(self.url(port)), *words, **options)

    def serves_etcd(self, port=None):
        with contextlib.closing(self.json(port)) as client:
            wait(lambda: client.request("GET", "/health")[0] == 200, self.name + " serves the etcd API", 60)
        return self

    def restart(self):
        return self.start().ready().serves_etcd()


class EtcdNode(Node, Endpoint):
    """In its `lines`, {etcd} stands for the port of the tenant `default`, and {etcd2} to {etcd4} for more free ports."""

    def __init__(self, site, name):
        super().__init__(site, name, defaults=["wal-max-size 16mb"])
        self.etcd, self.etcd2, self.etcd3, self.etcd4 = range(self.port + 6, self.port + 10)

    def pids(self):
        """Of the node and its front end."""
        return [self.process.pid, *map(int, run("pgrep", "-P", self.process.pid).split())]


class Member(EtcdNode):
    """A process of etcd. Its `lines` are command-line options."""

    def start(self):
        peers = "http://127.0.0.1:%d" % self.peer_port
        with open(self.dir + ".log", "w") as log:
            self.process = nodes.spawn(
                self.site.cleanup, ETCD, "--name", self.name, "--data-dir", self.dir, "--log-level", "error",
                "--listen-client-urls", self.url(), "--advertise-client-urls", self.url(),
                "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, *self.lines, stdout=log, stderr=log)
        return self

    def ready(self):
        return self

    def pids(self):
        return [self.process.pid]


class EtcdSite(Site):
    def __init__(self, site, is_self_test=False, seed=0):
        super().__init__(site.dir, site.cleanup, site.is_long, seed)
        self.is_self_test, self.random = is_self_test, random.Random(seed)

    def closing(self, client):
        self.cleanup.callback(client.close)
        return client

    def node(self, name, *lines):
        node = EtcdNode(self, name)
        node.lines = ["etcd-port {etcd}", *self.size(PATIENT, ()), *lines]
        return node

    def cluster(self, count, *lines, authority=None, user="admin"):
        """Nodes that serve the tenant `default`. With an `authority` they do so over TLS, and their clients have `user`'s certificate."""
        if self.is_self_test:
            return self.reference(count, authority=authority)
        tls = ["etcd-tls yes", *authority.directives()] if authority else []
        return self.launch(self.members(count, *tls, *lines), authority, user)

    def reference(self, count=1, *options, authority=None):
        """The members of an etcd cluster."""
        members = [Member(self, "e%d" % number) for number in range(1, count + 1)]
        if authority:
            certificate, key = authority.issue("member")
            options += "--cert-file", certificate, "--key-file", key, "--trusted-ca-file", authority.file, "--client-cert-auth"
        for member in members:
            member.lines = ["--initial-cluster", ",".join("%s=http://127.0.0.1:%d" % (each.name, each.peer_port) for each in members), *options]
        return self.launch(members, authority, "admin")

    def launch(self, members, authority, user):
        for node in members:
            node.authority, node.certificate = authority, authority.issue(user) if authority else ()
            node.start()
        return [node.ready().serves_etcd() for node in members]

    def spawn(self, name, *command, **options):
        """Starts a process. Its `output()` is what it has printed so far."""
        with open(self.path(name + ".log"), "w") as log:
            process = nodes.spawn(self.cleanup, *map(str, command), stdout=log, stderr=log, **options)

        def output():
            with open(log.name, errors="replace") as file:
                return file.read()
        process.output = output
        return process


def etcdctl(*urls):
    """The beginning of a command line."""
    return [ETCDCTL, "--endpoints=" + ",".join(urls), "--dial-timeout=%ds" % TIMEOUT, "--command-timeout=%ds" % TIMEOUT]


def leader(members):
    """The running member that leads the tenant `default`."""
    def leads(node):
        with contextlib.closing(node.grpc()) as client:
            status = client.call("Status")
        return status.leader == status.header.member_id
    return wait(lambda: next((node for node in members if node.process.poll() is None and leads(node)), None), "there is a leader", 60)


def fail_over(members):
    """Kills the leader, and starts it again once it has a successor."""
    old = leader(members)
    old.kill()
    leader(members)
    old.restart()


def split(node, *login):
    """Splits the only group of keys at the slots of the tenant `default`."""
    client = node.client(*login)
    slot = binascii.crc_hqx(b"default", 0) % 16384 // 128 * 128
    # Repeated, because a leader change loses the request.
    wait(lambda: client("SKEIN.SPLIT", 1, slot) and len(client("SKEIN.GROUPS")[1]) == 2, "the group is split", 60)


def tenant_group(node, tenant="default", *login):
    """Waits until a tenant has a group without keys, and returns its id."""
    def find():
        client = node.client(*login)
        line = next((line for line in client("INFO", "etcd").decode().splitlines() if line.startswith("etcd_tenant_%s:" % tenant)), "")
        group = dict(field.split("=") for field in line.partition(":")[2].split(",") if field).get("group")
        return group and b":" + group.encode() not in [row[1][row[1].index(b"$number") + 1] for row in client("SKEIN.GROUPS")[1]] and int(group)
    return wait(find, "the tenant %s has its own group" % tenant, 60)


def split_keys(node):
    """Splits the first group of keys. That is refused while tenants are leaving it."""
    wait(lambda: "cannot be split" not in run(TOOL, "group", "split", 1, "-p", node.port, code=None), "the group is split")
    wait(lambda: len(node.client()("SKEIN.GROUPS")[1]) > 1, "the node knows both groups")
