"""Shared by the benchmarks: starting servers, waiting for them, and clients that fill them."""

import csv
import subprocess
import sys
import threading
import time

from Tests.System.harness.loading import load, numbered
from Tests.System.harness.nodes import Redis, Skein
from Tests.System.harness.resp import call, info


def redis(options):
    """Starts a redis-server without persistence; returns (server, port, pid)."""
    server = Redis(parent=options.dir)
    return server, server.port, server.process.pid


def skein(options, *directives, nodes=1):
    """Starts Skein nodes; returns (server, port, pid), with the port and pid of the leader."""
    server = Skein(nodes, *directives, parent=options.dir)
    port = server.nodes()[-1][1]
    return server, port, server.pids()[port - server.base]


def wait(condition, complaint, seconds=30):
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            sys.exit("bench: " + complaint)
        time.sleep(0.02)


def save(port):
    """Runs BGSAVE and waits until it has finished."""
    call(port, "BGSAVE")
    while info(port, "persistence")["rdb_bgsave_in_progress"] == "1":
        threading.Event().wait(0.05)


def hashes(first, last):
    fields = [part for field in range(10) for part in (b"fld%02d" % field, b"value%05d" % field)]
    return numbered(first, last, b"HSET", b"hsh:@", *fields)


def benchmark(port, requests, *more, test="set", clients=50, pipeline=16, keys=1000000,
              nice=0):
    """Runs redis-benchmark; returns (requests per second, p50, p99, longest ms)."""
    kind = [] if more else ["-t", test]
    done = subprocess.run(["nice", "-n", str(nice), "redis-benchmark", "-p", str(port), *kind, "-c", str(clients), "-P", str(pipeline),
                           "-d", "64", "-r", str(keys), "-n", str(requests), "--csv", *more],
                          capture_output=True, text=True, check=True)
    row = list(csv.DictReader(line for line in done.stdout.splitlines() if line.startswith('"')))[-1]
    return tuple(float(row[column]) for column in ("rps", "p50_latency_ms", "p99_latency_ms", "max_latency_ms"))


def fill(nodes, megabytes=200):
    load(nodes.base, numbered(0, megabytes * 1000, b"SET", b"key:@", b"x" * 1000))
