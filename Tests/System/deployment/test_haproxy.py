"""Puts HAProxy, with conf/haproxy/haproxy.cfg, in front of three nodes and their HTTP gateways. Kills and stops nodes
while clients write, and counts what the clients notice."""

import csv
import os
import signal
import subprocess
import threading
import time
import urllib.error
import urllib.request

from ..harness import ROOT, SLOWDOWN, ConnectionLost, wait
from ..harness.nodes import free_port, spawn, spawn_node, wait_until_answering
from ..harness.resp import Connection

GATEWAY = os.environ.get("SKEIN_GATEWAY") or os.path.join(ROOT, ".build/release/skein-gateway")
NODES = 3


class Proxy:
    """HAProxy with the configuration in conf; only its addresses are others."""

    def __init__(self, directory, nodes, gateways, cleanup):
        self.resp, self.http, self.stats = (free_port() for _ in range(3))
        original = os.path.join(ROOT, "conf/haproxy/haproxy.cfg")
        subprocess.run(["haproxy", "-c", "-q", "-f", original], check=True)
        with open(original, encoding="utf-8") as file:
            text = file.read()
        changes = [("log /dev/log local0", "log stdout format raw local0"), ("maxconn 20000", "maxconn 1000"),
                   ("    user haproxy\n    group haproxy\n", ""), ("bind :6379", "bind 127.0.0.1:%d" % self.resp),
                   ("bind :8081", "bind 127.0.0.1:%d" % self.http),
                   ("bind 127.0.0.1:8404", "bind 127.0.0.1:%d" % self.stats)]
        for number in range(NODES):
            changes += [("10.0.0.%d:6379" % (number + 1), "127.0.0.1:%d" % nodes[number]),
                        ("10.0.0.%d:8081" % (number + 1), "127.0.0.1:%d" % gateways[number])]
        for old, new in changes:
            if text.count(old) != 1:
                raise SystemExit("conf/haproxy/haproxy.cfg should have %r once" % old)
            text = text.replace(old, new)
        path = os.path.join(directory, "haproxy.cfg")
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        self.log = os.path.join(directory, "haproxy.log")
        with open(self.log, "w", encoding="utf-8") as log:
            self.process = spawn(cleanup, "haproxy", "-db", "-f", path, stdout=log, stderr=log)

    def nodes(self, section):
        """HAProxy's figures about each node."""
        if self.process.poll() is not None:
            with open(self.log, encoding="utf-8") as log:
                raise SystemExit("haproxy ended: " + log.read())
        try:
            with urllib.request.urlopen("http://127.0.0.1:%d/;csv" % self.stats, timeout=5) as answer:
                rows = csv.DictReader(answer.read().decode().lstrip("# ").splitlines())
        except OSError:
            return []
        return [row for row in rows if row["pxname"] == section and row["svname"].startswith("n")]

    def up(self, section):
        """The nodes that get clients, by name."""
        return [row["svname"] for row in self.nodes(section) if row["status"].startswith("UP")]

    def connections(self, node):
        """How many clients of the Redis protocol use the node."""
        return sum(int(row["scur"]) for row in self.nodes("resp") if row["svname"] == node)


class Writer(threading.Thread):
    """Writes and reads its own key through the proxy. When its connection ends, it connects anew and repeats."""

    def __init__(self, port, name):
        super().__init__(daemon=True)
        self.port, self.key = port, b"haproxy:" + name
        self.lost, self.errors, self.acknowledged, self.longest, self.done = 0, [], 0, 0.0, False
        self.connection = Connection("127.0.0.1", port)
        self.start()

    def run(self):
        number = 0
        while not self.done:
            number += 1
            begun = time.monotonic()
            while not self.attempt(b"%d" % number):
                self.lost += 1
            self.longest = max(self.longest, time.monotonic() - begun)
            self.acknowledged += 1
            time.sleep(0.002)

    def attempt(self, value):
        try:
            if self.connection.socket is None:
                self.connection.open()
            for command, wanted in (([b"SET", self.key, value], b"+OK"), ([b"GET", self.key], b"$" + value)):
                reply = self.connection.call(command)
                if reply != wanted:
                    self.errors.append(reply)
            return True
        except ConnectionLost:
            self.connection.close()
            return False
        except OSError as error:
            self.errors.append("cannot connect: %s" % error)
            self.connection.close()
            time.sleep(0.1)
            return False


