"""A node that closes a connection first delivers the replies to its writes in flight. Otherwise popped jobs would be lost."""

import concurrent.futures
import contextlib
import itertools
import os
import socket
import threading

from ..harness import GONE, wait
from ..harness.resp import encoded

# Each has a queue of its own. The key `{b}` is in another group than `{a}`.
POPS = {"{a}one": "BLPOP {a}one 0", "{a}two": "BLPOP {b} {a}two 0", "{a}polled": "LMPOP 1 {a}polled LEFT"}


class Jobs:
    """While the context is open, pushes numbers through one node and pops them through another. In the end, each must have
    reached a worker or still be in its queue. The block must leave the workers disconnected."""

    def __init__(self, producer, consumer):
        self.admin, self.producer, self.consumer = producer.client(), producer.client(), consumer
        self.pushed, self.popped = {queue: [] for queue in POPS}, {queue: [] for queue in POPS}
        self.pool, self.is_done, self.tasks = concurrent.futures.ThreadPoolExecutor(32), threading.Event(), []

    def produce(self):
        for number, queue in enumerate(itertools.cycle(POPS)):
            if self.is_done.is_set():
                return
            assert self.producer("RPUSH", queue, number)[:1] == b":"
            self.pushed[queue].append(b"$%d" % number)

    def work(self, client, queue):
        with contextlib.suppress(*GONE):
            while True:
                reply = client(*POPS[queue].split())
                while isinstance(reply, tuple):
                    reply = reply[1][-1]
                if reply.startswith(b"$"):
                    self.popped[queue].append(reply)

    def connect_workers(self, *login):
        """Returns when jobs are flowing."""
        before = {queue: len(jobs) for queue, jobs in self.popped.items()}
        self.tasks += [self.pool.submit(self.work, self.consumer.client(*login), queue) for queue in [*POPS] * 3]
        wait(lambda: all(len(self.popped[queue]) > before[queue] + 3 for queue in POPS), "jobs flow")

    def __enter__(self):
        self.tasks.append(self.pool.submit(self.produce))
        return self

    def __exit__(self, failure, *_):
        self.is_done.set()
        self.pool.shutdown(wait=False)
        if failure:
            return
        for task in self.tasks:
            task.result(10)
        lost = {queue: len({*self.pushed[queue]} - {*self.popped[queue], *self.admin("LRANGE", queue, 0, -1)[1]}) for queue in POPS}
        assert lost == dict.fromkeys(POPS, 0), "jobs lost"


def test_client_kill(site):
    first, second, _ = site.cluster(3, "initial-groups 4")
    with Jobs(first, second) as jobs:
        admin = second.client()
        # The queues are in the last group.
        for change in ["SKEIN.SPLIT", 4], ["SKEIN.MERGE", 4, 5]:
            done = jobs.pool.submit(jobs.admin, *change)
            for _ in range(8):
                jobs.connect_workers()
                admin("CLIENT", "KILL", "TYPE", "normal")
            assert done.result()[:1] == b":", change


def test_deleted_user(site):
    first, second, _ = site.cluster(3, "initial-groups 4")
    with Jobs(first, second) as jobs:
        admin = second.client()
        for _ in range(15):
            admin.ok("ACL", "SETUSER", "worker", "on", ">secret", "~*", "+@all")
            jobs.connect_workers("worker", "secret")
            assert admin("ACL", "DELUSER", "worker") == b":1"


def test_shutdown(site):
    first, second, _ = site.cluster(3, "initial-groups 4")
    with Jobs(first, second) as jobs:
        for _ in range(5):
            jobs.connect_workers()
            second.stop()
            second.start().ready()


def test_large_element(site):
    """The socket cannot take the whole reply, so the node must outlive its write."""
    element = b"x" * 6_000_000
    for threads in 1, 2:
        node, = site.cluster(1, "io-threads %d" % threads)
        worker, admin = node.client(), node.client()
        assert admin("RPUSH", "jobs", element) == b":1"
        worker.send(b"LPOP jobs\r\n")
        wait(lambda: admin("LLEN", "jobs") == b":0", "the element is popped")
        node.process.terminate()
        node.logs("shutdown")
        assert len(worker.reply()) == 1 + len(element)


def test_prefetching_worker(site):
    """Its next request must not cause a reset while replies are in the node's send buffer, nor block if it is large."""
    job = b"x" * 10_000
    for threads, is_killed in itertools.product((1, 2), (False, True)):
        node, = site.cluster(1, "io-threads %d" % threads)
        worker, admin = node.client(), node.client()
        worker.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        assert admin("RPUSH", "jobs", *[job] * 50) == b":50"
        worker.send(b"LPOP jobs\r\n" * 50)
        wait(lambda: admin("LLEN", "jobs") == b":0", "the jobs are popped")
        if is_killed:
            assert admin("CLIENT", "KILL", "TYPE", "normal") == b":1"
        node.process.terminate()
        assert admin.is_closed(3)
        worker.socket.sendall(encoded("SET", "result", job * 600))
        assert [worker.reply() for _ in range(50)] == [b"$" + job] * 50


def test_no_lingering_without_a_login(site):
    node, = site.cluster(1, "requirepass secret")
    admin, descriptors = node.client("secret"), "/proc/%d/fd" % node.process.pid
    before = len(os.listdir(descriptors))
    for _ in range(50):
        stranger = site.cleanup.enter_context(socket.socket())
        stranger.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
        stranger.connect(("127.0.0.1", node.port))
        stranger.sendall(b"GET a\r\n" * 150 + b"QUIT\r\n")
        stranger.recv(1)
    admin.ok("SET", "a round trip", "through the log")
    assert len(os.listdir(descriptors)) < before + 10


def test_node_removal(site):
    first, *others = site.cluster(4, "initial-groups 4")
    for node in others:
        with Jobs(first, node) as jobs:
            jobs.connect_workers()
            jobs.admin.ok("SKEIN.FORGET", node.name)
            first.logs("node-removed", "name=" + node.name)
        jobs.admin.ok("FLUSHALL")
