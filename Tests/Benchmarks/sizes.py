"""A cluster that grows, against three nodes. All have the same data, and default settings except for `redirect-to replicas`. While they are
measured, every node is capped at the same share of a core, as if each had a small machine of its own, and has the same number of clients.
Plain clients use all nodes. Clients in cluster mode are `redis-benchmark --cluster`. Six nodes are also compared with a Valkey Cluster of six.

"CPU us" is the CPU time of all nodes per request. "busy" is the share of the whole machine that was in use while the
grown cluster ran: near 100 % the machine was the limit, and --cores must be lower."""

import contextlib
import os
import statistics
import time

from Tests.System.harness.loading import settle
from Tests.System.harness.nodes import free_base_port, free_port, spawn_node
from Tests.System.harness.resp import info, table
from . import clustered, quota
from .loading import fill, wait
from .tables import ROWS, cluster, table_parser
from .timed import medians_of, running, take_turns

TESTS = "set", "get", "mget"
PLAIN, CLUSTER_MODE, VALKEY = "plain", "cluster mode", "cluster mode, against Valkey Cluster"
# The ratios that SET and GET must reach with six nodes or more. Fewer must not be slower than three.
MINIMA = {PLAIN: 1.6, CLUSTER_MODE: 1.8, VALKEY: 1.5}
UNEVENNESS_MAX = 0.15
COLUMNS = "%-42s %9s %7s %5s %9s %7s %6s %5s"


def arguments():
    parser = table_parser("--nodes-table", __doc__, dict.fromkeys(TESTS), clients=50)
    parser.add_argument("--sizes", type=lambda text: sorted({*map(int, text.split(","))}), default="4,5,6",
                        help="the numbers of nodes that the cluster grows through; --clients is for each node (4,5,6)")
    parser.add_argument("--megabytes", type=int, default=100, metavar="N", help="of data (100)")
    parser.add_argument("--cores", type=float, default=0.1, help="for each node (0.1)")
    parser.add_argument("--settle", type=float, default=6, metavar="SECONDS",
                        help="growth has ended when nothing has moved for this long (6)")
    parser.add_argument("--separate", action="store_true",
                        help="add separate clusters of three instead of nodes: what this machine allows plain clients at best")
    options = parser.parse_args()
    if options.separate and any(size % 3 for size in options.sizes):
        parser.error("--separate needs --sizes that are multiples of three")
    if options.sizes[0] <= 3:
        parser.error("the cluster begins with three nodes")
    return options


def machine_ticks():
    """How long all processors together have been idle, and have existed."""
    with open("/proc/stat") as file:
        ticks = [int(word) for word in file.readline().split()[1:9]]
    return ticks[3] + ticks[4], sum(ticks)


def busy_share(since):
    """The share of all processors that has been in use since these `machine_ticks`."""
    idle, total = (now - then for now, then in zip(machine_ticks(), since))
    return 1 - idle / total


def layout(contender):
    return [(group["number"], group["nodes"]) for group in table(contender.port, "SKEIN.GROUPS")]


