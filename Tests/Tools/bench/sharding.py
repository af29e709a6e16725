"""What must hold on three nodes with sixteen groups, and for I/O threads:
idle        workers that wait in BRPOP on five empty queues in different groups write no log entry
busy        such workers, beside programs that keep all processors busy, get every job and no error
long        transactions and scripts of 1,000 steps take less than a second, and do not delay commands on other keys
scripts     twenty clients with one-key scripts slow cross-group MSETs at most twice as much as plain writes do
io-threads  with io-threads 2, the loop thread of one node needs at least 40 % less processor time per GET"""

import binascii
import collections
import contextlib
import itertools
import os
import re
import resource
import statistics
import sys
import threading
import time

from ..nodes import spawn
from ..resp import Connection, ConnectionLost, call, encoded, is_error, table
from .loading import load, numbered
from .options import new_parser
from .queues import settle
from .tables import ROWS, cluster
from .timed import Clients, TimedContender, alternating, running

BRPOP_SECONDS = 2
STEPS = 1000
DECLARED = "for _, key in ipairs(KEYS) do redis.call('get', key) redis.call('del', key) end return #KEYS"
GENERATED = """
for number = 0, ARGV[1] - 1 do
    local key = string.format('long:%012d', number)
    redis.call('get', key)
    redis.call('del', key)
end
return tonumber(ARGV[1])
"""


def sixteen_groups(cleanup, options):
    nodes = cluster(cleanup, options, "skein", 3, "initial-groups 16", "auto-split no")
    settle(nodes.port, 3, 3)
    return nodes


def keys_apart(port, prefix, count):
    """The first `count` of the keys PREFIX0, PREFIX1, ... that are all in different groups."""
    ends, found = [int(group["last-slot"]) for group in table(port, "SKEIN.GROUPS")], {}
    for number in itertools.count():
        key = b"%s%d" % (prefix, number)
        found.setdefault(min(end for end in ends if end >= binascii.crc_hqx(key, 0) % 16384), key)
        if len(found) == count:
            return list(found.values())


def log_ends(ports):
    """The term and the commit index of each group that holds keys."""
    ends = {}
    for port in ports:
        for group, *end in re.findall(rb"^raft_group([1-9]\d*):.*\bterm=(\d+),commit=(\d+)", call(port, "INFO", "all"), re.M):
            ends[group] = max(ends.get(group, (0, 0)), tuple(map(int, end)))
    if not ends:
        sys.exit("bench: INFO shows no commit index")
    return ends


def error_summary(errors):
    kinds = collections.Counter(error.split()[0] for error in errors)
    return ["%s; first: %s" % (", ".join("%d times %s" % (count, kind) for kind, count in kinds.items()), errors[0])] if errors else []


def workers(nodes, queues, count):
    return Clients(nodes.ports, count, encoded("BRPOP", *queues, BRPOP_SECONDS), lines=5)


def idle(cleanup, options):
    nodes = sixteen_groups(cleanup, options)
    # Consistency checks go on for a while after the start.
    before = None
    while before != (before := log_ends(nodes.ports)):
        time.sleep(2)
    with workers(nodes, keys_apart(nodes.port, b"q", 5), options.idle_workers) as waiting:
        time.sleep(max(options.seconds, BRPOP_SECONDS + 0.5))
    # The load may make the balancer transfer a leadership, and a new leader logs entries of its own.
    kept = [commit - before[group][1] for group, (term, commit) in log_ends(nodes.ports).items() if term == before[group][0]]
    entries = sum(kept)
    print("idle: %d workers, %d timeouts, %d log entries in the %d groups that kept their leader" %
          (options.idle_workers, len(waiting.replies), entries, len(kept)))
    return ["waiting wrote %d log entries" % entries] * (entries > 0) + error_summary(waiting.errors)


