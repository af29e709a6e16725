"""What job queues and locks depend on, with default settings:
sidekiq   its rate before and after a cluster with 200 MB has grown from three nodes to five; it must keep 0.7
spread    the same growth with only single-key traffic: the new nodes must get groups
watch     transactions on untouched keys that each wait 20 ms, beside redis-benchmark: none may fail"""

import contextlib
import os
import subprocess
import sys
import threading
import time

from ..nodes import Skein, free_base_port, spawn, spawn_node
from ..resp import Connection, call, table
from .loading import load, numbered
from .options import new_parser

HERE = os.path.dirname(os.path.abspath(__file__))


def start(cleanup, *command, **options):
    return spawn(cleanup, *command, stdout=subprocess.DEVNULL, **options)


def three_nodes(cleanup, options):
    nodes = Skein(3, parent=options.dir)
    cleanup.callback(nodes.stop)
    return nodes


def join(cleanup, nodes, count):
    """Starts `count` nodes that join the cluster. Returns their ports and their process ids."""
    ports, pids = [], []
    for number in range(nodes.count + 1, nodes.count + 1 + count):
        ports.append(free_base_port(1))
        pids.append(spawn_node(cleanup, nodes.dir, "n%d" % number, ports[-1], "--join", "127.0.0.1:%d" % nodes.base).pid)
    return ports, pids


def settle(port, count, seconds):
    """Waits until the cluster has `count` nodes, and no replica or leader has moved for `seconds`. Returns the number of
    replicas on each node."""
    layout, since, end = None, time.monotonic(), time.monotonic() + 600
    while layout is None or time.monotonic() - since < seconds:
        if time.monotonic() > end:
            sys.exit("bench: the cluster does not settle on %d nodes: %s" % (count, layout))
        time.sleep(min(1, seconds / 2))
        groups = table(port, "SKEIN.GROUPS")
        now = (len(table(port, "SKEIN.NODES")), [(group["nodes"], group["state"], group["leader"]) for group in groups])
        if now != layout or now[0] < count or any(group["state"] != "settled" for group in groups):
            layout, since = now, time.monotonic()
    return [sum(str(node) in group[0].split(",") for group in layout[1]) for node in range(1, count + 1)]


def grow(cleanup, nodes, seconds):
    """Lets two nodes join, and waits until nothing has moved for `seconds`. Returns the replicas on each node."""
    join(cleanup, nodes, 2)
    return settle(nodes.base, 5, seconds)


def fill(nodes, megabytes=200):
    load(nodes.base, numbered(0, megabytes * 1000, b"SET", b"key:@", b"x" * 1000))


def sidekiq(cleanup, options):
    nodes = three_nodes(cleanup, options)
    fill(nodes)
    start(cleanup, "sidekiq", "-c", "10", "-r", os.path.join(HERE, "sidekiq_jobs.rb"), stderr=subprocess.DEVNULL,
          env=dict(os.environ, REDIS_URL="redis://127.0.0.1:%d" % nodes.base))

    def rate():
        before = int(call(nodes.base, "INCRBY", "done", "0")[1:])
        time.sleep(options.seconds)
        return (int(call(nodes.base, "INCRBY", "done", "0")[1:]) - before) / options.seconds

    time.sleep(10)
    before = rate()
    replicas = grow(cleanup, nodes, options.seconds)
    after = rate()
    print("sidekiq: %.0f jobs/s, then %.0f: %.2f; replicas on the nodes: %s" % (before, after, after / before, replicas))
    return after >= 0.7 * before


def spread(cleanup, options):
    nodes = three_nodes(cleanup, options)
    fill(nodes)
    start(cleanup, "redis-benchmark", "-p", str(nodes.base), "-t", "set,get", "-c", "2", "-r", "100000", "-l", "-q")
    replicas = grow(cleanup, nodes, options.seconds)
    print("spread: replicas on the nodes: %s" % replicas)
    return min(replicas) > 0


def watch(cleanup, options):
    nodes = three_nodes(cleanup, options)
    noise = start(cleanup, "redis-benchmark", "-p", str(nodes.base), "-t", "set", "-P", "16", "-r", "1000000", "-l", "-q")
    committed = []

    def transact(number):
        connection, key = Connection("127.0.0.1", nodes.base + number % 3), b"watched:%d" % number
        for _ in range(500):
            connection.call([b"WATCH", key])
            time.sleep(0.02)
            connection.call([b"MULTI"])
            connection.call([b"INCR", key])
            committed.append(isinstance(connection.call([b"EXEC"]), tuple))

    clients = [threading.Thread(target=transact, args=(number,)) for number in range(20)]
    for client in clients:
        client.start()
    for client in clients:
        client.join()
    print("watch: %d of %d transactions committed" % (sum(committed), len(committed)))
    return sum(committed) == 10_000 and noise.poll() is None


def main():
    tests = {test.__name__: test for test in (sidekiq, spread, watch)}
    parser = new_parser("--queues", __doc__)
    parser.add_argument("--tests", default=",".join(tests))
    parser.add_argument("--seconds", type=float, default=20, help="of each measurement (20)")
    options = parser.parse_args()
    failed = []
    for name in options.tests.split(","):
        with contextlib.ExitStack() as cleanup:
            if not tests[name](cleanup, options):
                failed.append(name)
    sys.exit("FAILED: " + ", ".join(failed) if failed else 0)
