"""Three nodes that have grown to four, five and six, against three. All have default settings and the same 12 MB of data.

For throughput, every node is capped at the same share of a core, as if each had a small machine of its own. A cluster first gets up
to a minute to adapt to the workload. Then the clusters take turns, with a fixed number of clients, and with a number per node.
"busy" is the share of the whole machine that was in use: near 100 % the machine was the limit, and --cores must be lower.

`capacity` is the data that a cluster accepts before its first -OOM or eviction."""

import argparse
import os
import statistics
from typing import Any

from .. import quota
from ..options import new_parser
from . import capacity, throughput
from .throughput import FIXED, PER_NODE, QUIET_SECONDS
from .workloads import WORKLOADS

TESTS = *WORKLOADS, "capacity"
DEFAULTS = {"sizes": [4, 5, 6], "clients": 48, "clients_per_node": 50, "cores": 0.1, "rounds": 5, "seconds": 1.0, "quiet": QUIET_SECONDS,
            "maxmemory": 32}
# The ratios that must be reached. Other workloads with clients per node have no minimum.
FIXED_MINIMUM, FIXED_MEDIAN_MINIMUM, RING_MINIMUM = 0.8, 0.95, 0.9
SIX_NODES_MINIMA = {"set": 1.5, "get": 1.5, "set-cluster": 1.8, "get-cluster": 1.8}
CAPACITY_MINIMA = {4: 1.15, 6: 1.7}


def arguments() -> argparse.Namespace:
    parser = new_parser("--growth", __doc__, directives=True)
    parser.add_argument("--tests", type=lambda text: text.split(","), default=TESTS, help="(%s)" % ",".join(TESTS))
    parser.add_argument("--sizes", type=lambda text: sorted({*map(int, text.split(","))}), help="the numbers of nodes (4,5,6)")
    parser.add_argument("--clients", type=int, metavar="N", help="the fixed number (%(default)s)")
    parser.add_argument("--clients-per-node", type=int, metavar="N", help="(%(default)s)")
    parser.add_argument("--cores", type=float, help="for each node (%(default)s)")
    parser.add_argument("--rounds", type=int, metavar="N", help="runs of each; the median counts (%(default)s)")
    parser.add_argument("--seconds", type=float, help="of each run (%(default)s)")
    parser.add_argument("--quiet", type=float, metavar="SECONDS", help="how long a cluster may take to begin a change (%(default)s)")
    parser.add_argument("--maxmemory", type=int, metavar="MB", help="of each node, for `capacity` (%(default)s)")
    parser.set_defaults(**DEFAULTS)
    options = parser.parse_args()
    if unknown := set(options.tests) - set(TESTS):
        parser.error("no such test: " + ", ".join(sorted(unknown)))
    if options.sizes[0] <= 3:
        parser.error("the clusters begin with three nodes")
    return options


def minimum(test: str, mode: str, size: int) -> float:
    if mode == FIXED:
        return FIXED_MINIMUM
    return 0 if test not in SIX_NODES_MINIMA else SIX_NODES_MINIMA[test] if size >= 6 else RING_MINIMUM


def print_row(label: str, baseline: float, ratios: list[tuple[float, float]], note: str = "") -> list[str]:
    """`ratios` come with their minima. Returns the label if one is missed."""
    missed = [label] * any(round(ratio, 2) < least for ratio, least in ratios)
    print("%-32s %9.0f" % (label, baseline), *("%7.2f" % ratio for ratio, _ in ratios), "", note, *["MISSED"] * len(missed), flush=True)
    return missed


def print_throughput(test: str, results: dict[str, Any], sizes: list[int], fixed: list[list[float]]) -> list[str]:
    """Adds the ratios with a fixed number of clients to `fixed`."""
    missed = []
    for mode in [mode for mode in (PER_NODE, FIXED) if mode in results]:
        rates = {name: statistics.median(each["rate"] for each in rounds) for name, rounds in results[mode].items()}
        ratios = [rates["%d nodes" % size] / rates["3 nodes"] for size in sizes]
        fixed += [ratios] * (mode == FIXED)
        notes = ["busy %.0f %%" % (100 * max(each["busy"] for rounds in results[mode].values() for each in rounds))]
        notes += ["%s: %d groups after %.0f s" % (name, results["groups"][name], seconds)
                  for name, seconds in results["adapted"].items() if seconds is not None and mode == PER_NODE]
        notes += ["%s: %.0f" % (throughput.VALKEY, rates[throughput.VALKEY])] if throughput.VALKEY in rates else []
        missed += print_row("%s, %s" % (WORKLOADS[test][0], mode), rates["3 nodes"],
                            [(ratio, minimum(test, mode, size)) for ratio, size in zip(ratios, sizes)], "; ".join(notes))
    return missed


def main() -> str | int:
    options = arguments()
    quota.hierarchy()  # Fail before the long preparation.
    print("%g of a core per node; %d cores; median of %d rounds of %g s" % (options.cores, os.cpu_count() or 0, options.rounds, options.seconds))
    print("%-32s %9s" % ("per second, or MB", "3 nodes"), *("%d nodes" % size for size in options.sizes), flush=True)
    missed: list[str] = []
    fixed: list[list[float]] = []
    for test in [test for test in options.tests if test in WORKLOADS]:
        missed += print_throughput(test, throughput.measure(test, options), options.sizes, fixed)
    if fixed:
        missed += print_row("median, fixed", 1, [(statistics.median(column), FIXED_MEDIAN_MINIMUM) for column in zip(*fixed)])
    for policy, loaded in capacity.measure(options).items() if "capacity" in options.tests else ():
        missed += print_row("capacity, " + policy, loaded["3 nodes"],
                            [(loaded["%d nodes" % size] / loaded["3 nodes"], CAPACITY_MINIMA.get(size, 0)) for size in options.sizes])
    return "MISSED: " + "; ".join(missed) if missed else 0
