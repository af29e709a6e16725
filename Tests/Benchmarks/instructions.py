"""Counts the instructions that nodes execute in user space, on all of their threads, with callgrind. The counts hardly
depend on what else the machine is doing, and leave out periodic work. To compare two builds, run this with each as SKEIN_SERVER. The files are in /dev/shm by
default, because a slow disk changes which thread syncs."""

import contextlib
import itertools
import os
import pathlib
import re
import signal
import socket
import statistics
import subprocess
import time

from Tests.System.harness import SERVER, run, wait
from Tests.System.harness.nodes import spawn
from Tests.System.harness.resp import call, encoded, is_error, log_in
from Tests.System.harness.site import temporary_site
from .options import new_parser
from .tables import SWAP

ROUNDS, KEYS, VALUE = 12, 1000, "x" * 64
# callgrind slows a node down about fifty times. That must cause no elections, timeouts or entries in the slow log.
SLOW_NODE = ("election-timeout 3000", "heartbeat-interval 1000", "request-timeout 60000", "disk-stall-limit 60000",
             "slowlog-log-slower-than -1", "io-threads 1")
# Each takes a key, and returns a request.
REQUESTS = {
    "set": lambda key: encoded("SET", key, VALUE),
    "get": lambda key: encoded("GET", key),
    "script": lambda key: encoded("EVAL", SWAP, 1, key, VALUE),
    "json": lambda key: encoded("JSON.SET", "json:" + key, "$", '{"name": "a", "tags": [1, 2, 3]}'),
    "etcd-put": lambda key: encoded("SKEIN.ETCD", "WRITE", "tenant", 0, 1, 0, "PUT", key, VALUE, 0, ""),
}


class CountedNodes:
    """A cluster under callgrind that holds `KEYS` keys. Clients connect to its leader."""

    def __init__(self, site, count, *directives):
        library = site.path("counter.so")
        run("clang", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_name("counter.c"))
        self.nodes, self.controls, self.dumps = site.members(count, *SLOW_NODE, *directives), [], 0
        for node in self.nodes:
            node.defaults = []
            node.write()
            control, inherited = socket.socketpair()
            self.controls.append(site.cleanup.enter_context(control))
            with inherited, open(node.dir + ".log", "w") as log:
                node.process = spawn(site.cleanup, "valgrind", "--tool=callgrind", "--callgrind-out-file=%s.counts" % node.dir, SERVER, node.file,
                                     stdin=inherited, stdout=log, stderr=subprocess.STDOUT, env=os.environ | {"LD_PRELOAD": library})
        for node in self.nodes:
            wait(lambda: node.check() or call(node.port, "SET", "a", 1) == b"+OK", node.name + " serves", 120)
        self.leader = next(node for node in self.nodes if b"raft_role:leader" in call(node.port, "INFO", "replication"))
        self.per_request(REQUESTS["set"], 50, KEYS // 50 // ROUNDS + 1)

    def tell_counters(self, command):
        if len(self.nodes) > 1:
            # Followers are still at work when the client has its reply. They apply its write together with the next one.
            time.sleep(0.005)
        for control in self.controls:
            control.sendall(command)
        assert all(control.recv(1) for control in self.controls), "a node has exited"

    def count(self, action):
        """The instructions of each node during `action`."""
        self.tell_counters(b"0")
        action()
        self.tell_counters(b".")
        self.dumps += 1
        return [int(re.search(r"^totals: (\d+)", pathlib.Path("%s.counts.%d" % (node.dir, self.dumps)).read_text(), re.M)[1])
                for node in self.nodes]

    @contextlib.contextmanager
    def leader_stopped(self):
        self.leader.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.leader.process.pid, os.WUNTRACED)
        yield
        self.leader.process.send_signal(signal.SIGCONT)

    def per_request(self, request, clients=1, pipeline=1):
        """The instructions for one request. `request(key)` returns its bytes."""
        connections = [log_in(self.leader.port) for _ in range(clients)]
        keys = itertools.cycle("key:%012d" % number for number in range(KEYS))

        def send(senders):
            # All requests reach one turn of the loop, however the processes are scheduled.
            with self.leader_stopped() if len(senders) > 1 else contextlib.nullcontext():
                for connection in senders:
                    connection.send(b"".join(map(request, itertools.islice(keys, pipeline))))
            errors = [reply for connection in senders for _ in range(pipeline) if is_error(reply := connection.reply())]
            assert not errors, errors[0]

        rounds = []
        for _ in range(ROUNDS * 3 if clients == 1 else ROUNDS):
            # Timers have expired while the last counts were written.
            for _ in range(2):
                send(connections[:1])
            rounds.append(self.count(lambda: send(connections)))
        # Periodic work and warming up only add to a round, and more so on a busy machine.
        return sum(statistics.quantiles(counts)[0] for counts in zip(*rounds)) / (clients * pipeline)


def main():
    parser = new_parser("--instructions", __doc__, directives=True)
    parser.add_argument("--tests", nargs="+", choices=REQUESTS, default=list(REQUESTS))
    parser.add_argument("--nodes", type=int, default=1, help="the counts are for all nodes together (1)")
    parser.set_defaults(dir="/dev/shm")
    options = parser.parse_args()
    with temporary_site(options.dir) as site:
        nodes = CountedNodes(site, options.nodes, *options.directive)
        print("%-10s %10s %10s %10s" % ("", "1 client", "50 clients", "50, -P 16"))
        for name in options.tests:
            counts = [nodes.per_request(REQUESTS[name], *load) for load in ((1, 1), (50, 1), (50, 16))]
            print("%-10s %10.0f %10.0f %10.0f" % (name, *counts), flush=True)
