"""The scripts of corpus.txt, and other abuse of scripting. No PING may wait for more than 250 ms of CPU time."""

import os
import re
import select
import threading
import time

import pytest

from ..harness.marks import long
from ..harness.nodes import resident
from ..harness.resp import Connection, encode, is_error

PING_SECONDS_MAX = 0.25  # of the loop's processor time, so that a busy machine does not count
FINITE_SECONDS_MAX = 30  # of the same; a script that should end is killed after this
SPREAD_KEYS = [b"a", b"b", b"c", b"d"]  # in four different quarters of the slots


def corpus():
    """Yields (name, outcome, its text, script)."""
    with open(os.path.join(os.path.dirname(__file__), "corpus.txt"), "rb") as file:
        parts = re.split(rb"^=== (.*?): (returns|fails|endless|slow) ?(.*)\n", file.read(), flags=re.M)
    for at in range(1, len(parts), 4):
        yield parts[at].decode(), parts[at + 1].decode(), parts[at + 2], parts[at + 3]


class Target:
    """One node, and a client that measures how much processor time its loop spends before it replies to a PING."""

    def __init__(self, site, *directives):
        self.server, self.waits = site.skein(1, "request-timeout 120000", *directives), {}
        self.address, self.pid = self.server.nodes()[0], self.server.pids()[0]
        self.longest_ping, self.is_stopping = 0.0, False
        self.pinger = threading.Thread(target=self.ping)
        self.pinger.start()

    def seconds(self):
        with open("/proc/%d/task/%d/schedstat" % (self.pid, self.pid)) as file:
            return int(file.read().split()[0]) / 1e9

    def ping(self):
        connection = self.connect()
        while not self.is_stopping:
            # In this order: the loop may be busy with scripts while this thread is not scheduled.
            connection.send(encode([b"PING"]))
            begun = now = self.seconds()
            while True:
                latest = self.seconds()
                if select.select([connection.socket], [], [], 0.005)[0]:
                    break
                now = latest
            connection.reply()
            self.longest_ping = max(self.longest_ping, now - begun)
            time.sleep(0.005)

    def connect(self):
        connection = Connection(*self.address)
        connection.socket.settimeout(120)
        return connection

    def call(self, *words):
        return self.connect()(*words)

    def info(self, field):
        return int(re.search(rb"\n%s:(\d+)" % field, self.call(b"INFO", b"memory"))[1])

    def run(self, words, seconds, kill=b"SCRIPT"):
        """Returns the reply to a command, which is killed after this much processor time."""
        connection, begun = self.connect(), self.seconds()
        connection.send(encode(words))
        while not select.select([connection.socket], [], [], 0.02)[0]:
            if self.seconds() - begun > seconds:
                self.call(kill, b"KILL")
        reply = connection.reply()
        connection.close()
        return reply

    def check(self, name, holds, seen):
        """Judges a case, and records the longest PING since the last one."""
        assert holds, "%s: %.200r" % (name, seen)
        assert self.call(b"EVAL", b"return ('ok'):upper()", b"0") == b"$OK" and self.pinger.is_alive(), name
        self.waits[name], self.longest_ping = self.longest_ping, 0.0

    def stop(self):
        self.is_stopping = True
        self.pinger.join()


def matches(reply, outcome, text):
    if outcome == "returns":
        return isinstance(reply, bytes) and reply[:1] in b"$:" and reply[1:] == text
    if outcome == "slow":
        return True
    return is_error(reply) and (text or b"Script killed") in reply


def run_corpus(node, as_functions=False):
    for name, outcome, text, script in corpus():
        seconds = FINITE_SECONDS_MAX if outcome in ("returns", "fails") else 0.7
        reply = node.run([b"EVAL", script, b"0"], seconds)
        node.check(name, matches(reply, outcome, text), reply)
        if as_functions:
            node.call(b"FUNCTION", b"LOAD", b"REPLACE", library(b"redis.register_function('f', function() %s end)" % script))
            reply = node.run([b"FCALL", b"f", b"0"], seconds, kill=b"FUNCTION")
            node.check(name + ", as a function", matches(reply, outcome, text), reply)


def library(code, name=b"hostile"):
    return b"#!lua name=%s\n%s" % (name, code)


