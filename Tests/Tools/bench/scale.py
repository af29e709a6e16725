"""What many groups cost, and what a lost node costs, on three nodes. idle: the start of a node with a thousand idle groups,
and the nodes' processor time and traffic. leaders: how long until all groups that a killed node led take writes again.
follower: p99.9 of writes at half the highest rate, before and after a follower is killed."""

import binascii
import itertools
import statistics
import sys
import threading
import time

from ..nodes import processor_seconds
from ..resp import call, info, table
from .failover import Cluster, is_zombie
from .loading import wait
from .options import new_parser
from .overload import Load, percentile


def arguments():
    parser = new_parser("--scale", __doc__, directives=True)
    parser.add_argument("--tests", default="idle,leaders,follower", help="(idle,leaders,follower)")
    parser.add_argument("--idle-groups", type=int, default=1000, help="(1000)")
    parser.add_argument("--led-groups", type=int, default=100, help="(100)")
    parser.add_argument("--rounds", type=int, default=5, help="nodes that are killed in each test (5)")
    parser.add_argument("--seconds", type=float, default=10, help="of each measurement (10)")
    parser.add_argument("--base-port", type=int, help="first of the nodes' ports (any free ones)")
    # For `Cluster` and `Load`: fifty clients that send single SETs.
    parser.set_defaults(nodes=3, connections=50, burst=1, keys=1, deadline=5)
    return parser.parse_args()


def leaders_of(port):
    """The number of the node that leads each group, 0 if none is known; nothing if the node does not answer."""
    try:
        return [int(group["leader"]) for group in table(port, "SKEIN.GROUPS")]
    except (OSError, ValueError):
        return []


def is_led(port):
    return min(leaders_of(port), default=0) > 0


def summary(values):
    return "median %.2f (%s)" % (statistics.median(values), " ".join("%.2f" % value for value in values))


def idle(cluster, options):
    port = cluster.ports[0]
    wait(lambda: time.sleep(2) or is_led(port) and all(step["what"] == "notice" for step in table(port, "SKEIN.BALANCE")),
         "the leaders keep moving", 120)
    wait(lambda: time.sleep(1) or all(info(each, "all")["raft_groups_active"] == "1" for each in cluster.ports),
         "the groups do not fall asleep", 30)

    def sent():
        return [int(info(each, "all")["peer_output_bytes"]) for each in cluster.ports]
    pids, sent_before = cluster.pids(), sent()
    before = [processor_seconds(pid) for pid in pids]
    time.sleep(options.seconds)
    used = [100 * (processor_seconds(pid) - then) / options.seconds for pid, then in zip(pids, before)]
    print("%d idle groups, %% of a core per node: %s" % (options.idle_groups, summary(used)))
    print("   bytes per second to other nodes, besides pings: " +
          summary([(now - then) / options.seconds for now, then in zip(sent(), sent_before)]))
    starts = []
    for _ in range(options.rounds):
        pid = cluster.pid(3)
        cluster.lose(3, "kill")
        wait(lambda: is_zombie(pid) and set(leaders_of(port)) <= {1, 2}, "the others do not take over", 60)
        begun = time.monotonic()
        cluster.start_node(3)
        wait(lambda: is_led(cluster.ports[2]), "node 3 does not start", 60)
        starts.append(time.monotonic() - begun)
    print("   seconds from a start until the node follows in all: " + summary(starts))


def key_in(group):
    keys = (b"%d" % number for number in itertools.count())
    return next(key for key in keys
                if int(group["first-slot"]) <= binascii.crc_hqx(key, 0) % 16384 <= int(group["last-slot"]))


def leaders(cluster, options):
    port, times = cluster.ports[0], []
    keys = [key_in(group) for group in table(port, "SKEIN.GROUPS")]
    for _ in range(options.rounds):
        call(cluster.ports[2], "CONFIG", "SET", "leader-priority", "200")
        for group in range(1, options.led_groups + 1):
            call(port, "SKEIN.TRANSFER", str(group), "3")
        wait(lambda: set(leaders_of(port)) == {3}, "node 3 does not lead all groups", 60)
        time.sleep(1)
        begun = time.monotonic()
        cluster.lose(3, "kill")
        replies = []
        writers = [threading.Thread(target=lambda key=key: replies.append(call(port, "SET", key, "1"))) for key in keys]
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.join()
        times.append(time.monotonic() - begun)
        if replies != [b"+OK"] * len(keys):
            sys.exit("bench: writes failed: %r" % set(replies))
        cluster.restore(3)
    print("%d groups led by a killed node, seconds until each has taken a write: %s" % (len(keys), summary(times)))


def follower(cluster, options):
    rate, before, after, failed = 0, [], [], 0
    for _ in range(options.rounds):
        leader = cluster.leader()
        victim, load = leader % 3 + 1, Load([cluster.ports[leader - 1]], options)
        rate = rate or load.closed_loop(options.seconds, 1) / 2
        whole, _ = load.open_loop(rate, options.seconds)
        # The first quarter of a run is not counted, and the moment of the kill must be.
        threading.Timer(options.seconds * 0.3, cluster.lose, (victim, "kill")).start()
        reduced, _ = load.open_loop(rate, options.seconds)
        load.close()
        before.append(percentile(whole.waits, 0.999))
        after.append(percentile(reduced.waits, 0.999))
        failed += sum(counts.refused + counts.unsent + counts.other for counts in (whole, reduced))
        cluster.restore(victim)
    print("%d SETs per second, %d failed; p99.9 in ms: %s" % (rate, failed, summary(before)))
    print("   with a follower killed: " + summary(after))
    print("   ratio: " + summary([late / early for early, late in zip(before, after)]))


def main():
    options = arguments()
    tests = {"idle": (idle, options.idle_groups), "leaders": (leaders, options.led_groups), "follower": (follower, 1)}
    directives = options.directive
    for name in options.tests.split(","):
        if name not in tests:
            sys.exit("bench: there is no test %s" % name)
        test, groups = tests[name]
        options.directive = directives + ["initial-groups %d" % groups, "auto-merge no"]
        cluster = Cluster(options)
        try:
            test(cluster, options)
            sys.stdout.flush()
        finally:
            cluster.stop()
