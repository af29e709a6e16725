"""A cluster by the production checklist, with tiering, the archive and two etcd tenants. It notices its processes' crashes."""

import contextlib
import os
import re
import secrets
import shutil
import socket
import subprocess
import threading

from Tests.System.etcd.client import GRPC
from Tests.System.harness import SERVER, TOOL, nodes, run
from Tests.System.harness.resp import Connection, Error, log_in, plain
from Tests.System.search.support import pairs
from Tests.System.security.production import Production
from .journal import TIMEOUT, eventually

# Partitions need an address for each node. Clients use 127.0.0.1, which no rule matches.
ADDRESSES = ["127.0.0.%d" % number for number in range(11, 16)]
TENANTS = "default", "second"
USERS = {
    "verify": "~skein:verify:* +@all -@dangerous -@admin",
    "shop": "~cold:* ~hash:* ~json:* +@all -@dangerous -@admin",
    "tenant": "~etcd:default:* ~etcd:second:* +skein.etcd -@admin",
}
DIRECTIVES = [
    "storage-engine rocksdb", "maxmemory 8mb", "etcd-tls yes", "election-timeout 1000", "heartbeat-interval 250",
    # Whatever grows up to a limit must reach it early in the first half.
    "raft-log-cache 4mb", "merge-after 60", "archive-interval 2000", "archive-base-interval 120", "archive-retention 60",
    "archive-verify-interval 600",
]
FATAL_EVENTS = {"state-diverged": "replicas differ", "etcd-ended": "crash", "archiver-ended": "crash"}


class Refusal(OSError):
    """An error reply."""


class Session(Connection):
    """Returns plain replies, and raises errors."""

    def __call__(self, *words):
        reply = plain(super().__call__(*words))
        if isinstance(reply, Error):
            raise Refusal(reply)
        return reply

    def ok(self, *words):
        self(*words)


class SoakCluster:
    """`running` has the nodes whose exit would be a crash, and `serving` those that clients may use. `veteran` is never restarted."""

    def __init__(self, site, journal):
        self.site, self.journal, self.lock, self.running = site, journal, threading.RLock(), set()
        self.production = production = Production(site, 3, *DIRECTIVES, start=False)
        names = ",".join(["DNS:localhost", *("IP:" + address for address in ["127.0.0.1", *ADDRESSES])])
        for source, name in zip(production.authority.issue("node", names=names), ("node.crt", "node.key")):
            os.rename(source, site.path(name))
        self.members, self.veteran, self.nodes_made = production.members, production.members[0], 3
        self.serving, self.password, self.certificate = list(self.members), secrets.token_hex(16), production.authority.issue("tenant")
        self.archive, self.environment = site.path("archive"), site.faulty_disks()
        founders = ",".join("%s=%s:%d" % (node.name, address, node.peer_port) for node, address in zip(self.members, ADDRESSES))
        for node, address in zip(self.members, ADDRESSES):
            self.start(self.configure(node, address, "initial-cluster " + founders))
        for name, rules in USERS.items():
            eventually(lambda: self.call("ACL", "SETUSER", name, "on", ">" + self.password, *rules.split()), "there are users")
        eventually(lambda: self.call("CONFIG", "SET", "archive-url", "file://" + self.archive), "the archive is on")
        for words in ("set", TENANTS[0]), ("create", TENANTS[1]):
            run(TOOL, "etcd", *words, "--retention", "60s", *production.options())

    def configure(self, node, address, *lines):
        node.address, node.log_offset = address, 0
        node.tenants = dict(zip(TENANTS, (node.port + 6, node.port + 7)))
        node.lines += ["bind %s 127.0.0.1" % address, "etcd-port %d" % node.tenants["default"],
                       "etcd-tenant second %d" % node.tenants["second"], *lines]
        node.write()
        return node

    def new_node(self, *lines):
        self.nodes_made += 1
        address = min(set(ADDRESSES) - {node.address for node in self.members})
        return self.configure(self.production.node("n%d" % self.nodes_made), address, *lines)

    def start(self, node):
        with self.lock, open(node.dir + ".log", "a") as log:
            node.process = nodes.spawn(self.site.cleanup, SERVER, node.file, stdout=log, stderr=log, env=self.environment)
            self.running.add(node)

    def shake_hands(self, node):
        with socket.create_connection(("127.0.0.1", node.tls), TIMEOUT) as plain_socket:
            self.production.context.wrap_socket(plain_socket, server_hostname="127.0.0.1").close()
        return True

    def stop(self, node, is_graceful):
        if is_graceful and node.process.poll() is None:
            # SIGTERM ends a node at once while it recovers. It listens then already, but completes no handshake.
            eventually(lambda: self.shake_hands(node), node.name + " serves")
        with self.lock:
            self.check(node)
            self.running.remove(node)
        if is_graceful:
            node.process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                node.process.wait(TIMEOUT)
            if node.process.returncode != 0:
                self.journal.fail("crash", "%s has the status %s after SIGTERM" % (node.name, node.process.returncode))
        node.process.kill()
        node.process.wait()

    def discard(self, node):
        self.stop(node, is_graceful=True)
        with self.lock:
            self.read_log(node)
            self.members.remove(node)
        shutil.rmtree(node.dir)

    def check(self, node):
        with self.lock:
            self.read_log(node)
            if node in self.running and node.process.poll() is not None:
                self.journal.fail("crash", "%s has ended with %d:\n%s" % (node.name, node.process.returncode, node.log()[-1500:]))
                self.start(node)

    def read_log(self, node):
        with open(node.dir + ".log", "rb") as file:
            file.seek(node.log_offset)
            text = file.read()
        text = text[:text.rfind(b"\n") + 1]
        node.log_offset += len(text)
        for level, event, rest in re.findall(r"(?m)^\d+:\w .{24} (.) (\S+)(.*)", text.decode(errors="replace")):
            self.journal.count(("warning " if level == "#" else "event ") + event)
            if event in FATAL_EVENTS:
                self.journal.fail(FATAL_EVENTS[event], "%s logs %s%s" % (node.name, event, rest))

    def session(self, node, user="admin"):
        return log_in(node.tls, user, self.production.password if user == "admin" else self.password, tls=self.production.context, kind=Session)

    def etcd(self, node, tenant):
        return GRPC(node.tenants[tenant], self.production.authority.file, self.certificate)

    def call(self, *words, node=None):
        with contextlib.closing(self.session(node or self.veteran)) as session:
            return session(*words)

    def info(self, node, section):
        return dict(line.split(":", 1) for line in self.call("INFO", section, node=node).decode().splitlines() if ":" in line)

    def table(self, command):
        text = lambda item: item.decode() if isinstance(item, bytes) else str(item)
        return [pairs(list(map(text, row))) for row in self.call(command)]

    def wait_until_ready(self, node):
        eventually(lambda: self.call("SKEIN.READY", node=node), node.name + " is ready")

    def wait_until_settled(self):
        eventually(lambda: [node["state"] for node in self.table("SKEIN.NODES")] == ["member"] * len(self.members)
                   and all(group["state"] == "settled" and group["health"] == "ok" for group in self.table("SKEIN.GROUPS"))
                   and all(step["what"] in ("leader", "notice") for step in self.table("SKEIN.BALANCE")), "the cluster has settled")