def busy(cleanup, options):
    nodes = sixteen_groups(cleanup, options)
    queues, pushed, errors = keys_apart(nodes.port, b"q", 5), set(), []
    for _ in range(options.burners):
        spawn(cleanup, sys.executable, "-c", "while True: pass")
    producer = cleanup.enter_context(contextlib.closing(Connection("127.0.0.1", nodes.port)))
    with workers(nodes, queues, options.busy_workers) as working:
        def popped():
            return [reply.split()[-1] for reply in list(working.replies) if reply != b"*-1\r\n"]

        end, numbers = time.monotonic() + 3 * options.seconds, itertools.count()
        while time.monotonic() < end:
            jobs = [b"job%d" % next(numbers) for _ in queues]
            producer.send(b"".join(encoded("LPUSH", queue, job) for queue, job in zip(queues, jobs)))
            for job in jobs:
                if is_error(reply := producer.reply()):
                    errors.append(reply.decode())
                else:
                    pushed.add(job)
        # The workers may take their time, as long as they make progress.
        count = -1
        while count < (count := len(popped())) < len(pushed):
            time.sleep(BRPOP_SECONDS + 1)
    received, errors = popped(), errors + working.errors
    missing, repeated = len(pushed - set(received)), len(received) - len(set(received))
    print("busy: %d workers beside %d busy programs, %d jobs pushed, %d received, %d errors" %
          (options.busy_workers, options.burners, len(pushed), len(received), len(errors)))
    return (["%d acknowledged jobs reached no worker" % missing] * (missing > 0)
            + ["%d jobs were delivered twice" % repeated] * (repeated > 0) + error_summary(errors))


def slowest_beside(action, port, keys):
    """Runs `action` while a client writes and reads `keys` one by one. Returns the action's result, its seconds, and the
    seconds of the client's slowest command, which are infinite after an error."""
    times, done = [0], threading.Event()

    def probe():
        with contextlib.closing(Connection("127.0.0.1", port)) as connection:
            for command in itertools.cycle([command for key in keys for command in ([b"INCR", key], [b"GET", key])]):
                begun = time.monotonic()
                try:
                    has_failed = is_error(connection.call(command))
                except ConnectionLost:
                    has_failed = True
                times.append(float("inf") if has_failed else time.monotonic() - begun)
                if has_failed or done.wait(0.001):
                    return

    thread = threading.Thread(target=probe)
    thread.start()
    begun = time.monotonic()
    try:
        result, seconds = action(), time.monotonic() - begun
    finally:
        done.set()
        thread.join()
    return result, seconds, max(times)


def long(cleanup, options):
    port, problems = sixteen_groups(cleanup, options).port, []
    (a, b), others = keys_apart(port, b"pair", 2), keys_apart(port, b"other", 16)
    keys = [b"long:%012d" % number for number in range(STEPS)]
    steps = [("COPY", a, b), ("INCR", b), ("UNLINK", b)] * STEPS
    cases = {"MULTI": ([("MULTI",), *steps, ("EXEC",)], ("*", [b":1", b":2", b":1"] * STEPS)),
             "script with declared keys": ([("EVAL", DECLARED, STEPS, *keys)], b":%d" % STEPS),
             "script with generated keys": ([("EVAL", GENERATED, 0, STEPS)], b":%d" % STEPS)}
    call(port, "SET", a, 1)
    usual = slowest_beside(lambda: time.sleep(1), port, others)[2]
    limit = max(options.delay / 1000, 2 * usual)
    print("long: without a transaction, the slowest command on other keys takes %.1f ms" % (usual * 1000))
    for name, (commands, expected) in cases.items():
        load(port, numbered(0, STEPS, b"SET", b"long:@", b"1"))
        request = b"".join(encoded(*command) for command in commands)

        def transact():
            with contextlib.closing(Connection("127.0.0.1", port)) as connection:
                connection.send(request)
                return [connection.reply() for _ in commands][-1]
        reply, seconds, slowest = slowest_beside(transact, port, others)
        print("long: %s: %.3f s; the slowest command on other keys %.1f ms" % (name, seconds, slowest * 1000))
        if reply != expected:
            problems.append("%s replied %.100r" % (name, reply))
        elif name != "MULTI" and call(port, "EXISTS", *keys) != b":0":
            problems.append("%s left keys" % name)
        if seconds > 1:
            problems.append("%s took %.1f s; at most 1" % (name, seconds))
        if slowest > limit:
            problems.append("%s delayed another client by %.0f ms; at most %.0f" % (name, slowest * 1000, limit * 1000))
    return problems


