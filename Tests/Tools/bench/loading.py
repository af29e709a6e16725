"""Shared by the benchmarks: starting servers, waiting for them, and clients that fill them."""

import contextlib
import csv
import socket
import subprocess
import sys
import threading
import time

from ..nodes import Redis, Skein
from ..resp import call, connect, encode, info

BATCH = 500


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


def load(port, commands, window=20):
    """Sends encoded commands in pipelines, as fast as they are answered. Every reply must be one line."""
    client = connect(port)
    answered = threading.Semaphore(window)
    sent, lines, done, refusals = [0], [0], threading.Event(), []

    def drain():
        batches = 0
        while not (done.is_set() and lines[0] == sent[0]):
            data = client.recv(1 << 20)
            if not data or b"-" in data:
                refusals.append(data[:200])
                # This ends the sender, wherever it waits.
                client.shutdown(socket.SHUT_RDWR)
                return answered.release(window)
            lines[0] += data.count(b"\n")
            while batches < lines[0] // BATCH:
                batches += 1
                answered.release()

    reader = threading.Thread(target=drain)
    reader.start()
    batch = []
    with client, contextlib.suppress(BrokenPipeError):
        for command in commands:
            batch.append(command)
            if len(batch) == BATCH:
                sent[0] += BATCH
                answered.acquire()
                client.sendall(b"".join(batch))
                batch = []
        sent[0] += len(batch) + 1
        done.set()
        # One more command, whose reply tells the reader that this is the end.
        client.sendall(b"".join(batch) + encode([b"SET", b"key:000000000000", b"x" * 64]))
        reader.join()
    if refusals or lines != sent:
        sys.exit("bench: the server refused: %r" % refusals)


def numbered(first, last, *words):
    """The same command with consecutive 12-digit numbers in place of its one `@`."""
    before, after = placed(words)
    return (before + b"%012d" % number + after for number in range(first, last))


def placed(words):
    mark = b"@" * 12
    before, after = encode([word.replace(b"@", mark) for word in words]).split(mark)
    return before, after


def random_values(count, size, chance):
    """SETs of the keys big:0 and so on to incompressible values of `size` bytes."""
    before, after = placed([b"SET", b"big:@", b"$" * size])
    head, tail = after.split(b"$" * size)
    return (before + b"%012d" % number + head + chance.randbytes(size) + tail for number in range(count))


def strings(first, last, *more):
    return numbered(first, last, b"SET", b"key:@", b"x" * 64, *more)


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
