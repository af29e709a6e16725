"""A cluster that grows and shrinks under load: two nodes join three, one of the old ones is drained and removed, another
is killed for good and replaced. Clients of a node that stays count up, one command at a time, and check every count.
A client of each node, and a RedisCluster client, read these counters; the latter also writes some of its own. The history
of all of them must be linearizable. redis-benchmark --cluster runs again and again.
Prints what they noticed in each phase, and how groups, leaders and data are spread."""

import collections
import contextlib
import random
import signal
import statistics
import subprocess
import threading
import time

import redis

from ..nodes import Skein, free_base_port, spawn_node
from ..resp import Connection, ConnectionLost, call, encode, info, table
from .history import History, self_test
from .loading import load, wait
from .options import new_parser

# The numbers of the nodes that go.
DRAINED, KILLED = 2, 3


def arguments():
    parser = new_parser("--growth", __doc__)
    parser.add_argument("--groups", type=int, default=64, help="groups of keys (64)")
    parser.add_argument("--keys", type=int, default=200000, help="random keys of 100 bytes to begin with (200000)")
    parser.add_argument("--clients", type=int, default=6, help="clients that count (6)")
    parser.add_argument("--seconds", type=float, default=10, help="of the phases without changes (10)")
    return parser.parse_args()


class Counter(threading.Thread):
    """Counts up in keys of many groups, every 4 ms, and notes how long each command took."""

    def __init__(self, port, number, history):
        super().__init__(daemon=True)
        self.port, self.number, self.history, self.stopping = port, number, history, False
        self.times, self.errors = [], []

    def run(self):
        connection, draw = Connection("127.0.0.1", self.port), random.Random(self.number)
        counts, due = {}, time.monotonic()
        while not self.stopping:
            key = self.history.latest = b"count:%d:%d" % (self.number, draw.randrange(200))
            begun = time.monotonic()
            reply = connection.call([b"INCR", key])
            self.times.append((begun, time.monotonic() - begun))
            counts[key] = counts.get(key, 0) + 1
            self.history.wrote(key, counts[key], begun, time.monotonic())
            if reply != b":%d" % counts[key]:
                self.errors.append("%s: %s instead of %d" % (key.decode(), reply.decode(), counts[key]))
                counts[key] = int(reply[1:]) if reply[:1] == b":" else counts[key] - 1
            due = max(due + 0.004, begun)
            time.sleep(max(0, due - time.monotonic()))
        connection.close()


class Reader(Counter):
    """Reads the counter that was written last, as long as its node is there. Its times do not count."""

    def run(self):
        connection = Connection("127.0.0.1", self.port)
        while not self.stopping:
            key, begun = self.history.latest, time.monotonic()
            try:
                reply = connection.call([b"GET", key])
            except ConnectionLost as error:
                if self.number not in (DRAINED, KILLED):
                    self.errors.append("node %d: %s" % (self.number, error))
                return
            if b"was removed from the cluster" in reply and self.number == DRAINED:
                return
            if reply[:1] == b"-":
                self.errors.append("node %d: %s" % (self.number, reply.decode()))
            else:
                self.history.read(key, int(reply[1:]) if reply[1:].isdigit() else 0, begun, time.monotonic())
            time.sleep(0.01)


class ClusterClient(Counter):
    """Uses SET, since RedisCluster repeats a command whose node has died. Its times do not count."""

    def run(self):
        cluster, written = redis.RedisCluster("127.0.0.1", self.port), {}
        while not self.stopping:
            own = b"routed:%d" % random.randrange(200)
            try:
                for key in (self.history.latest, own):
                    begun = time.monotonic()
                    value = int(cluster.get(key) or 0)
                    self.history.read(key, value, begun, time.monotonic())
                self.history.latest, begun = own, time.monotonic()
                cluster.set(own, written.get(own, 0) + 1)
                written[own] = written.get(own, 0) + 1
                self.history.wrote(own, written[own], begun, time.monotonic())
            except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
                self.errors.append("RedisCluster: %r %s" % (error, error))
            time.sleep(0.01)
        print("RedisCluster: %d writes" % sum(written.values()))


