"""Pipelines in which reads and writes alternate, through every node and against a redis-server that syncs every
write. Measures how long a hundred pairs of SET and GET take over one connection. Then measures how many commands per
second fifty connections get answered that send sixteen at a time, half of them reads, with some keys much more
popular than others."""

import bisect
import itertools
import random
import selectors
import statistics
import time

from ..nodes import Redis, Skein
from ..resp import connect, encode
from .options import new_parser

VALUE = b"%08d"
SET_REPLY, GET_REPLY = len(b"+OK\r\n"), len(b"$8\r\n12345678\r\n")


def arguments():
    parser = new_parser("--mixed", __doc__)
    parser.add_argument("--rounds", type=int, default=3, help="runs of each; the median counts (3)")
    parser.add_argument("--seconds", type=float, default=4, help="of each run of the second kind (4)")
    parser.add_argument("--keys", type=int, default=10000, help="of the second kind (10000)")
    parser.add_argument("--nodes", type=int, default=3, help="Skein nodes (3)")
    return parser.parse_args()


def exchange(connection, request, length):
    connection.sendall(request)
    reply = b""
    while len(reply) < length:
        received = connection.recv(1 << 20)
        if not received:
            raise SystemExit("the server closed the connection")
        reply += received
    return reply


def pairs(port, times=50, count=100):
    """How many milliseconds `count` pairs of SET and GET take when sent at once; each GET must see its SET."""
    taken = []
    with connect(port, timeout=30) as connection:
        for turn in range(times):
            values = [VALUE % (turn * count + number) for number in range(count)]
            request = b"".join(encode([b"SET", b"pair", value]) + encode([b"GET", b"pair"]) for value in values)
            expected = b"".join(b"+OK\r\n$8\r\n%s\r\n" % value for value in values)
            begun = time.perf_counter()
            reply = exchange(connection, request, len(expected))
            taken.append((time.perf_counter() - begun) * 1000)
            if reply != expected:
                raise SystemExit("a GET did not see the SET before it")
    return statistics.median(taken)


def batches(keys, count=2000, size=16, seed=1):
    """Requests of `size` commands, and the lengths of their replies. Keys follow Zipf's law with exponent 1."""
    draw = random.Random(seed)
    weights = list(itertools.accumulate(1 / rank for rank in range(1, keys + 1)))
    made = []
    for _ in range(count):
        request, length = b"", 0
        for _ in range(size):
            key = b"zipf:%d" % bisect.bisect(weights, draw.random() * weights[-1])
            if draw.random() < 0.5:
                request, length = request + encode([b"GET", key]), length + GET_REPLY
            else:
                request, length = request + encode([b"SET", key, VALUE % 7]), length + SET_REPLY
        made.append((request, length))
    return made


def rate(port, options, made, connections=50, size=16):
    """The number of commands answered per second."""
    with connect(port, timeout=30) as connection:
        for first in range(0, options.keys + 1, 500):
            request = b"".join(encode([b"SET", b"zipf:%d" % key, VALUE % 7]) for key in range(first, first + 500))
            exchange(connection, request, 500 * SET_REPLY)
    selector, left, answered = selectors.DefaultSelector(), {}, 0
    turn = itertools.cycle(made)

    def send(connection):
        request, left[connection] = next(turn)
        connection.sendall(request)

    for _ in range(connections):
        connection = connect(port, timeout=30)
        selector.register(connection, selectors.EVENT_READ)
        send(connection)
    begun = time.perf_counter()
    while time.perf_counter() - begun < options.seconds:
        for key, _ in selector.select(1):
            connection = key.fileobj
            left[connection] -= len(connection.recv(1 << 16))
            if left[connection] < 0:
                raise SystemExit("a reply was longer than it should be: an error?")
            if left[connection] == 0:
                answered += size
                send(connection)
    taken = time.perf_counter() - begun
    for connection in left:
        connection.close()
    return answered / taken


def main():
    options = arguments()
    made = batches(options.keys)
    skein = Skein(options.nodes, parent=options.dir)
    redis = Redis("--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0",
                          parent=options.dir)
    try:
        ports = {"redis": redis.port}
        for number, (_, port) in enumerate(skein.nodes()):
            ports["leader" if number == options.nodes - 1 else "follower %d" % (number + 1)] = port
        results = {name: ([], []) for name in ports}
        for _ in range(options.rounds):
            for name, port in ports.items():
                results[name][0].append(pairs(port))
                results[name][1].append(rate(port, options, made))
        print("%-12s%18s%8s%18s%8s" % ("through", "100 pairs, ms", "ratio", "commands/s", "ratio"))
        base = [statistics.median(values) for values in results["redis"]]
        for name, values in results.items():
            latency, commands = (statistics.median(each) for each in values)
            print("%-12s%18.2f%8.2f%18.0f%8.2f" % (name, latency, latency / base[0], commands, commands / base[1]))
    finally:
        skein.stop()
        redis.stop()
