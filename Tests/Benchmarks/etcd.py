"""Three Skein nodes against three members of etcd 3.5.16, both with their defaults, measured with etcd's own `benchmark` tool.

  throughput   put, linearizable range and watch delivery with 1 and 100 clients (three minutes). One client uses the leader;
               a hundred share twelve connections to all members. Processor time is that of all servers, with Skein's front ends.
               In `watch`, each put goes to the leader and waits until all clients have its event. Latency counts from the reply.
               In `events`, all clients put and watch at once, and the tool measures no latency
  failover     the pause in a follower's writes when the leader is killed (a minute)
  memory       resident memory per member with 1 GB of objects of 4 KB (some minutes)"""

import contextlib
import math
import re
import statistics
import time

from Tests.System.etcd.client import EVERYTHING, Refused
from Tests.System.etcd.support import BENCHMARK, EtcdSite, leader
from Tests.System.harness import nodes, repeating, run, same, wait
from Tests.System.harness.site import temporary_site
from .options import new_parser
from .timed import medians_of, take_turns

CONTENDERS = "Skein", "etcd"
# The tool's arguments for so many requests, or for so many puts that each client watches; then the number of clients.
LOADS = {"put": "put --total {0} --key-size 8 --val-size 256 --key-space-size 100000",
         "range": "range key --total {0} --consistency l",
         "watch": "watch-latency --total {0} --put-rate 1000000 --val-size 256",
         "events": "watch --put-total {0} --put-rate 1000000 --streams {1} --watch-per-stream 1"}


def arguments():
    parser = new_parser("--etcd", __doc__, directives=True)
    parser.add_argument("--tests", default="throughput,failover,memory", help="(%(default)s)")
    parser.add_argument("--loads", default=",".join(LOADS), help="(%(default)s)")
    parser.add_argument("--rounds", type=int, default=3, metavar="N", help="runs of each; the median counts (3)")
    parser.add_argument("--seconds", type=float, default=3, help="of each run, roughly (3)")
    parser.add_argument("--megabytes", type=int, default=1024, metavar="N", help="of objects, for memory (1024)")
    options = parser.parse_args()
    if unknown := set(options.tests.split(",")) - set(TESTS) | set(options.loads.split(",")) - set(LOADS):
        parser.error("unknown: " + ", ".join(sorted(unknown)))
    return options


@contextlib.contextmanager
def cluster(name, options):
    with temporary_site(options.dir, is_long=True) as site:
        site = EtcdSite(site)
        # etcd's file takes more than twice the size of its objects. The tests' nodes would have a tiny log.
        yield site.reference(3, "--quota-backend-bytes=8000000000") if name == "etcd" else site.cluster(3, "wal-max-size 1gb", *options.directive)


def measure(members, load, clients):
    """Returns the rate per second, p99 in milliseconds, and processor microseconds, each of requests or of delivered events."""
    # In `watch`, the writer uses the first endpoint, and both systems are much faster if that is a follower. Do not leave it to chance.
    first = leader(members)
    others = [node for node in members if node is not first and clients > 1]
    endpoints = ",".join(node.url() for node in [first, *others])
    pids = [pid for node in members for pid in node.pids()]
    before = sum(map(nodes.cpu_seconds, pids))
    report = run(BENCHMARK, "--endpoints", endpoints, "--clients", clients, "--conns", min(clients, 12), "--precise", *load.split())
    busy = sum(map(nodes.cpu_seconds, pids)) - before
    if "Error distribution" in report:
        raise SystemExit("bench: requests have failed\n" + report[-2000:])
    seconds, rate, p99 = (float(re.findall(label + r"\s+(\S+)", report)[-1]) for label in ("Total:", "Requests/sec:", "99% in"))
    return rate, math.nan if load.startswith("watch ") else 1000 * p99, 1e6 * busy / (rate * seconds)