class ClusterBenchmark(Counter):
    """redis-benchmark --cluster, in short runs: it cannot go on when a node is gone, or a new one leads."""

    def run(self):
        ends = collections.Counter()
        while not self.stopping:
            done = subprocess.run(["timeout", "20", "redis-benchmark", "--cluster", "-p", str(self.port), "-t", "set,get",
                                   "-c", "5", "-n", "200", "-r", "100", "-q"], capture_output=True, text=True)
            lines = (done.stdout + done.stderr).splitlines()
            self.errors += [line for line in lines if "Error from server" in line and "MOVED" not in line]
            ends["complete" if done.returncode == 0 else (lines or ["no output"])[-1][:60]] += 1
        print("runs of redis-benchmark --cluster: %s" % dict(ends))


def serves(port):
    try:
        return call(port, "EXISTS", "none") == b":0"
    except (OSError, ConnectionLost):
        return False


def moves_data(port):
    return any(step["what"] not in ("leader", "notice") for step in table(port, "SKEIN.BALANCE"))


def is_settled(port, nodes):
    """Whether `nodes` members hold and lead groups, and nothing moves any more."""
    members = [node for node in table(port, "SKEIN.NODES") if node["state"] == "member"]
    groups = table(port, "SKEIN.GROUPS")
    return (len(members) == nodes and all(group["state"] == "settled" and group["leader"] != "0" for group in groups)
            and not moves_data(port))


def led(node):
    """How many groups of keys a node leads."""
    return len([group for group in node["leads"].split(",") if group not in ("", "0")])


def leads_evenly(port):
    """Whether each node leads about as many groups as the others: a fifth more or fewer, or one."""
    counts = [led(node) for node in table(port, "SKEIN.NODES") if node["state"] == "member" and node["link"] != "down"]
    mean = statistics.mean(counts)
    return all(abs(count - mean) <= max(1, mean / 5) for count in counts)


def spread(values):
    return "%s (mean %.1f)" % (" ".join("%d" % value for value in values), statistics.mean(values))


