"""Load that runs for a given time instead of a given number of requests, so that a slow server takes no longer."""

import concurrent.futures
import contextlib
import statistics
import subprocess
import sys
import tempfile
import time
from typing import NamedTuple

from Tests.System.harness.loading import Clients, load, numbered
from Tests.System.harness.nodes import spawn
from Tests.System.harness.resp import info
from .loading import wait
from .throughput import VALUE, Contender

KEYS = 100_000
KEY = "small:__rand_int__"  # redis-benchmark draws a number below KEYS for each occurrence
WARM_UP_SECONDS = 0.3
# Requests complete in waves of up to all those in flight. A run with fewer waves is extended, or one more would distort it.
WAVES_MIN = 10


def fill_keys(port):
    """Sets every key that `KEY` can stand for."""
    load(port, numbered(0, KEYS, b"SET", b"small:@", VALUE.encode()))


class Workload(NamedTuple):
    """`command` is sent by redis-benchmark. With a `request` of several commands, whose reply has `lines` lines, it only
    names the one to count. `clients` are for all nodes together; None leaves the number to the caller. A `start(cleanup, clients,
    errors)` replaces redis-benchmark, and returns the processes that it has started."""
    command: list
    pipeline: int = 1
    clients: int = None
    request: bytes = None
    lines: int = 0
    start: object = None


@contextlib.contextmanager
def running(workload, ports, clients):
    """Keeps up the load during the `with` block. Exits if a client got an error."""
    clients = workload.clients or clients
    if workload.request:
        with Clients(ports, clients, workload.request, workload.lines) as generator:
            yield
        if generator.errors:
            sys.exit("bench: %d errors, first: %s" % (len(generator.errors), generator.errors[0]))
        return
    with contextlib.ExitStack() as cleanup:
        errors = cleanup.enter_context(tempfile.TemporaryFile("w+"))
        processes = workload.start(cleanup, clients, errors) if workload.start else [
            spawn(cleanup, "redis-benchmark", "-p", str(port), "-c", str(len(range(number, clients, len(ports)))),
                  "-P", str(workload.pipeline), "-r", str(KEYS), "-n", "2000000000", "--csv", *workload.command,
                  stdout=subprocess.DEVNULL, stderr=errors)
            for number, port in enumerate(ports[:clients])]
        try:
            yield
        finally:
            # It ends at the first error reply.
            if any(process.poll() is not None for process in processes):
                errors.seek(0)
                sys.exit("bench: redis-benchmark %s failed:\n%s" % (workload.command[0], errors.read()))


class TimedContender(Contender):
    """Servers with clients on all of `ports`."""

    def __init__(self, name, server, ports, pids):
        super().__init__(name, server, ports[0], pids)
        self.ports = ports

    def calls(self, command):
        """For each port: how often its clients have sent the command, and when that was read."""
        def count(port):
            line = info(port, "commandstats").get("cmdstat_" + command.lower(), "calls=0")
            return int(line.split(",")[0].split("=")[1])
        # All at once, since each busy node takes a while to reply.
        with concurrent.futures.ThreadPoolExecutor(len(self.ports)) as pool:
            return list(pool.map(lambda port: (count(port), time.monotonic()), self.ports))

    def measure_for(self, seconds, workload, clients):
        """Returns (requests per second, CPU microseconds per request)."""
        command = workload.command[0]
        idle, in_flight = self.calls(command), (workload.clients or clients) * workload.pipeline

        def sent_since(earlier):
            return sum(now[0] - then[0] for then, now in zip(earlier, self.calls(command)))
        with running(workload, self.ports, clients):
            wait(lambda: sent_since(idle) > in_flight, "%s executes no %s" % (self.name, command))
            time.sleep(WARM_UP_SECONDS)
            first, used, begun = self.calls(command), self.cpu_seconds(), time.monotonic()
            time.sleep(seconds)
            time.sleep(seconds * min(3, max(0, WAVES_MIN * in_flight / max(1, sent_since(first)) - 1)))
            cores = (self.cpu_seconds() - used) / (time.monotonic() - begun)
            rate = sum((calls - before) / (now - then) for (before, then), (calls, now) in zip(first, self.calls(command)))
        return rate, cores / rate * 1e6 if rate else float("inf")


def alternating(rounds, contenders):
    """Each contender once per round, in reverse order every other round, so that a drift of the machine favours none."""
    return [contender for number in range(rounds) for contender in contenders[::-1 if number % 2 else 1]]


def take_turns(rounds, contenders, measure):
    """By contender, what `measure(contender)` returned in each round."""
    runs = {contender: [] for contender in contenders}
    for contender in alternating(rounds, contenders):
        runs[contender].append(measure(contender))
    return runs


def medians_of(runs):
    """By contender, the median of each metric of `take_turns`."""
    return {contender: [statistics.median(column) for column in zip(*rounds)] for contender, rounds in runs.items()}