def loads(options):
    """Yields each load's name, its clients, and by contender the result of `measure` in each round."""
    with cluster("Skein", options) as ours, cluster("etcd", options) as theirs:
        clusters = dict(zip(CONTENDERS, (ours, theirs)))
        for members in ours, theirs:
            members[0].grpc().put("key", "x" * 256)
        for name, clients in [(name, clients) for name in options.loads.split(",") for clients in (1, 100)]:
            # A first run warms up, and tells how many requests fill the time. Both get the same number.
            fan_out = clients if name in ("watch", "events") else 1
            slower = min(measure(members, LOADS[name].format(max(200, 30 * clients // fan_out), clients), clients)[0] for members in (ours, theirs))
            load = LOADS[name].format(max(200, int(slower * options.seconds / fan_out)), clients)
            yield name, clients, take_turns(options.rounds, CONTENDERS, lambda each: measure(clusters[each], load, clients))


def throughput(options):
    print("%-14s%30s%30s\n%-6s%8s%s%8s" % ("", *CONTENDERS, "", "clients", "%12s%9s%9s" % ("per second", "p99 ms", "CPU us") * 2, "ratio"))
    for name, clients, runs in loads(options):
        ours, theirs = medians_of(runs).values()
        line = ("%-6s%8d" + "%12.0f%9.2f%9.1f" * 2 + "%8.2f") % (name, clients, *ours, *theirs, ours[0] / theirs[0])
        print(line.replace("nan", "  -"), flush=True)


def pause(members):
    """Seconds. The client gives up a request after 50 ms, because etcd lets those that it sent to a dead leader wait for seven seconds."""
    old, times = leader(members), []
    client = members[members.index(old) - 1].grpc()

    def write():
        with contextlib.suppress(Refused):
            client.put("key", timeout=0.05)
            times.append(time.monotonic())
    with repeating(write, 0.002):
        wait(lambda: len(times) > 50, "the client writes")
        first = len(times) - 1
        old.kill()
        count = len(times)
        wait(lambda: len(times) > count + 10, "the client writes again")
    old.restart()
    time.sleep(1)
    return max(later - earlier for earlier, later in zip(times[first:], times[first + 1:]))


def pauses_of(name, options):
    """Milliseconds, for each of several killed leaders."""
    with cluster(name, options) as members:
        return [1000 * pause(members) for _ in range(2 * options.rounds + 1)]


def failover(options):
    for name, timeout in zip(CONTENDERS, (300, 1000)):
        pauses = pauses_of(name, options)
        print("%-6s failover: median %.0f ms, longest %.0f ms of %d (its default election timeout is %d ms)" % (
            name, statistics.median(pauses), max(pauses), len(pauses), timeout), flush=True)


def megabytes(members, field):
    """The mean of a line in /proc/PID/status, over the members."""
    return sum(int(re.search(field + r":\s+(\d+)", run("cat", "/proc/%d/status" % pid))[1]) for node in members for pid in node.pids()) / 1024 / len(members)


def memory_of(name, options):
    """Megabytes per member: resident, the mapped files among them, and resident at the peak."""
    count = options.megabytes * 256
    with cluster(name, options) as members:
        measure(members, "put --total %d --key-space-size %d --sequential-keys --key-size 64 --val-size 4096" % (count, count), 100)
        same(members[0].grpc().call("Range", count_only=True, **EVERYTHING).count, count)
        time.sleep(3 * options.seconds)
        return [megabytes(members, field) for field in ("VmRSS", "RssFile", "VmHWM")]


def memory(options):
    for name in CONTENDERS:
        print("%-6s with %d MB, per member: %.0f MB resident, of which %.0f MB are mapped files; at the peak %.0f MB" % (
            name, options.megabytes, *memory_of(name, options)), flush=True)


TESTS = {"throughput": throughput, "failover": failover, "memory": memory}


def main():
    options = arguments()
    for name in options.tests.split(","):
        TESTS[name](options)