class Play:
    def __init__(self, options, cleanup):
        self.options, self.cleanup = options, cleanup
        redirect = free_base_port(8) + 5
        self.skein = Skein(3, "--initial-groups", str(options.groups), "--node-replace-after", "5",
                                   "--auto-merge", "no", "--redirect-port", str(redirect), parent=options.dir)
        cleanup.callback(self.skein.stop)
        self.base = self.skein.base
        self.history = history = History()
        self.counters = [Counter(self.base, number, history) for number in range(options.clients)]
        self.counters += [Reader(self.base + at, at + 1, history) for at in range(3)]
        self.counters += [ClusterClient(redirect, 0, history), ClusterBenchmark(redirect, 0, history)]

    def ports(self):
        return {int(node["number"]): int(node["port"]) for node in table(self.base, "SKEIN.NODES")
                if node["state"] == "member" and node["link"] != "down"}

    def add_node(self, number):
        """Starts a node that joins the cluster, and returns its port."""
        port = free_base_port(2)
        spawn_node(self.cleanup, self.skein.dir, "n%d" % number, port, "--redirect-port", str(port + 1),
                   "--node-replace-after", "5", "--join", "127.0.0.1:%d" % self.base)
        return port

    def phase(self, name, until):
        begun = time.monotonic()
        until()
        ended = time.monotonic()
        times = sorted(taken * 1000 for counter in self.counters for at, taken in list(counter.times)
                       if begun <= at <= ended)
        if not times:
            return print("%-37s at once" % name, flush=True)
        at = lambda share: times[min(len(times) - 1, int(len(times) * share))]
        print("%-37s %6.1f s %7d commands %8.1f %8.1f %8.1f ms" %
              (name, ended - begun, len(times), at(0.5), at(0.99), times[-1]), flush=True)

    def report(self):
        ports = self.ports()
        nodes = [node for node in table(self.base, "SKEIN.NODES") if int(node["number"]) in ports]
        held = [number for group in table(self.base, "SKEIN.GROUPS") for number in group["nodes"].split(",")]
        print("   nodes %s: groups %s, led %s" % (" ".join(node["number"] for node in nodes),
              spread([held.count(node["number"]) for node in nodes]),
              spread([led(node) for node in nodes])))
        used = [int(info(port, "memory")["used_memory_dataset"]) / 1e6 for port in ports.values()]
        print("   data %s MB, deviation %.1f %%" %
              (spread(used), 100 * statistics.pstdev(used) / statistics.mean(used)))
        print("   resident %s MB" % spread([int(info(port, "memory")["used_memory_rss"]) / 1e6 for port in ports.values()]))

        def logged():
            return [int(info(port, "persistence")["wal_written_bytes"]) for port in ports.values()]
        before = logged()
        load(self.base, [encode([b"SET", b"log:%d" % (number % 1000), b"x" * 1000]) for number in range(20000)], window=1)
        print("   log written for 20 MB of SETs: %s MB" %
              spread([(now - then) / 1e6 for now, then in zip(logged(), before)]), flush=True)

    def run(self):
        draw, base = random.Random(1), self.base
        commands = [encode([b"SET", b"key:%x" % draw.getrandbits(64), b"x" * 100]) for _ in range(self.options.keys)]
        begun = time.monotonic()
        load(base, commands)
        print("one connection wrote %d keys per second" % (len(commands) / (time.monotonic() - begun)))
        wait(lambda: is_settled(base, 3), "the groups have no leaders")
        self.report()
        print("%-37s %8s %16s %8s %8s %8s" % ("", "", "", "p50", "p99", "longest"))
        for counter in self.counters:
            counter.start()
        self.phase("before", lambda: time.sleep(self.options.seconds))

        def even():
            wait(lambda: leads_evenly(base), "some nodes lead too many groups", 120)

        def join():
            for number, port in [(number, self.add_node(number)) for number in (4, 5)]:
                wait(lambda: serves(port), "node %d does not join" % number)
                self.counters.append(Reader(port, number, self.history))
                self.counters[-1].start()
            wait(lambda: is_settled(base, 5), "the new nodes do not get their share", 300)
        self.phase("two nodes join", join)
        self.phase("they take their share of the leaders", even)
        self.phase("the old ones return memory", lambda: time.sleep(self.options.seconds))
        self.report()

        def drain():
            call(base, "SKEIN.DRAIN", str(DRAINED))
            wait(lambda: any(node["state"] == "drained" for node in table(base, "SKEIN.NODES")), "node 2 keeps data", 300)
            call(base, "SKEIN.FORGET", str(DRAINED))
            wait(lambda: is_settled(base, 4), "node 2 is not removed", 300)
        self.phase("one is drained and removed", drain)
        self.phase("the leaders are spread again", even)
        self.report()

        def lose():
            self.skein.send_signal(KILLED, signal.SIGKILL)
            time.sleep(6)
            wait(lambda: str(KILLED) not in ",".join(group["nodes"] for group in table(base, "SKEIN.GROUPS")).split(",")
                 and not moves_data(base), "node 3 is not replaced", 300)
        self.phase("one is killed, and replaced", lose)
        self.phase("the leaders are spread again", even)
        self.report()
        self.phase("after", lambda: time.sleep(self.options.seconds))
        for counter in self.counters:
            counter.stopping = True
        for counter in self.counters:
            counter.join(30)
        errors = [error for counter in self.counters for error in counter.errors]
        errors += self.history.violations()
        print("%d operations checked for linearizability" % len(self.history.operations))
        draw = random.Random(1)
        with redis.Redis(port=base).pipeline(transaction=False) as reads:
            for first in range(0, self.options.keys, 1000):
                for _ in range(min(1000, self.options.keys - first)):
                    reads.strlen(b"key:%x" % draw.getrandbits(64))
                errors += ["one of the first keys is lost" for length in reads.execute() if length != 100]
        print("%d wrong or refused answers" % len(errors))
        for error in errors[:20]:
            print("   " + error)
        return 1 if errors else 0


def main():
    self_test()
    with contextlib.ExitStack() as cleanup:
        return Play(arguments(), cleanup).run()
