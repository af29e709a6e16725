"""A client that writes all the time through a cluster's Service."""

import contextlib
import threading
import time

from ..harness import GONE, same
from .support import wait


class Writer:
    """Sets the keys PREFIX:0, PREFIX:1 ... to their numbers. It repeats a write after a lost connection, and records every error reply.
    It reconnects often, so that the Service's endpoints and the password are tested all the time, too.

    `expects_wipe`: it also repeats a write that a node without data refuses. A killed container restarts at the same address,
    possibly before the Service has dropped it."""

    def __init__(self, cluster, prefix="key", writes_per_connection=25, expects_wipe=False):
        self.cluster, self.prefix, self.writes_per_connection = cluster, prefix, writes_per_connection
        self.expects_wipe = expects_wipe
        self.times = []  # of the acknowledgements
        self.errors, self.lost_connections, self.refusals = [], 0, 0
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()
        cluster.site.cleanup.callback(self.stopping.set)
        self.await_progress()

    def run(self):
        while not self.stopping.wait(0.05):
            try:
                with contextlib.closing(self.cluster.connect()) as client:
                    self.write(client)
            except GONE:
                self.lost_connections += 1
            except Exception as error:
                self.errors.append("%s %r" % (time.strftime("%T"), error))

    def write(self, client):
        # However slow the writes are, the connection must end before the operator removes a node that has left the Service.
        deadline = time.monotonic() + 1.5
        for _ in range(self.writes_per_connection):
            reply = client("SET", self.key(len(self.times)), len(self.times))
            if self.expects_wipe and reply.startswith("-CLUSTERDOWN this node is not a member of a cluster yet"):
                self.refusals += 1
                return
            same(reply, "OK", "SET")
            self.times.append(time.time())
            if self.stopping.wait(0.04) or time.monotonic() > deadline:
                return

    def key(self, number):
        return "%s:%d" % (self.prefix, number)

    def await_progress(self):
        target = len(self.times) + 10
        wait(lambda: self.errors or len(self.times) >= target, "writes are acknowledged")
        same(self.errors, [], "the client's errors")

    def found_in(self, cluster):
        """The numbers of the acknowledged writes that a cluster has."""
        numbers = range(len(self.times))
        values = wait(lambda: cluster.call("MGET", *map(self.key, numbers)), "the Service replies")
        return [number for number, value in zip(numbers, values) if value == str(number)]

    def verify(self, cluster):
        same(sorted(set(range(len(self.times))) - set(self.found_in(cluster))), [], "lost writes")

    def finish(self):
        self.await_progress()
        self.stopping.set()
        self.thread.join()
        same(self.errors, [], "the client's errors")
        self.verify(self.cluster)
        pause = max(later - earlier for earlier, later in zip(self.times, self.times[1:]))
        self.cluster.measured("%d acknowledged writes, none lost, %d refused; %d connections lost; the longest pause took %.1f s" % (
            len(self.times), self.refusals, self.lost_connections, pause))
        assert pause < 30, "the Service was unavailable"