class Table:
    def __init__(self, cleanup, options):
        self.cleanup, self.options, self.missed = cleanup, options, []
        self.grown, self.three = self.start("grown"), self.start("three nodes")

    def start(self, name):
        redirect = free_base_port(3)
        contender = cluster(self.cleanup, self.options, name, 3, "redirect-port %d" % redirect, "redirect-to replicas")
        contender.redirect = redirect
        fill(contender.server, self.options.megabytes)
        return contender

    def grow(self, size, clients=12):
        grown, begun = self.grown, time.monotonic()
        with running(ROWS["set"][1], list(grown.ports), clients):
            for number in range(len(grown.ports) + 1, size + 1):
                grown.ports.append(free_port())
                grown.pids.append(spawn_node(self.cleanup, grown.server.dir, "n%d" % number, grown.ports[-1],
                                             "--join", "127.0.0.1:%d" % grown.port, *grown.server.directives,
                                             "--redirect-port", str(free_port()), start_new_session=True).pid)
            wait(lambda: settle(grown.port, size, self.options.settle) and not table(grown.port, "SKEIN.BALANCE"),
                 "the cluster has steps left that it does not take: see skein balance", 600)
        used = [int(info(port, "memory")["used_memory_dataset"]) / 1e6 for port in grown.ports]
        unevenness = max(abs(each / statistics.mean(used) - 1) for each in used)
        groups = ["%s (%s leads)" % (group["nodes"], group["leader"]) for group in table(grown.port, "SKEIN.GROUPS")]
        print("\n%d nodes, settled after %.0f s; %d groups, on %s" %
              (size, time.monotonic() - begun - self.options.settle, len(groups), "; ".join(groups)))
        print("data: %s MB, at most %.0f %% from the mean" % (" ".join("%.0f" % each for each in used), 100 * unevenness),
              self.judge(unevenness <= UNEVENNESS_MAX, "even data on %d nodes" % size))

    def add_clusters(self, size):
        while len(self.grown.ports) < size:
            added = self.start("separate")
            self.grown.ports += added.ports
            self.grown.pids += added.pids
        print("\n%d separate clusters" % (size // 3))

    def judge(self, holds, what):
        self.missed += [what] * (not holds)
        return "" if holds else "MISSED"

    def comparisons(self, size, tests, kinds=tuple(MINIMA)):
        """Yields each row's label, its minimum, and by contender and round: requests per second, CPU time per request, and the busy share of
        the machine. The grown cluster comes first."""
        def measure(contender):
            workload = (ROWS[test][1] if kind == PLAIN else valkey.workload(test) if contender is valkey
                        else clustered.benchmark(contender.redirect, test))
            before = machine_ticks()
            return *contender.measure_for(self.options.seconds, workload, self.options.clients * len(contender.pids)), busy_share(before)

        with contextlib.ExitStack() as cleanup:
            valkey = clustered.ValkeyCluster(cleanup, self.options, size) if size == 6 and VALKEY in kinds else None
            for pid in self.grown.pids + self.three.pids + (valkey.pids if valkey else []):
                quota.cap(cleanup, pid, self.options.cores)
            for kind in kinds:
                other = valkey if kind == VALKEY else self.three
                for test in tests:
                    if other and (test != "mget" or kind == PLAIN):
                        minimum = 0 if test == "mget" else MINIMA[kind] if size >= 6 else 1
                        yield "%s, %s" % (ROWS[test][0], kind), minimum, take_turns(self.options.rounds, [self.grown, other], measure)

    def measure(self, size):
        before = layout(self.grown)
        print(COLUMNS % ("requests/s", "%d nodes" % size, "CPU us", "busy", "against", "CPU us", "ratio", "must"), flush=True)
        for label, minimum, runs in self.comparisons(size, self.options.tests, [PLAIN] if self.options.separate else MINIMA):
            (rate, cost, busy), (other_rate, other_cost, _) = medians_of(runs).values()
            ratio = round(rate / other_rate, 2)
            print(COLUMNS % (label, round(rate), "%.1f" % cost, "%.0f %%" % (100 * busy), round(other_rate), "%.1f" % other_cost, "%.2f" % ratio,
                             "%.2f" % minimum if minimum else ""), self.judge(ratio >= minimum, "%s on %d nodes" % (label, size)), flush=True)
        if layout(self.grown) != before:
            print("the groups changed during the measurement:", layout(self.grown), self.judge(False, "settled groups on %d nodes" % size))


def main():
    options = arguments()
    quota.hierarchy()  # Fail before the long preparation.
    title = "%d MB, %g of a core per node" % (options.megabytes, options.cores)
    print("%s; %d cores; median of %d rounds of %g s" % (title, os.cpu_count(), options.rounds, options.seconds), flush=True)
    with contextlib.ExitStack() as cleanup:
        results = Table(cleanup, options)
        for size in options.sizes:
            (results.add_clusters if options.separate else results.grow)(size)
            results.measure(size)
    return "MISSED: " + ", ".join(results.missed) if results.missed else 0
