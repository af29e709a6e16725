"""The way back, with default settings, under transfers between accounts, SKEIN.ONCE increments, a job queue and kills:
nodes    three nodes become nine, and three again
groups   sixteen groups become one; this begins after merge-after, five minutes
The history must be linearizable, sums exact, each job done once, and no reply an error. Afterwards the cluster must have as many
groups as a fresh one, and 0.9 of its throughput, with every node capped at the same share of a core."""

import contextlib
import shutil

from ..nodes import new_directory
from ..resizing.cluster import Cluster
from ..resizing.cycles import Cycle, fill
from ..trials import same
from . import quota
from .tables import compare, table_parser
from .timed import TimedContender, fill_keys

MINIMA = dict.fromkeys(["set", "set-p16", "get", "mget", "multi"], 0.9)


def arguments():
    parser = table_parser("--resizing", __doc__, MINIMA, clients=150)
    parser.add_argument("--only", choices=("nodes", "groups"), help="one of the two")
    parser.add_argument("--megabytes", type=int, default=50, metavar="N", help="of data (50)")
    parser.add_argument("--cycles", type=int, default=3, metavar="N", help="times from three nodes to nine and back (3)")
    parser.add_argument("--kills", type=int, default=8, metavar="N", help="at most, on each way (8)")
    parser.add_argument("--cores", type=float, default=0.3, help="for each node while throughput is measured (0.3)")
    return parser.parse_args()


def capped(cleanup, options, name, cluster):
    fill_keys(cluster.port)
    pids = [node.process.pid for node in cluster.serving]
    for pid in pids:
        quota.cap(cleanup, pid, options.cores)
    return TimedContender(name, cluster, [node.port for node in cluster.serving], pids)


def play(cleanup, options, directory, kind):
    resized = Cluster(cleanup, directory, *options.directive, *["initial-groups 16"] * (kind == "groups"))
    cycle = Cycle(resized, options.megabytes, options.kills, seconds=900)
    for phase in [cycle.merge] if kind == "groups" else [cycle.grow, cycle.shrink] * options.cycles:
        phase()
    print(cycle.finish(), flush=True)
    fresh = Cluster(cleanup, directory, *options.directive)
    fill(fresh, options.megabytes)
    contenders = [capped(cleanup, options, "resized", resized), capped(cleanup, options, "fresh", fresh)]
    status = compare(options, "%g of a core per node" % options.cores, ["resized", "fresh"], lambda _: contenders)
    same(len(resized.groups()), len(fresh.groups()), "the groups, against a fresh cluster")
    return status


def main():
    options, status = arguments(), 0
    quota.hierarchy()  # Fail before the long preparation.
    for kind in [options.only] if options.only else ["nodes", "groups"]:
        directory = new_directory("skein-resizing-", options.dir)
        print("%s; after a failure the logs stay in %s" % (kind, directory), flush=True)
        with contextlib.ExitStack() as cleanup:
            status = play(cleanup, options, directory, kind) or status
        shutil.rmtree(directory)
    return status
