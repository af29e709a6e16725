"""Comparisons that are fair on a small machine. Each prints a table of ratios, and fails if one is below its
minimum."""

import contextlib
import os
import subprocess
import sys

from Tests.System.harness.loading import settle
from Tests.System.harness.nodes import NEWER_SERVERS, Redis, Skein, as_arguments, newer_server
from Tests.System.harness.resp import encoded
from .options import new_parser
from .throughput import VALUE
from .timed import KEY, TimedContender, Workload, fill_keys, medians_of, take_turns

# Six calls, on five keys that all clients share and one new key, like BullMQ's script that adds a job.
ADD_JOB = """
local id = redis.call('incr', KEYS[1])
redis.call('hset', ARGV[1] .. id, 'name', 'job', 'data', ARGV[2])
local paused = redis.call('hexists', KEYS[2], 'paused')
redis.call('lpush', KEYS[3], id)
redis.call('zadd', KEYS[4], paused, '0')
redis.call('xadd', KEYS[5], 'maxlen', '~', 10000, '*', 'event', 'waiting', 'jobId', id)
return id
"""
JOB_KEYS = ["bull:jobs:" + name for name in ("id", "meta", "wait", "marker", "events")]
SWAP = "local old = redis.call('get', KEYS[1]) redis.call('set', KEYS[1], ARGV[1]) return old"
ENQUEUE = (encoded("MULTI") + encoded("SADD", "queues", "default") + encoded("LPUSH", "queue:default", "job")
           + encoded("EXEC"))

# By the names for --tests: the row's label, and its load.
ROWS = {
    "set-1": ("SET, 1 client", Workload(["set", KEY, VALUE], clients=1)),
    "set": ("SET", Workload(["set", KEY, VALUE])),
    "set-p16": ("SET -P 16", Workload(["set", KEY, VALUE], pipeline=16)),
    "get": ("GET", Workload(["get", KEY])),
    "get-p16": ("GET -P 16", Workload(["get", KEY], pipeline=16)),
    "mget": ("MGET of 10", Workload(["mget"] + [KEY] * 10)),
    "multi": ("MULTI, 2 keys", Workload(["exec"], clients=16, request=ENQUEUE, lines=6)),
    "add-job": ("script, 6 keys", Workload(["eval", ADD_JOB, "5", *JOB_KEYS, "bull:jobs:", VALUE], clients=16)),
    "script": ("script, 1 key", Workload(["eval", SWAP, "1", KEY, VALUE])),
    "eval-ro": ("EVAL_RO", Workload(["eval_ro", "return redis.call('get', KEYS[1])", "1", KEY])),
}
# The rows of each table, with the ratio that each must reach.
GROUPS_MINIMA = {"set-p16": 0.75, "get-p16": 0.75, "mget": 0.5, "multi": 0.25, "add-job": 0.2}
REDIS_MINIMA = {"set-1": 0.9, "set": 1.1, "set-p16": 1.1, "get": 1.0, "get-p16": 1.0, "script": 0.9, "eval-ro": 0.8}


def table_parser(mode, description, minima, clients):
    def tests(text):
        if unknown := set(text.split(",")) - set(minima):
            parser.error("no such test: " + ", ".join(sorted(unknown)))
        return {name: minima[name] for name in text.split(",")}

    parser = new_parser(mode, description, directives=True)
    parser.add_argument("--tests", type=tests, default=minima, help="(%s)" % ",".join(minima))
    parser.add_argument("--rounds", type=int, default=3, metavar="N", help="runs of each; the median counts (3)")
    parser.add_argument("--seconds", type=float, default=2, help="of each run (2)")
    parser.add_argument("--clients", type=int, default=clients, metavar="N",
                        help="on all nodes together, in rows without a number of their own (%d)" % clients)
    return parser


