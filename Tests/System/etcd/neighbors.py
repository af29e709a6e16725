"""Clients that misbehave beside a tenant, and a witness of what the tenant's own clients see meanwhile."""

import contextlib
import itertools
import time

from ..harness import GONE, background, repeating, wait
from ..harness.resp import connect, encoded, is_error
from .client import EVERYTHING, TIMEOUT, Refused
from .test_leases import renew_by_grpc


class Witness:
    """Through each node, renews a lease, writes, reads and watches. Any error fails the test, and `longest` is the slowest call in seconds."""

    def __init__(self, members, ttl, port=lambda node: node.etcd):
        self.members, self.ttl, self.port, self.longest, self.rounds = members, ttl, port, 0, 0

    def timed(self, function, *arguments):
        begun = time.monotonic()
        result = function(*arguments)
        self.longest = max(self.longest, time.monotonic() - begun)
        return result

    @contextlib.contextmanager
    def through(self, node):
        # With this header, etcd cancels a watch when its member has no leader. Kubernetes sets it.
        client, key = node.grpc(self.port(node), metadata=[("hasleader", "true")]), "witness/" + node.name
        lease = client.grant(self.ttl)
        client.put(key, lease=lease)

        def renew():
            assert self.timed(renew_by_grpc, client, [lease]) == [(lease, self.ttl)], "the lease of %s is lost" % node.name

        def write():
            revision = self.timed(lambda: client.put(key, self.rounds, lease=lease))
            assert self.timed(stream.events, 1)[0].kv.mod_revision == revision
            assert self.timed(client.get, key) is not None
            self.rounds += 1
        with contextlib.closing(client.watch(key)) as stream, repeating(renew, self.ttl / 3), repeating(write, 0.3):
            yield
            renew()

    @contextlib.contextmanager
    def watching(self):
        with contextlib.ExitStack() as stack:
            for node in self.members:
                stack.enter_context(self.through(node))
            yield self
        assert self.rounds >= len(self.members)


class RedisClients:
    """Each context manager is a way to misbehave. The user has no rights to any tenant, and a slow command takes about `seconds`."""

    LOGIN = "app", "app"

    def __init__(self, members, seconds=0):
        self.members, self.admin, self.counts = members, members[0].client(), {}
        self.admin.ok("ACL", "SETUSER", "app", "on", ">app", "~*", "+@all", "-@admin", "-skein.etcd")
        self.seconds = seconds
        if seconds:
            self.prepare()
            read, write = (self.time(*words) for words in (("LCS", "{s}a", "{s}b", "LEN"), self.union(4)))
            # The time of LCS is quadratic.
            self.length, self.operands = min(11_000, int(self.length * (seconds / read) ** 0.5)), int(4 * seconds / write) + 1
            self.prepare()

    length = 3000

    def prepare(self):
        words = itertools.chain.from_iterable((number, number) for number in range(30_000))
        for command in ("MSET", "{s}a", "ab" * (self.length // 2), "{s}b", "ba" * (self.length // 2)), ("ZADD", "{s}z", *words):
            wait(lambda: not is_error(self.admin(*command)), "the operands are stored", 60)

    @staticmethod
    def union(count):
        return "ZUNIONSTORE", "{s}out", count, *["{s}z"] * count

    def time(self, *words):
        def once():
            begun = time.monotonic()
            assert not is_error(reply := self.admin(*words)), reply
            return time.monotonic() - begun
        return min(once(), once())

    def count(self, what, times=1):
        self.counts[what] = self.counts.get(what, 0) + times

    @contextlib.contextmanager
    def on_each_node(self, function):
        """Calls the function again and again with a client of each node. Its connection may fail."""
        def keep_calling(node):
            with contextlib.suppress(*GONE, AssertionError):
                function(node.client(*self.LOGIN))
        with contextlib.ExitStack() as stack:
            for node in self.members:
                stack.enter_context(repeating(lambda node=node: keep_calling(node)))
            yield

    @contextlib.contextmanager
    def endless_script(self):
        running = background(self.members[-1].client(*self.LOGIN), "EVAL", "while true do end", 1, "{s}a")
        try:
            yield
        finally:
            # The script outlives a client that has timed out, and a leader that lags may not have begun it yet. A later write waits for it.
            wait(lambda: self.admin("SCRIPT", "KILL") and running.done() and self.admin("DEL", "{s}none") == b":0", "the script is killed", 180)
        self.count("endless scripts")

    def pipelines(self, words, what, depth):
        def send(client):
            client.send(encoded(*words) * depth)
            self.count(what, sum(not is_error(client.reply()) for _ in range(depth)))
        return self.on_each_node(send)

    def slow_reads(self):
        return self.pipelines(("LCS", "{s}a", "{s}b", "LEN"), "slow reads", 8)

    def slow_writes(self):
        return self.pipelines(self.union(self.operands), "slow writes", 4)

    @contextlib.contextmanager
    def full_memory(self):
        """Ends with FLUSHALL."""
        numbers = itertools.count()

        def fill(client):
            client.send(b"".join(encoded("SET", "filler:%d" % next(numbers), "x" * 20_000) for _ in range(100)))
            if refused := sum(client.reply().startswith(b"-OOM") for _ in range(100)):
                self.count("writes refused for memory", refused)
                time.sleep(0.1)
        with self.on_each_node(fill):
            yield
            wait(lambda: "writes refused for memory" in self.counts, "the memory is full", 120)
        wait(lambda: self.admin("FLUSHALL") == b"+OK", "the keys are flushed", 60)
        self.count("flushes")
        if self.seconds:
            self.prepare()

    @contextlib.contextmanager
    def all_connections(self):
        """Takes each connection that becomes free."""
        held = []

        def take(node):
            with contextlib.suppress(OSError):
                link = connect(node.port, timeout=TIMEOUT)
                held.append(link)
                link.sendall(b"PING\r\n")
                if b"max number" in link.recv(100):
                    held.remove(link)
                    link.close()
                    self.count("connections refused")
                    time.sleep(0.05)
        with contextlib.ExitStack() as stack:
            stack.callback(lambda: [link.close() for link in held])
            for node in self.members:
                stack.enter_context(repeating(lambda node=node: take(node), 0))
            yield


class GreedyTenant:
    """Fills its history, lists all of it, opens watches and connections that it never reads, and guesses passwords."""

    def __init__(self, members, port):
        self.members, self.port, self.refusals = members, port, set()

    @contextlib.contextmanager
    def running(self):
        numbers, streams = itertools.count(), []

        def attempt(function, *arguments, **fields):
            try:
                function(*arguments, **fields)
            except Refused as error:
                self.refusals.add(error.text)
                time.sleep(0.05)

        def watch(client):
            if len(streams) < 300:
                streams.append(client.stream("Watch", create_request=EVERYTHING | {"start_revision": 1}))
        actions = [lambda client: client.put("key/%d" % (next(numbers) % 200), b"x" * 200_000), lambda client: client.call("Range", **EVERYTHING),
                   watch, lambda client: client.call("Authenticate", name="default", password="guess")]
        with contextlib.ExitStack() as stack:
            stack.callback(lambda: [stream.close() for stream in streams])
            for node, action in itertools.product(self.members, actions):
                client = node.grpc(self.port(node))
                stack.enter_context(repeating(lambda action=action, client=client: attempt(action, client)))
            yield
