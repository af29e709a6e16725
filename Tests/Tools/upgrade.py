"""Upgrades three nodes under load, one after the other, from an older skein-server to this one. Clients use old and new
commands all the time. They may see no error but "unknown command", and that one only before the last node is new.
Takes a backup after each node. Then compares the replicas key by key."""

import argparse
import collections
import os
import signal
import subprocess
import sys
import threading
import time

from Tests.System.harness import SERVER, ConnectionLost
from Tests.System.harness.nodes import Skein
from Tests.System.harness.resp import Connection, info, is_error

NODES = 3
# Nodes hear of the new version one after the other.
SPREAD = 1.0


class Workload(threading.Thread):
    """Sends commands through one node, and through the next one when that goes away. A write whose connection is lost
    may have happened."""

    def __init__(self, number, run):
        super().__init__(daemon=True)
        self.number, self.run_, self.node = number, run, number % NODES
        self.connection = None
        self.answered = 0

    def call(self, *words):
        """The reply; None if it is uncertain whether the command was executed."""
        while self.connection is None:
            try:
                self.connection = Connection("127.0.0.1", self.run_.cluster.base + self.node)
            except OSError:
                self.node = (self.node + 1) % NODES
        try:
            reply = self.connection.call([str(word).encode() for word in words])
        except (OSError, ConnectionLost):
            self.run_.count("connection lost")
            self.connection = None
            self.node = (self.node + 1) % NODES
            return None
        self.answered += 1
        if is_error(reply):
            return self.run_.judge(words[0], reply)
        if words[0] in NEW:
            self.run_.known_since = self.run_.known_since or time.monotonic()
        return reply

    def run(self):
        try:
            while not self.run_.is_over:
                self.step()
        except Exception as error:  # a broken test must not look like a good one
            self.run_.fail("client %d: %r" % (self.number, error))


class Counter(Workload):
    """INCR and GET: no acknowledged step is lost or made twice."""

    low = high = 0

    def step(self):
        key = "counter:%d" % self.number
        reply = self.call("INCR", key)
        self.high += 1
        if reply is not None:
            value = int(reply[1:])
            if not self.low < value <= self.high:
                self.run_.fail("%s is %d, not in %d...%d" % (key, value, self.low + 1, self.high))
            self.low = self.high = value
        reply = self.call("GET", key)
        if reply is not None and not self.low <= int(reply[1:]) <= self.high:
            self.run_.fail("%s reads %r, not in %d...%d" % (key, reply, self.low, self.high))


class Collections(Workload):
    """Old commands of every type."""

    turn = 0

    def step(self):
        self.turn += 1
        number = self.turn % 500
        for words in (("HSET", "hash:%d" % number, "field%d" % (self.turn % 90), self.turn),
                      ("ZADD", "sorted:%d" % number, self.turn, "member%d" % (self.turn % 90)),
                      ("RPUSH", "list:%d" % number, self.turn), ("LTRIM", "list:%d" % number, -50, -1),
                      ("SADD", "set:%d" % number, self.turn), ("SPOP", "set:%d" % number),
                      ("SET", "expiring:%d" % number, self.turn, "PX", 300), ("SETRANGE", "text", number, "abc"),
                      ("INCRBYFLOAT", "float", "0.1")):
            self.call(*words)


NEW = ("EVAL", "BLPOP", "PUBLISH", "SETBIT", "PFADD", "GEOADD", "ZUNIONSTORE", "COPY", "WATCH", "UNWATCH", "SORT", "LMPOP")


class Modern(Workload):
    """Commands that the older program may not know."""

    turn = 0

    def step(self):
        self.turn += 1
        number = self.turn % 100
        for words in (("EVAL", "return redis.call('incr', KEYS[1])", 1, "evaluated:%d" % number),
                      ("LPUSH", "queue:%d" % self.number, self.turn), ("BLPOP", "queue:%d" % self.number, 1),
                      ("PUBLISH", "channel", self.turn), ("SETBIT", "bits", self.turn % 9999, 1),
                      ("PFADD", "visitors", self.turn), ("GEOADD", "places", number, number % 80, number),
                      ("ZUNIONSTORE", "{sorted:1}union", 1, "sorted:1"), ("COPY", "list:1", "{list:1}copy", "REPLACE"),
                      ("WATCH", "text"), ("UNWATCH",), ("SORT", "set:1", "STORE", "{set:1}in-order"),
                      ("LMPOP", 1, "list:2", "LEFT")):
            self.call(*words)


