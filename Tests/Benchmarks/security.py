"""What encryption costs, in server CPU time per request. All variants take turns in one run."""

import statistics

from Tests.System.harness import run
from Tests.System.harness.nodes import Redis, cpu_seconds, free_port
from Tests.System.harness.resp import log_in
from Tests.System.harness.site import temporary_site
from .options import new_parser


def main():
    parser = new_parser("--security", __doc__)
    parser.add_argument("--rounds", type=int, default=5, metavar="N", help="runs of each; the median counts (5)")
    parser.add_argument("--requests", type=int, default=40000, metavar="N", help="per run at -P 1, 8 times as many at -P 16 (40000)")
    options = parser.parse_args()
    with temporary_site(options.dir) as site:
        def compare(test, pipeline, variants):
            """The median for each variant, which is a list of process ids and the options of redis-benchmark."""
            requests, results = options.requests * (8 if pipeline > 1 else 1), [[] for _ in variants]
            for turn in range(options.rounds + 1):
                for result, (pids, target) in list(zip(results, variants))[::1 if turn % 2 else -1]:
                    before = sum(map(cpu_seconds, pids))
                    run("redis-benchmark", *target, "-t", test, "-P", pipeline, "-n", requests, "-d", 64, "-r", 100000, "-q")
                    result.append((sum(map(cpu_seconds, pids)) - before) / requests * 1e6)
            return [statistics.median(result[1:]) for result in results]

        authority, port = site.authority(), free_port()
        lines = [*authority.directives(), "tls-auth-clients no"]
        node, = site.cluster(1, "tls-port {tls}", *lines)
        redis = Redis("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0", "--hz", "10",
                      "--tls-port", str(port), *[word for line in lines for word in ("--" + line).split()], parent=site.dir)
        site.cleanup.callback(redis.stop)
        tls = "--tls", "--cacert", authority.file
        print("CPU microseconds per request; median of %d rounds; -c 50 -d 64 -r 100000" % options.rounds)
        print("%-12s %8s %8s %8s %8s   %s" % ("client TLS", "skein", "with", "redis", "with", "added, Skein / Redis"))
        for test, pipeline in ("set", 1), ("get", 1), ("set", 16), ("get", 16):
            times = compare(test, pipeline, [([node.process.pid], ["-p", node.port]), ([node.process.pid], ["-p", node.tls, *tls]),
                                             ([redis.process.pid], ["-p", redis.port]), ([redis.process.pid], ["-p", port, *tls])])
            print("%-12s %8.2f %8.2f %8.2f %8.2f   %.2f" % (
                "%s -P %d" % (test.upper(), pipeline), *times, (times[1] - times[0]) / (times[3] - times[2])), flush=True)
        node.stop()

        names = ["nothing", "cluster-secret-file", "encryption-key-file"]
        clusters = [site.cluster(3, *[name + " " + site.secret(name)] * (name != "nothing")) for name in names]
        for members in clusters:
            log_in(members[0].port).ok("SET", "key", "value")
        leaders = [next(node for node in members if b"raft_role:leader" in node.client()("INFO", "replication")) for members in clusters]
        times = compare("set", 16, [([node.process.pid for node in members], ["-p", leader.port]) for members, leader in zip(clusters, leaders)])
        print("SET -P 16, three nodes")
        for name, each in zip(names, times):
            print("%-20s %8.2f %+6.1f %%" % (name, each, (each / times[0] - 1) * 100))
