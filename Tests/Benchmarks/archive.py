"""What the archive costs, and how fast it is restored. Exits with 1 if a target is missed.
writes    three nodes with an archive against three without: 0.85 of the SETs a second, and at most 1.5 times the p99
restore   skein restore against the start of a node with the same data: at most twice as long, from a log and from a base"""

import random
import shutil
import statistics
import time

from Tests.System.archive.support import ArchiveSite, wait_until_archived
from Tests.System.harness import same
from Tests.System.harness.loading import load, random_values
from Tests.System.harness.nodes import is_leader
from Tests.System.harness.resp import call
from Tests.System.harness.site import temporary_site
from .loading import benchmark, save
from .options import new_parser
from .timed import KEYS, alternating


def verdict(is_met, line):
    print(line + "  MISSED" * (not is_met), flush=True)
    return is_met


def writes(site, options):
    archived, plain = clusters = [site.primary(*options.directive), site.cluster(*options.directive)]

    def measure(cluster, requests, pipeline):
        result = benchmark(next(node.port for node in cluster.nodes if is_leader(node.port)), requests, pipeline=pipeline, keys=KEYS)
        ended = time.monotonic()
        wait_until_archived(archived)
        return result[0], result[2], time.monotonic() - ended
    for pipeline in 1, 16:
        requests = int(options.seconds * max(measure(cluster, KEYS, pipeline)[0] for cluster in clusters))
        runs = {cluster: [] for cluster in clusters}
        for cluster in alternating(options.rounds, clusters):
            runs[cluster].append(measure(cluster, requests, pipeline))
        (rate, p99, _), (plain_rate, plain_p99, _) = (map(statistics.median, zip(*runs[cluster])) for cluster in (archived, plain))
        lag = max(run[2] for run in runs[archived])
        yield verdict(rate >= 0.85 * plain_rate and p99 <= 1.5 * plain_p99 and lag <= 3,
                      "SET -P %-2d  %.0f against %.0f a second (%.2f); p99 %.1f against %.1f ms (%.2f); all archived after %.1f s"
                      % (pipeline, rate, plain_rate, rate / plain_rate, p99, plain_p99, p99 / plain_p99, lag))
    same(site.listing()["gaps"], [])


def restore(site, options):
    # The log holds all the data, so the node writes no snapshot by itself.
    cluster = site.primary("wal-max-size %dmb" % (8 * options.megabytes + 16), "archive-verify-interval 0", *options.directive, count=1)
    node, = cluster.nodes
    load(node.port, random_values(options.megabytes * 1000, 1000, random.Random(1)))
    keys = int(call(node.port, "DBSIZE")[1:])

    def measure():
        wait_until_archived(cluster, seconds=600)
        node.kill()
        target, file = site.new_node()
        begun = time.monotonic()
        same(site.restore("latest", "--config", file)["keys"], keys)
        restoring = time.monotonic() - begun
        shutil.rmtree(target.dir)
        begun = time.monotonic()
        node.start().wait_until_serving()
        return restoring, time.monotonic() - begun

    def compare(source):
        restoring, starting = map(statistics.median, zip(*[measure() for _ in range(options.rounds)]))
        return verdict(restoring <= 2 * starting, "%d MB in %s: restored in %.1f s, and a node starts in %.1f s (%.2f)"
                       % (options.megabytes, source, restoring, starting, restoring / starting))
    yield compare("the log")
    save(node.port)
    site.storage.url = "/archive-2".join(site.storage.url.rsplit("/archive", 1))
    same(call(node.port, "CONFIG", "SET", "archive-url", site.storage.url), b"+OK")
    yield compare("a base")


def main():
    parser = new_parser("--archive", __doc__, directives=True)
    parser.add_argument("--storage", choices=("directory", "minio"), default="directory", help="(directory)")
    parser.add_argument("--only", choices=("writes", "restore"), help="one of the two")
    parser.add_argument("--rounds", type=int, default=5, metavar="N", help="runs of each; the median counts (5)")
    parser.add_argument("--seconds", type=float, default=4, help="of each run of writes, roughly (4)")
    parser.add_argument("--megabytes", type=int, default=1000, metavar="N", help="to restore, in random values of 1000 bytes (1000)")
    options, results = parser.parse_args(), []
    for test in [test for test in (writes, restore) if options.only in (None, test.__name__)]:
        with temporary_site(options.dir, is_long=True) as site:
            site = ArchiveSite(site, options.storage)
            if options.storage == "minio":
                # Past the proxy for faults, which would be measured too.
                site.storage.url = site.storage.url.replace(site.storage.endpoint, "http://" + site.storage.host)
            results += test(site, options)
    return 0 if all(results) else 1