class Run:
    def __init__(self, options):
        self.cluster = Skein(NODES, "--initial-groups", str(options.groups), binary=options.old, parent=options.dir)
        self.lock = threading.Lock()
        self.events = collections.Counter()
        self.failures = []
        self.known_since = None
        self.is_over = False

    def count(self, event):
        with self.lock:
            self.events[event] += 1

    def fail(self, text):
        with self.lock:
            if len(self.failures) < 20:
                self.failures.append(text)

    def judge(self, command, error):
        """An error reply: "unknown command" is allowed while nodes are old."""
        if command in NEW and error.startswith(b"-ERR unknown command"):
            self.count("unknown command")
            if self.known_since and time.monotonic() > self.known_since + SPREAD:
                self.fail("%s is unknown again" % command)
        else:
            self.fail("%s: %s" % (command, error.decode()))
        return None

    def replace(self, number, binary):
        """Stops a node cleanly, and starts it with the other program."""
        pid = self.cluster.pids()[number]
        os.kill(pid, signal.SIGTERM)
        while os.path.exists("/proc/%d" % pid):
            time.sleep(0.01)
        self.cluster.binary = binary
        self.cluster.start()

    def version(self):
        return int(info(self.cluster.base, "raft")["raft_cluster_version"])

    def back_up(self, tool):
        folder = os.path.join(self.cluster.dir, "backups")
        for words in [folder, "--port", str(self.cluster.base)], ["verify", folder]:
            if subprocess.run([tool, "backup", *words], stdout=subprocess.DEVNULL).returncode != 0:
                self.fail("skein backup " + " ".join(words))

    def compare(self):
        """Reads every key from every node's own replica. Returns how many there are."""
        contents = []
        for node in range(NODES):
            connection = Connection("127.0.0.1", self.cluster.base + node)
            connection.call([b"READONLY"])
            keys = sorted(connection.call([b"KEYS", b"*"])[1])
            contents.append({key: connection.call([b"DUMP", key[1:]]) for key in keys})
        for node in range(1, NODES):
            for key in set(contents[0]) | set(contents[node]):
                if contents[0].get(key) != contents[node].get(key):
                    self.fail("nodes 1 and %d differ in %s" % (node + 1, key.decode(errors="replace")))
        return len(contents[0])


def main():
    parser = argparse.ArgumentParser(prog="scripts/test upgrade", description=__doc__)
    parser.add_argument("old", help="the older skein-server")
    parser.add_argument("--seconds", type=float, default=5, help="of load before and after each node (5)")
    parser.add_argument("--groups", type=int, default=1, help="groups of keys (1)")
    parser.add_argument("--dir", help="where the nodes keep their files (a temporary directory)")
    options = parser.parse_args()
    run = Run(options)
    clients = [kind(number, run) for number, kind in enumerate([Counter] * 3 + [Collections] * 3 + [Modern] * 3)]
    try:
        for client in clients:
            client.start()
        time.sleep(options.seconds)
        knew_all, version = run.known_since is not None, run.version()
        if knew_all:
            print("the older program knows all commands")
        for node in range(NODES):
            if run.known_since and not knew_all:
                run.fail("new commands worked before the last node was new")
            if run.version() != version:
                run.fail("the cluster's version rose before the last node was new")
            run.replace(node, SERVER)
            print("node %d is new: %d commands answered" % (node + 1, sum(client.answered for client in clients)))
            time.sleep(options.seconds)
            run.back_up(os.path.join(os.path.dirname(SERVER), "skein"))
        print("the cluster's version went from %d to %d" % (version, run.version()))
        if not run.known_since:
            run.fail("new commands are unknown although all nodes are new")
        run.is_over = True
        for client in clients:
            client.join(30)
        time.sleep(1)  # until the last key with a time has expired
        print("%d keys compared on %d nodes" % (run.compare(), NODES))
    finally:
        run.is_over = True
        run.cluster.stop()
    print(", ".join("%s: %d" % event for event in sorted(run.events.items())) or "no errors")
    for failure in run.failures:
        print("FAILED:", failure)
    sys.exit(1 if run.failures else 0)