def cluster(cleanup, options, name, count, *directives):
    """Starts a cluster that has all keys of the workloads, with clients on all nodes."""
    nodes = Skein(count, *as_arguments([*directives, *options.directive]), parent=options.dir)
    cleanup.callback(nodes.stop)
    fill_keys(nodes.base)
    return TimedContender(name, nodes, list(nodes.ports), nodes.pids())


def compare(options, title, names, contenders_for):
    """Measures and prints the rows. `contenders_for(test)` returns the subject, then those of which the fastest is the
    reference; `names` are for these two columns. Returns the exit status."""
    print("%s; %d cores; %d clients; median of %d rounds of %g s" %
          (title, os.cpu_count(), options.clients, options.rounds, options.seconds))
    print("%-15s %14s %8s %14s %8s %6s %5s" % ("requests/s", names[0], "CPU us", names[1], "CPU us", "ratio", "must"))
    missed = []
    for test, minimum in options.tests.items():
        (label, workload), contenders = ROWS[test], contenders_for(test)
        medians = medians_of(take_turns(options.rounds, contenders, lambda each: each.measure_for(options.seconds, workload, options.clients)))
        fastest = max(contenders[1:], key=medians.get)
        subject, reference = medians[contenders[0]], medians[fastest]
        if not reference[0]:
            sys.exit("bench: %s completed no request of %s" % (fastest.name, label))
        ratio = round(subject[0] / reference[0], 2)
        notes = ["MISSED"] * (ratio < minimum)
        if len(contenders) > 2:
            notes.append("(%s)" % ", ".join("%s %.0f" % (each.name, medians[each][0]) for each in contenders[1:]))
        print("%-15s %14.0f %8.1f %14.0f %8.1f %6.2f %5.2f" % (label, *subject, *reference, ratio, minimum), *notes, flush=True)
        missed += [test] * (ratio < minimum)
    return "MISSED: " + ", ".join(missed) if missed else 0


def sixteen_and_one(cleanup, options):
    contenders = [cluster(cleanup, options, name, 3, "initial-groups %d" % groups, "auto-split no")
                  for name, groups in (("16 groups", 16), ("one group", 1))]
    settle(contenders[0].port, 3, 3)
    return contenders


def groups_table():
    """Sixteen groups against one: three nodes, clients on all of them, keys without hash tags."""
    options = table_parser("--groups-table", groups_table.__doc__, GROUPS_MINIMA, clients=50).parse_args()
    with contextlib.ExitStack() as cleanup:
        contenders = sixteen_and_one(cleanup, options)
        return compare(options, "three nodes", [contender.name for contender in contenders], lambda _: contenders)


def rival(cleanup, options, name):
    binary = getattr(options, name) or newer_server(name) or sys.exit("bench: give --%s PATH, or install micromamba" % name)
    version = subprocess.check_output([binary, "--version"], text=True).split("v=")[1].split()[0]
    server = Redis("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0", "--hz", "10",
                   parent=options.dir, binary=binary)
    cleanup.callback(server.stop)
    fill_keys(server.port)
    return TimedContender("%s %s" % (name, version), server, [server.port], [server.process.pid])


def redis_table():
    """One node against the faster of Redis and Valkey with appendfsync always. EVAL_RO goes to the leader of three
nodes."""
    parser = table_parser("--redis-table", redis_table.__doc__, REDIS_MINIMA, clients=50)
    names = "redis", "valkey"
    for name in names:
        parser.add_argument("--" + name, metavar="PATH", help="%s-server (%s, installed with micromamba)" % (name, NEWER_SERVERS[name]))
    options = parser.parse_args()
    with contextlib.ExitStack() as cleanup:
        rivals = [rival(cleanup, options, name) for name in names]
        single = cluster(cleanup, options, "skein", 1)

        def contenders_for(test):
            if test != "eval-ro":
                return [single, *rivals]
            three = cluster(cleanup, options, "skein", 3)
            three.ports = [three.server.nodes()[-1][1]]
            return [three, *rivals]
        return compare(options, "every write synced", ["Skein", "Redis, Valkey"], contenders_for)
