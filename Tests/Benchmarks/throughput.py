"""Runs redis-benchmark alternately against three Skein nodes and one redis-server. Started by scripts/bench."""

import csv
import os
import statistics
import subprocess
import sys

from Tests.System.harness.nodes import Redis, Skein, as_arguments, cpu_seconds
from Tests.System.harness.resp import call
from .options import new_parser

TESTS = ("set", "get", "incr", "lpush", "hset")
# EVALSHA deletes a key if it has the expected value, as clients do to give back a lock: one of many keys, or always the
# same one.
RELEASE = b"if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
# A sliding-window rate limiter.
LIMIT = b"""
local time = redis.call('time')
local now, window = time[1] * 1000 + math.floor(time[2] / 1000), tonumber(ARGV[1])
redis.call('zremrangebyscore', KEYS[1], 0, now - window)
local used = redis.call('zcard', KEYS[1])
if used >= tonumber(ARGV[2]) then return {0, 0} end
redis.call('zadd', KEYS[1], now, now .. ':' .. used)
redis.call('pexpire', KEYS[1], window)
return {1, ARGV[2] - used - 1}
"""
VALUE = "x" * 64  # what redis-benchmark writes with -d 64
SCRIPTS = {"evalsha": (RELEASE, "key:__rand_int__", VALUE), "evalsha-hot": (RELEASE, "key:hot", VALUE),
           "limiter": (LIMIT, "rate:__rand_int__", "60000", "10")}
# MSET of ten random keys: anywhere, or with one hash tag and so in one group.
PREFIXES = {"mset-spread": "", "mset-tagged": "{tag}"}


def arguments():
    parser = new_parser("", __doc__, directives=True)
    parser.add_argument("--via", choices=("leader", "follower"), default="leader", help="Skein's port (leader)")
    parser.add_argument("--rounds", type=int, default=3, metavar="N", help="runs of each; the median counts (3)")
    parser.add_argument("--requests", type=int, default=50000, metavar="N",
                        help="per run at -P 1, four times as many at -P 16 (50000)")
    parser.add_argument("--tests", default=",".join(TESTS),
                        help="of redis-benchmark (%s), or %s" % (",".join(TESTS), ", ".join([*SCRIPTS, *PREFIXES])))
    parser.add_argument("--pipelines", default="1,16", help="values for -P (1,16)")
    parser.add_argument("--clients", default="50", help="value for -c (50)")
    parser.add_argument("--nodes", type=int, default=3, help="Skein nodes (3)")
    parser.add_argument("--against", metavar="'NAME VALUE'",
                        help="instead of Redis: a second cluster with this directive, on the same machine and disk")
    parser.add_argument("--against-server", metavar="PATH",
                        help="instead of Redis: a second cluster of this skein-server, for example an older one")
    parser.add_argument("--no-redis", action="store_true", help="only Skein")
    return parser.parse_args()


class Contender:
    """A server under load: its port, and the processes whose CPU time is measured."""

    def __init__(self, name, server, port, pids):
        self.name, self.server, self.port, self.pids = name, server, port, pids

    def cpu_seconds(self):
        return sum(map(cpu_seconds, self.pids))

    def run(self, command, pipeline, clients, requests):
        return subprocess.run(
            ["redis-benchmark", "-p", str(self.port), "-c", clients, "-P", str(pipeline), "-d", "64",
             "-r", "100000", "-n", str(requests), "--csv", *command], capture_output=True, text=True)

    def measure(self, test, pipeline, clients, requests):
        """Returns (requests per second, p50 ms, p99 ms, CPU microseconds per request)."""
        command = ["-t", test]
        if test in SCRIPTS:
            self.run(["-t", "set"], 16, clients, 200000)
            script, *arguments = SCRIPTS[test]
            digest = call(self.port, "SCRIPT", "LOAD", script)[1:].decode()
            command = ["evalsha", digest, "1", *arguments]
        if test in PREFIXES:
            command = ["mset"] + [PREFIXES[test] + "key:__rand_int__", VALUE] * 10
        before = self.cpu_seconds()
        done = self.run(command, pipeline, clients, requests)
        used = self.cpu_seconds() - before
        rows = list(csv.DictReader(line for line in done.stdout.splitlines() if line.startswith('"')))
        if done.returncode != 0 or not rows:
            sys.exit("bench: redis-benchmark failed against %s:\n%s%s" % (self.name, done.stdout, done.stderr))
        row = rows[-1]
        return (float(row["rps"]), float(row["p50_latency_ms"]), float(row["p99_latency_ms"]), used / requests * 1e6)


def skein(options, *more, binary=None):
    directives = [*options.directive, *more]
    if not binary and any(directive.startswith("appendfsync") for directive in directives):
        directives.append("allow-write-loss yes")
    server = Skein(options.nodes, *as_arguments(directives), parent=options.dir, binary=binary)
    nodes = server.nodes()  # followers first
    port = nodes[-1][1] if options.via == "leader" else nodes[0][1]
    name = os.path.basename(binary or "") or " ".join(more) or "skein, %d nodes" % options.nodes
    return Contender(name[:15], server, port, server.pids())


def redis(options):
    server = Redis("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0",
                           parent=options.dir)
    return Contender("redis", server, server.port, [server.process.pid])


def main():
    options = arguments()
    contenders = [skein(options)]
    try:
        if options.against_server:
            contenders.append(skein(options, binary=os.path.abspath(options.against_server)))
        elif options.against:
            contenders.append(skein(options, options.against))
        elif not options.no_redis:
            contenders.append(redis(options))
        results = {}
        for turn in range(options.rounds):
            for pipeline in map(int, options.pipelines.split(",")):
                for test in options.tests.split(","):
                    requests = options.requests * (4 if pipeline > 1 else 1)
                    for contender in contenders if turn % 2 == 0 else contenders[::-1]:
                        if test != "get":  # GET reads what SET left
                            call(contender.port, "FLUSHALL")
                        results.setdefault((pipeline, test, contender.name), []).append(
                            contender.measure(test, pipeline, options.clients, requests))
        show(options, contenders, results)
    finally:
        for contender in contenders:
            contender.server.stop()


def show(options, contenders, results):
    print("%d cores; median of %d rounds; -c %s -d 64 -r 100000; Skein through the %s's port" %
          (os.cpu_count(), options.rounds, options.clients, options.via))
    print("%-11s %-3s %-15s %10s %9s %9s %9s %7s" % ("test", "-P", "server", "requests/s", "p50 ms", "p99 ms", "CPU us", "ratio"))
    for pipeline in map(int, options.pipelines.split(",")):
        for test in options.tests.split(","):
            medians = [[statistics.median(column) for column in zip(*results[(pipeline, test, contender.name)])]
                       for contender in contenders]
            for contender, median in zip(contenders, medians):
                ratio = "%7.2f" % (median[0] / medians[-1][0]) if contender is contenders[0] and len(contenders) > 1 else ""
                print("%-11s %-3d %-15s %10.0f %9.3f %9.3f %9.1f %s" % (test.upper(), pipeline, contender.name, *median, ratio))