def while_clients_write(proxy, what, node, action, pause_max):
    """Nine clients write while `action` takes a node away. Only those that use that node may notice."""
    clients = [Writer(proxy.resp, b"%d" % number) for number in range(9)]
    time.sleep(0.5)
    # Not always three: threads of HAProxy that accept clients at the same time choose the same node.
    affected = proxy.connections(node)
    action()
    time.sleep(1)
    for client in clients:
        client.done = True
    for client in clients:
        client.join(30)
    errors = [error for client in clients for error in client.errors]
    lost, pause = [client.lost for client in clients], max(client.longest for client in clients)
    print("measured: %s: %d of 9 connections ended, longest pause %.0f ms, %d writes" %
          (what, sum(lost), 1000 * pause, sum(client.acknowledged for client in clients)), flush=True)
    assert not any(client.is_alive() for client in clients), "%s: every client goes on" % what
    assert not errors, "%s: no client gets an error %s" % (what, errors[:3] or "")
    # A client can get a second connection to a process that is just being killed, and lose that, too.
    assert sum(count > 0 for count in lost) == affected > 0, "%s: only its %d clients notice" % (what, affected)
    assert pause < pause_max * SLOWDOWN, "%s: no client waits for %g s" % (what, pause_max)


class Requests(threading.Thread):
    """Reads over HTTP, one request after the other."""

    def __init__(self, port):
        super().__init__(daemon=True)
        self.port, self.answers, self.closed, self.done = port, [], 0, False
        self.start()

    def run(self):
        while not self.done:
            answer = http(self.port, "/get/http")
            # HAProxy repeats a read whose server closed the connection, but not one whose server reset it
            # (https://github.com/haproxy/haproxy/issues/2061). Then the client must.
            if answer[0] == 0 and b"closed connection without response" in answer[1]:
                self.closed += 1
                answer = http(self.port, "/get/http")
            self.answers.append(answer)


def http(port, path, method="GET", body=None):
    """The status and the body."""
    request = urllib.request.Request("http://127.0.0.1:%d%s" % (port, path), method=method, data=body)
    try:
        with urllib.request.urlopen(request, timeout=20) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()
    except OSError as error:
        return 0, str(error).encode()


def test_nodes_die_and_hang(site):
    cluster, cleanup, ports = site.skein(NODES), site.cleanup, [free_port() for _ in range(NODES)]
    gateways = [spawn(cleanup, GATEWAY, "--node", "127.0.0.1:%d" % node, "--port", str(port)) for node, port in zip(cluster.ports, ports)]
    proxy = Proxy(site.dir, cluster.ports, ports, cleanup)
    everyone = ["n1", "n2", "n3"]
    wait(lambda: proxy.up("resp") == everyone, "all nodes get clients", 10)
    wait(lambda: proxy.up("http") == everyone, "all gateways get requests", 10)

    leader = cluster.leader() or NODES
    others = [name for name in everyone if name != "n%d" % leader]
    while_clients_write(proxy, "leader killed", "n%d" % leader, lambda: cluster.kill(leader), 3)
    wait(lambda: proxy.up("resp") == others, "a dead node gets no clients", 5)

    # It answers PING, but serves nothing: it waits until a cluster takes it in.
    port = cluster.ports[leader - 1]
    stranger = spawn_node(cleanup, cluster.dir, "stranger", port, "--join", "yes")
    wait_until_answering(port)
    time.sleep(2)
    assert proxy.up("resp") == others, "a node that belongs to no cluster gets no clients"
    stranger.terminate()
    stranger.wait()
    cluster.start_node(leader)
    wait(lambda: proxy.up("resp") == everyone, "a node that returns gets clients again", 10)

    # A process that hangs keeps its connections open, like a machine that vanished.
    follower = cluster.nodes()[0][1] - cluster.base
    name, pid = "n%d" % (follower + 1), cluster.pids()[follower]
    cleanup.callback(os.kill, pid, signal.SIGCONT)
    while_clients_write(proxy, "node hangs", name, lambda: (os.kill(pid, signal.SIGSTOP), wait(
        lambda: name not in proxy.up("resp"), "a node that hangs gets no clients", 8)), 8)
    os.kill(pid, signal.SIGCONT)
    wait(lambda: proxy.up("resp") == everyone == proxy.up("http"), "all nodes get clients again", 10)

    assert http(proxy.http, "/set/http", "PUT", b'"1"')[0] == 200, "a write over HTTP"
    readers = [Requests(proxy.http) for _ in range(4)]
    time.sleep(0.5)
    gateways[0].kill()
    time.sleep(2)
    for reader in readers:
        reader.done = True
        reader.join(30)
    answers = [answer for reader in readers for answer in reader.answers]
    wrong = [answer for answer in answers if answer != (200, b'"1"')]
    assert len(answers) > 100 and not wrong, "gateway killed: all %d reads are answered %s" % (len(answers), wrong[:3] or "")
    assert all(reader.closed <= 1 for reader in readers), "gateway killed: no client repeats more than one read"
