"""Clients behind a load balancer, and maintenance that they should not notice."""

import contextlib
import random
import shutil
import time

from . import repeating, wait
from .resp import call, encode, is_error, log_in

PIPELINE, SECONDS_MAX = 50, 900


class Traffic:
    """A client on each ready node of a `Cluster`. Together they overwrite at most `rate` values of 1 KB a second, and read a few."""

    def __init__(self, cluster, keys, rate):
        self.cluster, self.keys, self.rate, self.clients = cluster, keys, rate, {}
        self.waits, self.errors, self.noise = [], [], random.randbytes(1 << 22)
        for node in cluster.nodes:
            self.connect(node)

    def connect(self, node):
        wait(lambda: node.check() or call(node.port, "SKEIN.READY") == b"+OK", node.name + " is ready", SECONDS_MAX)
        client, self.clients[node] = log_in(node.port), contextlib.ExitStack()
        self.clients[node].enter_context(repeating(lambda: self.send(node, client), 0))

    def send(self, node, client):
        begun = time.monotonic()
        numbers = [random.randrange(self.keys) for _ in range(PIPELINE)]
        commands = [[b"SET", b"big:%012d" % number, self.noise[(at := number * 1009 % 4_000_000):at + 1000]] for number in numbers]
        client.send(b"".join(map(encode, [commands[0], [b"GET", commands[0][1]], *commands[1:]])))
        replies = [client.reply() for _ in range(PIPELINE + 1)]
        self.waits.append(took := time.monotonic() - begun)
        self.errors += ["%s: %s" % (node.name, reply.decode()) for reply in replies if is_error(reply)]
        assert any(map(is_error, replies)) or replies[1] == b"$" + commands[0][2], "a read has missed a write"
        time.sleep(max(0, PIPELINE * len(self.clients) / self.rate - took))

    def take(self):
        """Since the last call: the number of writes, the longest wait for a pipeline in seconds, and the error replies."""
        waits, errors, self.waits, self.errors = self.waits, self.errors, [], []
        return PIPELINE * len(waits), max(waits), errors

    def close(self):
        for client in self.clients.values():
            client.close()

    def restart(self, node, wipes=False):
        """Returns when the next node may be stopped."""
        self.clients.pop(node).close()
        node.stop()
        if wipes:
            shutil.rmtree(node.dir)
        self.connect(node.start())
        self.cluster.tool("status", "--wait", "--timeout", SECONDS_MAX)

    def grow(self):
        """Adds three nodes, and returns when they have their share."""
        self.cluster.tool("config", "set", "split-share-size", "1")
        self.cluster.add(3)
        for node in self.cluster.nodes[-3:]:
            self.connect(node)

        def is_spread():
            time.sleep(0.5)
            return len(self.cluster.groups()) > 1 and self.cluster.is_settled()
        wait(is_spread, "the new nodes have their share", SECONDS_MAX)
