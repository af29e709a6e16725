"""Cuts a node off from the leader with firewall rules, while both reach a third node. Its clients must be served through that
one."""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time

from .. import SERVER, execute
from ..nodes import spawn_node
from ..resp import Connection

PORT, NODES = 7001, (1, 2, 3)  # at 127.0.0.11 and so on, so that no rule matches the clients
RECOVERY_SECONDS_MAX = 20


def connect(node):
    return Connection("127.0.0.1%d" % node, PORT)


def wait(what, condition):
    """Returns the seconds until the condition holds."""
    begun = time.monotonic()
    while time.monotonic() - begun < RECOVERY_SECONDS_MAX:
        try:
            if condition():
                return time.monotonic() - begun
        except OSError:
            pass
        time.sleep(0.05)
    raise SystemExit("FAILED: no %s after %d s" % (what, RECOVERY_SECONDS_MAX))


def firewall(*rules):
    commands = ["flush ruleset", "add table ip cuts", "add chain ip cuts input { type filter hook input priority 0; }"]
    subprocess.run(["nft", "-f", "-"], input="\n".join(commands + ["add rule ip cuts input " + rule for rule in rules]),
                   text=True, check=True)


def play(directory, processes):
    def count(event):
        return sum(open(os.path.join(directory, "n%d.log" % node)).read().count(event) for node in NODES)

    def writes(node):
        return connect(node).call([b"SET", b"k", b"v"]) == b"+OK"

    def leads(node):
        return b"raft_role:leader" in connect(node).call([b"INFO", b"replication"])

    wait("cluster", lambda: all(map(writes, NODES)))
    wait("leadership of the preferred node", lambda: leads(2))
    # The node with the lower id dials: first that is the node which is cut off, then the leader.
    for node, verdict in [(1, "drop"), (3, "reject")]:
        relayed, direct = count("peer-relayed"), count("peer-direct")
        firewall(*["ip saddr 127.0.0.1%d ip daddr 127.0.0.1%d %s" % (*pair, verdict) for pair in [(node, 2), (2, node)]])
        seconds = wait("write through node %d" % node, lambda: writes(node))
        assert leads(2) and count("peer-relayed") > relayed, "the write did not need a relay"
        client, value = connect(node), os.urandom(20 << 20)
        assert client.call([b"SET", b"large", value]) == b"+OK" and client.call([b"GET", b"large"]) == b"$" + value
        # Waiters are served only while their node's heartbeats arrive.
        time.sleep(2)
        client.send(b"BLPOP queue 10\r\n")
        time.sleep(0.3)
        connect(2).call([b"RPUSH", b"queue", b"job"])
        assert client.reply() == ("*", [b"$queue", b"$job"])
        status = subprocess.run([os.path.join(os.path.dirname(SERVER), "skein"), "status", "--host", "127.0.0.12",
                                 "--port", str(PORT)], capture_output=True, text=True, check=False)
        assert status.returncode == 1 and "relayed-to" in status.stdout, status
        firewall()
        wait("direct link", lambda: count("peer-direct") > direct)
        print("measured: node %d wrote %.1f s after its path to the leader was cut (%s)" % (node, seconds, verdict))
        # Nothing depends on the relay any more.
        time.sleep(4)
        relay = processes[4 - node]
        relay.send_signal(signal.SIGSTOP)
        time.sleep(1)
        assert writes(node) and leads(2)
        relay.send_signal(signal.SIGCONT)
        wait("cluster", lambda: all(map(writes, NODES)))


def main():
    """Runs `in_namespace` in a new network namespace, because it replaces all firewall rules."""
    execute("unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "partition",
            sys.executable, "-c", "import %s as test; test.in_namespace()" % __name__)


def in_namespace():
    members = ",".join("n%d=127.0.0.1%d:%d" % (node, node, PORT + 10000) for node in NODES)
    with tempfile.TemporaryDirectory(prefix="skein-partition-") as directory, contextlib.ExitStack() as cleanup:
        # With a secret, a relay authenticates its caller, and the two ends each other.
        with open(os.path.join(directory, "cluster.secret"), "w", encoding="utf-8") as file:
            file.write(os.urandom(32).hex())
        processes = {node: spawn_node(cleanup, directory, "n%d" % node, PORT, "--bind", "127.0.0.1%d" % node,
                                      "--initial-cluster", members, "--leader-priority", "200" if node == 2 else "100")
                     for node in NODES}
        try:
            play(directory, processes)
        except BaseException:
            subprocess.run("tail -n 25 %s/*.log" % directory, shell=True, check=False)
            raise