def scripts(cleanup, options):
    nodes, errors = sixteen_groups(cleanup, options), []
    request = encoded("MSET", *(word for key in keys_apart(nodes.port, b"pair", 4) for word in (key, 1)))
    rates = {"alone": [], "set": [], "script": []}
    for name in alternating(options.rounds, list(rates)):
        with running(ROWS[name][1], nodes.ports, 20) if name in ROWS else contextlib.nullcontext():
            begun = time.monotonic()
            with Clients(nodes.ports, 1, request, lines=1) as client:
                time.sleep(options.seconds)
            rates[name].append(len(client.replies) / (time.monotonic() - begun))
        errors += client.errors
    alone, beside_writes, beside_scripts = map(statistics.median, rates.values())
    factors = [rate / beside_scripts if beside_scripts else float("inf") for rate in (alone, beside_writes)]
    print("scripts: MSETs per second: %.0f alone, %.0f beside SETs, %.0f beside scripts: %.1f and %.1f times slower" %
          (alone, beside_writes, beside_scripts, *factors))
    return (["scripts slow MSET %.1f times as much as plain writes do; at most 2" % factors[1]] * (factors[1] > 2)
            + error_summary(errors))


class LoopThread(TimedContender):
    """Counts only the processor time of a node's loop thread, which is its main thread."""

    def cpu_seconds(self):
        with open("/proc/{0}/task/{0}/schedstat".format(*self.pids)) as file:
            return int(file.read().split()[0]) / 1e9


def io_threads(cleanup, options):
    nodes = [cluster(cleanup, options, name, 1, name) for name in ("io-threads 1", "io-threads 2")]
    runs = {LoopThread(node.name, node.server, node.ports, node.pids): [] for node in nodes}
    for node in alternating(options.rounds, list(runs)):
        runs[node].append(node.measure_for(options.seconds, ROWS["get"][1], 50))
    direct, threaded = ([statistics.median(column) for column in zip(*each)] for each in runs.values())
    saved = 100 * (1 - threaded[1] / direct[1])
    print("io-threads: %.0f GETs/s at %.2f us of the loop thread; with io-threads 2, %.0f at %.2f us: %.0f %% less" %
          (*direct, *threaded, saved))
    return [] if saved >= 40 else ["the loop thread saves %.0f %%; at least 40" % saved]


def main():
    tests = {test.__name__.replace("_", "-"): test for test in (idle, busy, long, scripts, io_threads)}
    parser = new_parser("--sharding", __doc__, directives=True)
    parser.add_argument("--tests", default=",".join(tests), help="(%(default)s)")
    parser.add_argument("--rounds", type=int, default=3, metavar="N", help="of scripts and io-threads; the median counts (3)")
    parser.add_argument("--seconds", type=float, default=2, help="of each measurement; busy takes three times as long (2)")
    parser.add_argument("--idle-workers", type=int, default=1000, metavar="N", help="(1000)")
    parser.add_argument("--busy-workers", type=int, default=400, metavar="N", help="(400)")
    parser.add_argument("--burners", type=int, default=2 * os.cpu_count(), metavar="N",
                        help="programs that keep the processors busy (two for each)")
    parser.add_argument("--delay", type=float, default=50, metavar="MS",
                        help="a command counts as delayed beyond this, and twice the slowest without a transaction (50)")
    options = parser.parse_args()
    if unknown := set(options.tests.split(",")) - set(tests):
        parser.error("no such test: " + ", ".join(sorted(unknown)))
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
    failures = []
    for name in options.tests.split(","):
        with contextlib.ExitStack() as cleanup:
            try:
                problems = tests[name](cleanup, options)
            except (ConnectionLost, SystemExit) as error:
                problems = [str(error)]
        failures += ["FAILED: %s: %s" % (name, problem) for problem in problems]
        sys.stdout.flush()
    return "\n".join(failures) or 0
