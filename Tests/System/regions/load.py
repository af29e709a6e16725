"""Clients in all regions, whose history is checked."""

import concurrent.futures
import itertools
import math
import threading
import time

from ..harness import ConnectionLost, run, same, wait
from ..harness.history import History
from ..harness.resp import Error

# One in each half of the slots, so that two groups are both used.
TAGS = b"{a}", b"{b}"
PAUSE_SECONDS = 0.03


class Load:
    """A writer and a reader at each of `nodes`, and a reader with BOUNDED `bound_ms` at each of `bounded`. Readers read the keys
    of all writers. Error replies are collected in `errors`; a missing reply is a failure."""

    def __init__(self, site, nodes, bounded=(), bound_ms=500):
        self.history, self.errors, self.stopping, self.nodes = History(), [], threading.Event(), nodes
        self.keys, self.acknowledged = {}, {node: [] for node in nodes}
        self.pool = concurrent.futures.ThreadPoolExecutor(2 * len(nodes) + len(bounded))
        self.clients = [self.pool.submit(self.write, node, node.client()) for node in nodes]
        try:
            self.wait_for_writes(nodes)
            self.clients += [self.pool.submit(self.read, node, node.client(), 0) for node in nodes]
            self.clients += [self.pool.submit(self.read, node, node.client("BOUNDED %d" % bound_ms), bound_ms / 1000) for node in bounded]
        finally:
            site.cleanup.callback(self.stop)

    @staticmethod
    def call(node, client, *words):
        """Only a node that has been isolated may close a connection."""
        try:
            return client(*words)
        except ConnectionLost as error:
            if "no reply" in str(error):
                raise
            wait(lambda: " isolated " in node.log(), "%s explains why it closed a connection" % node.name)
            with node.inside():
                client.connection.open()
            return Error(error)

    def succeeded(self, node, reply):
        if isinstance(reply, Error):
            self.errors.append((time.strftime("%T"), node.name, reply))
        return not isinstance(reply, Error)

    def write(self, node, client):
        generation = 0
        for value, tag in enumerate(itertools.cycle(TAGS), 1):
            if self.stopping.wait(PAUSE_SECONDS):
                return
            key = self.keys[node, tag] = b"%s%s:%d" % (tag, node.name.encode(), generation)
            begun = time.monotonic()
            if self.succeeded(node, self.call(node, client, "SET", key, value)):
                self.history.wrote(key, value, begun, time.monotonic())
                self.acknowledged[node].append(time.monotonic())
            else:
                # It may take effect at any later time, so it must remain the last write of its key.
                self.history.wrote(key, value, begun, math.inf)
                generation += 1

    def read(self, node, client, bound):
        for writer in itertools.cycle(list(self.keys)):
            if self.stopping.wait(PAUSE_SECONDS):
                return
            self.read_key(node, client, self.keys[writer], bound)

    def read_key(self, node, client, key, bound=0):
        # A read keeps its bound if it would be linearizable had it begun that much earlier.
        begun = time.monotonic() - bound
        if is_read := self.succeeded(node, reply := self.call(node, client, "GET", key)):
            self.history.read(key, int(reply or 0), begun, time.monotonic())
        return is_read

    def wait_for_writes(self, nodes):
        """Until each of these nodes has acknowledged a write to each tag that began after this call."""
        goals = {node: len(self.acknowledged[node]) + len(TAGS) + 1 for node in nodes}
        wait(lambda: self.check() or all(len(self.acknowledged[node]) >= goals[node] for node in nodes),
             "writes succeed at " + " ".join(node.name for node in nodes), 60)

    def longest_pause(self, nodes, since):
        """The most seconds for which one of these nodes acknowledged no write."""
        return max(later - earlier for node in nodes for earlier, later in
                   itertools.pairwise([since, *(at for at in self.acknowledged[node] if at > since), time.monotonic()]))

    def check(self):
        for client in self.clients:
            if client.done():
                client.result()

    def stop(self):
        self.stopping.set()
        self.pool.shutdown()

    def finish(self, may_fail=False):
        """Reads all keys once more, checks the history, and returns a summary."""
        self.stop()
        self.check()
        client = self.nodes[0].client()
        for key in {key for key, _ in self.history.operations}:
            assert self.read_key(self.nodes[0], client, key), self.errors[-1]
        same(list(self.history.violations()), [], "violations of linearizability or of the bound")
        assert may_fail or not self.errors, self.errors
        return "%d operations checked, no violation, %d error replies" % (len(self.history.operations), len(self.errors))


def writes_per_second(node, count, clients, pipeline):
    with node.inside():
        output = run("redis-benchmark", "-p", node.port, "-t", "set", "-n", count, "-c", clients, "-P", pipeline, "-r", 100000, "--csv")
    return float(output.splitlines()[-1].split(",")[1].strip('"'))
