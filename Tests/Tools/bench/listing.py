"""The index of names (ordered-index) on one node: what it costs in memory and SET rate, how long others wait while all
keys are listed in pages, and how long a split of the group takes with it."""

import time

from ..resp import Connection, call, info, table
from .loading import benchmark, load, skein, strings, wait
from .options import new_parser


def arguments():
    parser = new_parser("--listing", __doc__)
    parser.add_argument("--keys", type=int, default=1000000, help="(1000000)")
    return parser.parse_args()


def longest_turn(port, action):
    """How long the node answered nobody during `action`, at most."""
    call(port, "CONFIG", "RESETSTAT")
    action()
    figures = info(port, "everything")
    return "longest turn %.1f ms (processor time %.1f ms)" % (
        int(figures["eventloop_duration_max"]) / 1000, int(figures["eventloop_cpu_max"]) / 1000)


def list_all(port, keys):
    connection, start, count, begun = Connection("127.0.0.1", port), b"key:", 0, time.monotonic()
    while names := connection.call([b"SKEIN.RANGE", start, b"key;"])[1]:
        start, count = names[-1][1:] + b"\0", count + len(names)
    assert count == keys, "%d of %d keys were listed" % (count, keys)
    print("   %d keys listed in %.1f s" % (count, time.monotonic() - begun))


def split(port):
    call(port, "SKEIN.SPLIT", "1")
    wait(lambda: [group["state"] for group in table(port, "SKEIN.GROUPS")] == ["settled"] * 2, "the group is not split")
    # The index is divided afterwards.
    time.sleep(3)


def main():
    options = arguments()
    for index in "no", "yes":
        server, port, _ = skein(options, "--ordered-index", index)
        try:
            rate = benchmark(port, options.keys // 2, keys=1000 * options.keys)[0]
            call(port, "FLUSHALL")
            load(port, strings(0, options.keys))
            used = int(info(port, "memory")["used_memory_dataset"])
            print("ordered-index %s: %.1f bytes per key, %d SETs of new keys per second (-P 16)" %
                  (index, used / options.keys, rate))
            if index == "yes":
                print("   listing: " + longest_turn(port, lambda: list_all(port, options.keys)))
            print("   split: " + longest_turn(port, lambda: split(port)))
        finally:
            server.stop()
