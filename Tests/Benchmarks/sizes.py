"""A cluster that grows under load, against three nodes. All have default settings and the same data. While they are measured,
every node is capped at the same share of a core, as if each had a small machine of its own, and plain clients use all nodes.

With --baseline, three nodes of an older build are measured too. They are the reference for reads, and for three nodes.
"CPU us" is the processor time of all nodes per request. "busy" is the share of the whole machine that was in use while the
grown cluster ran: near 100 % the machine was the limit, and --cores must be lower."""

import contextlib
import os
import statistics
import time

from Tests.System.harness.loading import settle
from Tests.System.harness.nodes import free_port, spawn_node
from Tests.System.harness.resp import info, table
from . import quota
from .loading import fill, wait
from .tables import ROWS, cluster, table_parser
from .timed import medians_of, running, take_turns

TESTS = "set", "set-p16", "get", "get-p16", "mget"
# By the number of nodes, the ratio that a command with one key must reach. Sizes in between have that of the next smaller one.
MINIMA = {3: 0.97, 4: 1.0, 6: 1.8, 12: 3.2}
UNEVENNESS_MAX = 0.15
COLUMNS = "%-11s %7s %9s %7s %5s %9s %7s %6s %9s %7s %6s %5s"


def arguments():
    parser = table_parser("--nodes-table", __doc__, dict.fromkeys(TESTS), clients=150)
    parser.add_argument("--sizes", type=lambda text: sorted({*map(int, text.split(","))}), default="3,4,5,6,12",
                        help="the numbers of nodes that the cluster grows through; 3 needs --baseline (3,4,5,6,12)")
    parser.add_argument("--more-clients", type=int, default=600, metavar="N",
                        help="from six nodes on, SET and GET also run with so many; 0 for none (600)")
    parser.add_argument("--baseline", type=os.path.abspath, metavar="PATH", help="an older skein-server")
    parser.add_argument("--megabytes", type=int, default=100, metavar="N", help="of data (100)")
    parser.add_argument("--cores", type=float, default=0.1, help="for each node (0.1)")
    parser.add_argument("--settle", type=float, default=6, metavar="SECONDS",
                        help="growth has ended when nothing has moved for this long (6)")
    parser.add_argument("--separate", action="store_true",
                        help="add separate clusters of three instead of nodes: what this machine allows at best")
    options = parser.parse_args()
    if options.separate and any(size % 3 for size in options.sizes):
        parser.error("--separate needs --sizes that are multiples of three")
    if options.sizes[0] < 3:
        parser.error("the cluster begins with three nodes")
    return options


def minimum(size, test):
    ratio = MINIMA[max(known for known in MINIMA if known <= size)]
    return min(ratio, 1.0) if test == "mget" else ratio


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
        self.baseline = options.baseline and self.start("baseline", options.baseline)

    def start(self, name, binary=None):
        contender = cluster(self.cleanup, self.options, name, 3, binary=binary)
        fill(contender.server, self.options.megabytes)
        return contender

    def grow(self, size, clients=12):
        grown, begun = self.grown, time.monotonic()
        with running(ROWS["set"][1], list(grown.ports), clients):
            for number in range(len(grown.ports) + 1, size + 1):
                grown.ports.append(free_port())
                grown.pids.append(spawn_node(self.cleanup, grown.server.dir, "n%d" % number, grown.ports[-1],
                                             "--join", "127.0.0.1:%d" % grown.port, *grown.server.directives, start_new_session=True).pid)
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

    def runs(self, contenders, workload, clients):
        """By contender and round: requests per second, processor time per request, and the busy share of the machine."""
        def measure(contender):
            before = machine_ticks()
            return *contender.measure_for(self.options.seconds, workload, clients), busy_share(before)
        return take_turns(self.options.rounds, contenders, measure)

    @contextlib.contextmanager
    def capped(self):
        with contextlib.ExitStack() as caps:
            for contender in filter(None, [self.grown, self.three, self.baseline]):
                for pid in contender.pids:
                    quota.cap(caps, pid, self.options.cores)
            yield

    def row(self, size, test, clients):
        label, workload = ROWS[test]
        # The last one is the reference.
        others = [self.three] * (size > 3) + [self.baseline] * bool(self.baseline and (size == 3 or "get" in test))
        medians = medians_of(self.runs([self.grown, *others], workload, clients))
        rate, cost, busy = medians[self.grown]
        ratios = {other: round(rate / medians[other][0], 2) for other in others}
        cells = [label, clients, round(rate), "%.1f" % cost, "%.0f %%" % (100 * busy)]
        for other in self.three, self.baseline:
            cells += [round(medians[other][0]), "%.1f" % medians[other][1], "%.2f" % ratios[other]] if other in others else [""] * 3
        print(COLUMNS % (*cells, "%.2f" % minimum(size, test)),
              self.judge(ratios[others[-1]] >= minimum(size, test), "%s with %d clients on %d nodes" % (test, clients, size)), flush=True)

    def measure(self, size):
        options, before = self.options, layout(self.grown)
        print(COLUMNS % ("requests/s", "clients", "%d nodes" % size, "CPU us", "busy", "3 nodes", "CPU us", "ratio",
                         "baseline", "CPU us", "ratio", "must"), flush=True)
        with self.capped():
            for test in options.tests:
                self.row(size, test, options.clients)
                if size >= 6 and options.more_clients and test != "mget":
                    self.row(size, test, options.more_clients)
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
            if size > 3:
                (results.add_clusters if options.separate else results.grow)(size)
            if size > 3 or options.baseline:
                results.measure(size)
    return "MISSED: " + ", ".join(results.missed) if results.missed else 0
