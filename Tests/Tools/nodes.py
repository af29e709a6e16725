"""Starts and stops the servers: one redis-server as the reference, and Skein by scripts/cluster."""

import os
import random
import shutil
import socket
import subprocess
import tempfile
import time

from . import ROOT
from .resp import Connection, ConnectionLost


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def free_base_port(nodes):
    """The first of `nodes` consecutive free ports whose cluster ports (+ 10000) are free, too. Several tests may look
    for some at the same time, so each looks elsewhere."""
    for base in random.SystemRandom().sample(range(21001, 30000, 10), 900):
        try:
            for port in [base + i for i in range(nodes)] + [base + 10000 + i for i in range(nodes)]:
                with socket.socket() as probe:
                    probe.bind(("127.0.0.1", port))
            return base
        except OSError:
            continue
    raise SystemExit("differential: no free ports")


class Redis:
    """A redis-server; without persistence, unless `options` (command-line style) enable it."""

    def __init__(self, *options, parent=None):
        self.port = free_port()
        self.dir = tempfile.mkdtemp(prefix="skein-redis-", dir=parent)
        self.process = subprocess.Popen(
            ["redis-server", "--port", str(self.port), "--save", "", "--appendonly", "no", "--dir", self.dir,
             "--enable-debug-command", "yes", "--loglevel", "warning",
             # It looks so often whose blocking command has timed out.
             "--hz", "500", *options], stdout=subprocess.DEVNULL)
        wait_until_answering(self.port)

    def nodes(self):
        return [("127.0.0.1", self.port)]

    def stop(self):
        self.process.terminate()
        self.process.wait()
        shutil.rmtree(self.dir, ignore_errors=True)


class Skein:
    """Nodes started by scripts/cluster in their own directory. With three nodes, `nodes()` lists the
    followers first, so that sequences go through them."""

    def __init__(self, count, *directives, parent=None, binary=None, base=None):
        self.environment = dict(os.environ, SKEIN_SERVER=binary) if binary else None
        self.count, self.base = count, base or free_base_port(count)
        self.dir = tempfile.mkdtemp(prefix="skein-nodes-", dir=parent)
        self.directives = directives
        self.cluster("start", *directives)

    def cluster(self, verb, *rest):
        script = os.path.join(ROOT, "scripts", "cluster")
        command = [script, verb, "--nodes", str(self.count), "--base-port", str(self.base), "--dir", self.dir, *rest]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=self.environment)
        if done.returncode != 0:
            raise SystemExit("differential: %s\n%s" % (" ".join(command), done.stdout))

    def nodes(self):
        addresses = [("127.0.0.1", self.base + i) for i in range(self.count)]
        leading = [address for address in addresses if is_leader(address)]
        return [address for address in addresses if address not in leading] + leading

    def revive(self):
        """Restarts the nodes after a crash, without their
        logs: the cause of the crash may be in them."""
        self.cluster("wipe")
        self.cluster("start", *self.directives)

    def pids(self):
        pids = []
        for node in range(1, self.count + 1):
            with open(os.path.join(self.dir, "node%d.pid" % node)) as file:
                pids.append(int(file.read()))
        return pids

    def stop(self):
        self.cluster("stop")
        shutil.rmtree(self.dir, ignore_errors=True)


def is_leader(address):
    connection = Connection(*address)
    text = connection.call([b"INFO", b"replication"])
    connection.close()
    # Older builds, which scripts/bench compares against, report the Raft role as `role`.
    return (b"raft_role:leader" if b"raft_role:" in text else b"role:master") in text


def wait_until_answering(port, seconds=20):
    deadline = time.monotonic() + seconds
    while True:
        try:
            connection = Connection("127.0.0.1", port)
            connection.call([b"PING"])
            connection.close()
            return
        except (OSError, ConnectionLost):
            if time.monotonic() > deadline:
                raise SystemExit("differential: nothing answers on port %d" % port)
            time.sleep(0.05)
