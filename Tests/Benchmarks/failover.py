"""Measures what clients see when the leader is lost. One client writes every 5 ms through a surviving node; the
longest time between two of its OKs is the cost of the lost leader."""

import os
import random
import signal
import statistics
import sys
import threading
import time

from Tests.System.harness.nodes import Skein, as_arguments
from Tests.System.harness.resp import Connection, info
from .loading import wait
from .options import new_parser

EVERY = 0.005  # seconds between two writes


def arguments():
    parser = new_parser("--failover", __doc__, directives=True)
    parser.add_argument("--rounds", type=int, default=20, metavar="N", help="leaders lost in each way (20)")
    parser.add_argument("--nodes", type=int, default=3, help="Skein nodes (3)")
    parser.add_argument("--ways", default="kill,stop", help="kill -9, and a clean shutdown (kill,stop)")
    parser.add_argument("--base-port", type=int, help="first of the nodes' ports (any free ones)")
    parser.add_argument("--logs", action="store_true", help="print what the nodes logged in the worst round")
    return parser.parse_args()


class Writer:
    """Writes every 5 ms over one connection, on its own thread, and records the replies and their times."""

    def __init__(self, port):
        self.connection = Connection("127.0.0.1", port)
        self.acknowledged, self.errors, self.stopping = [], [], False
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        number, due = 0, time.monotonic()
        while not self.stopping:
            reply = self.connection.call([b"SET", b"failover", b"%d" % number])
            now = time.monotonic()
            if reply == b"+OK":
                self.acknowledged.append(now)
            else:
                self.errors.append(reply.decode())
            number += 1
            due = max(due + EVERY, now - EVERY)
            time.sleep(max(0, due - now))
        self.connection.close()

    def stop(self):
        self.stopping = True
        self.thread.join()

    def longest_gap(self, since):
        """The longest time between two OKs in milliseconds, where the second came after `since`."""
        return max((after - before) * 1000 for before, after in zip(self.acknowledged, self.acknowledged[1:])
                   if after >= since)


class FailingCluster(Skein):
    """Nodes that are lost and restored, one at a time."""

    def __init__(self, options):
        super().__init__(options.nodes, *as_arguments(options.directive), parent=options.dir, base=options.base_port)

    def leader(self):
        return super().leader() or sys.exit("bench: nobody leads")

    def lose(self, node, way):
        self.send_signal(node, signal.SIGKILL if way == "kill" else signal.SIGTERM)

    def restore(self, node):
        """Restarts the lost node and waits until it has everything that the others have."""
        pid = self.pid(node)
        wait(lambda: is_zombie(pid), "node %d does not end" % node)
        self.start_node(node)
        wait(self.is_level, "node %d does not catch up" % node)

    def is_level(self):
        """Whether all nodes have applied the same entries and hear each other."""
        try:
            reports = [info(port, "raft") for port in self.ports]
        except OSError:
            return False
        for group in (0, 1):
            applied = {report.get("raft_group%d" % group, "").partition("applied=")[2].split(",")[0]
                       for report in reports}
            if len(applied) != 1 or "" in applied:
                return False
        return not any("link=down" in value for report in reports for value in report.values())


def is_zombie(pid):
    try:
        with open("/proc/%d/stat" % pid) as file:
            return file.read().rsplit(")", 1)[1].split()[0] == "Z"
    except OSError:
        return True


def play(cluster, way):
    """Plays one round; returns the client's longest gap in ms and its errors."""
    leader = cluster.leader()
    survivor = cluster.ports[leader % cluster.count]
    writer = Writer(survivor)
    try:
        # Random, so that the leader is not always lost at the same point of a heartbeat interval.
        time.sleep(random.uniform(0.3, 0.5))
        lost = time.monotonic()
        cluster.lose(leader, way)
        wait(lambda: writer.acknowledged[-1:] > [lost + 0.5] or writer.errors, "no write succeeds any more")
        time.sleep(0.2)
    finally:
        writer.stop()
    cluster.restore(leader)
    time.sleep(0.5)
    return writer.longest_gap(lost), writer.errors


def main():
    options = arguments()
    cluster = FailingCluster(options)
    try:
        print("%d nodes on %d cores; a client that writes every %d ms through a surviving node; ms between two OKs" %
              (options.nodes, os.cpu_count(), EVERY * 1000))
        print("%-16s %7s %7s %7s %7s %7s" % ("", "rounds", "median", "best", "worst", "errors"))
        for way in options.ways.split(","):
            gaps, errors, told = [], [], []
            for _ in range(options.rounds):
                gap, refused = play(cluster, way)
                if not gaps or gap > max(gaps):
                    told = cluster.log()
                gaps.append(gap)
                errors += refused
            print("%-16s %7d %7.0f %7.0f %7.0f %7d" % ({"kill": "kill -9", "stop": "clean shutdown"}[way], len(gaps),
                  statistics.median(gaps), min(gaps), max(gaps), len(errors)), flush=True)
            print("  " + " ".join("%.0f" % gap for gap in gaps))
            for error in sorted(set(errors)):
                print("  %s" % error)
            if options.logs:
                print("\n".join(told))
    finally:
        cluster.stop()