def load_code(node):
    """Code that takes long to compile or to load."""
    chain = b"local a = 7 return a" + b" or a" * 60000
    reply = node.run([b"SCRIPT", b"LOAD", chain], FINITE_SECONDS_MAX)
    node.check("SCRIPT LOAD of 60,000 alternatives", node.call(b"EVALSHA", reply[1:], b"0") == b":7", reply)
    for name, words, outcome, text in [
        ("killing a compilation", [b"SCRIPT", b"LOAD", b"local a " + (b" a = a" + b" or a" * 60000) * 20], "endless", b""),
        ("a script of 3 MB", [b"EVAL", b"local a " + b"a = 1 " * 500000 + b"return a", b"0"], "returns", b"1"),
        ("a script of 9 MB", [b"EVAL", b" " * 9000000, b"0"], "fails", b"longer than"),
        ("an argument of 45 MB", [b"EVAL", b"return 1", b"0", b" " * 45000000], "fails", b"too large"),
        ("a first line of 7 MB", [b"EVAL", b"#!lua" + b" a" * 3500000 + b"\n", b"0"], "fails", b"shebang"),
        ("an endless library", [b"FUNCTION", b"LOAD", library(b"while true do end")], "fails", b"timeout"),
        ("a library that compares long strings",
         [b"FUNCTION", b"LOAD", library(b"local s = ('\\0'):rep(3e6) while s <= s do end")], "fails", b"timeout"),
        ("a function with a long name",
         [b"FUNCTION", b"LOAD", library(b"redis.register_function(('a'):rep(2e6), function() end)")], "fails", b"too long"),
        ("a library with a million functions",
         [b"FUNCTION", b"LOAD", library(b"for i = 1, 1e6 do redis.register_function('f' .. i, function() end) end")],
         "fails", b"too many functions"),
    ]:
        reply = node.run(words, 0.3 if outcome == "endless" else FINITE_SECONDS_MAX)
        node.check(name, matches(reply, outcome, text), reply)

    connection = node.connect()
    connection.send(b"".join(
        encode([b"FUNCTION", b"LOAD", library(b"redis.register_function('f%d', function() return %d end)" % (i, i), b"l%d" % i)])
        for i in range(3000)))
    for _ in range(3000):
        connection.reply()
    dump = node.call(b"FUNCTION", b"DUMP")[1:]
    reply = node.run([b"FUNCTION", b"RESTORE", dump, b"FLUSH"], FINITE_SECONDS_MAX)
    node.check("restoring 3,000 libraries", node.call(b"FCALL", b"f2999", b"0") == b":2999", reply)
    node.call(b"FUNCTION", b"FLUSH")


def at_once(node, requests, watch=lambda: None):
    """Sends each request on its own connection, and returns the replies. Calls `watch` while it waits."""
    connections = [node.connect() for _ in requests]
    for connection, words in zip(connections, requests):
        connection.send(encode(words))
    for connection in connections:
        while not select.select([connection.socket], [], [], 0.005)[0]:
            watch()
    return [connection.reply() for connection in connections]


def across_groups(script, client):
    keys = [b"{%s}%d" % (key, client) for key in SPREAD_KEYS]
    return [b"EVAL", script, b"%d" % len(keys)] + keys


def share_memory(node):
    """Many scripts at once, on the coordinator."""
    idle, baseline, counted = node.info(b"used_memory"), resident(node.pid), [0]
    script = b"local t = {} for i = 1, 50000 do t[i] = i .. ('x'):rep(20) end for i = 1, 3e6 do end return #t"
    replies = at_once(node, [across_groups(script, client) for client in range(32)],
                      lambda: counted.append(node.info(b"used_memory") - idle))
    node.check("32 scripts of 5 MB are counted", set(replies) == {b":50000"} and max(counted) > 100 << 20,
               (set(replies), max(counted)))
    left = (node.info(b"used_memory") - idle, resident(node.pid) - baseline)
    # Free memory goes back to the system in steps of 64 MB, so up to one step stays resident.
    node.check("their memory is returned", left[0] < 32 << 20 and left[1] < 80 << 20, left)

    script = b"local t = {} while true do t[#t + 1] = ('x'):rep(1e6) .. #t for i = 1, 1e4 do end end"
    peak = [0]
    replies = at_once(node, [across_groups(script, client) for client in range(32)],
                      lambda: peak.append(resident(node.pid) - baseline))
    node.check("32 scripts share one memory limit",
               all(b"not enough memory" in reply for reply in replies) and max(peak) < 1400 << 20, (set(replies), max(peak)))


def share_time(node):
    """Scripts that cannot be interrupted by the hook, in every group and on the coordinator."""
    script = b"local s = ('\\0'):rep(2e6) for i = 1, 15 do local x = s < s end return 1"
    requests = [[b"EVAL", script, b"1", b"key%d" % i] for i in range(48)]
    replies = at_once(node, requests + [across_groups(script, client) for client in range(16)])
    node.check("slow scripts in 16 groups at once", set(replies) == {b":1"}, set(replies))
    reply = node.run([b"FUNCTION", b"LOAD", library(b"for i = 1, 1e7 do end redis.register_function('f', ('').len)")],
                     FINITE_SECONDS_MAX)
    node.check("a slow library in 16 groups at once", reply == b"$hostile", reply)
    reply = node.run(across_groups(b"local a = 7 return a" + b" or a" * 30000, 0), FINITE_SECONDS_MAX)
    node.check("a slow compilation on the coordinator", reply == b":7", reply)


def run_corpus_as_functions(node):
    run_corpus(node, as_functions=True)


@pytest.mark.parametrize("attack, groups", [(run_corpus, 1), (load_code, 1), (share_memory, 16), (share_time, 16),
                                            pytest.param(run_corpus_as_functions, 1, marks=long)])
def test_no_stall(site, attack, groups):
    def stalls():
        node = Target(site, "initial-groups %d" % groups)
        try:
            attack(node)
        finally:
            node.stop()
        print("measured: %d hostile cases; the longest PING waited for %.0f ms of CPU time" % (len(node.waits), 1000 * max(node.waits.values())))
        return {name for name, seconds in node.waits.items() if seconds > PING_SECONDS_MAX}

    # On a virtual machine, CPU time includes pauses of the host: 215 ms were seen in cases that take 40. A stall recurs.
    if first := stalls():
        assert not first & stalls()
