"""A million keys from an RDB file, against `redis-cli --pipe` into the same cluster."""

import argparse
import collections
import contextlib
import os
import subprocess
import time

from Tests.System.harness import TOOL
from Tests.System.harness.nodes import Redis, Skein
from Tests.System.harness.resp import Client, encoded


def speed(cleanup, keys, groups):
    source, skein = Redis(), Skein(3, "--initial-groups", groups, "--auto-split", "no")
    cleanup.callback(source.stop)
    cleanup.callback(skein.stop)
    Client(source.port).many([["DEBUG", "POPULATE", keys], ["SAVE"]])
    commands = os.path.join(source.dir, "commands")
    with open(commands, "wb") as file:
        file.writelines(encoded("SET", "key:%d" % number, "value:%d" % number) for number in range(keys))
    port, seconds = skein.nodes()[-1][1], collections.defaultdict(list)
    client = Client(port)
    for _ in range(3):
        for name, command in {"skein import": [TOOL, "import", os.path.join(source.dir, "dump.rdb"), "-p", str(port)],
                              "redis-cli --pipe": ["redis-cli", "-p", str(port), "--pipe"]}.items():
            client("FLUSHALL")
            time.sleep(1)
            with open(commands, "rb") as file:
                begun = time.monotonic()
                subprocess.run(command, stdin=file, stdout=subprocess.DEVNULL, check=True)
                seconds[name].append(time.monotonic() - begun)
            assert client("DBSIZE") == keys
    print("%d keys, three nodes, %d groups, median of 3: " % (keys, groups)
          + ", ".join("%s %.2f s" % (name, sorted(times)[1]) for name, times in seconds.items()), flush=True)


def main():
    parser = argparse.ArgumentParser(prog="scripts/bench --import", description=__doc__)
    parser.add_argument("--keys", type=int, default=1_000_000, help="(1000000)")
    options = parser.parse_args()
    for groups in 1, 16:
        with contextlib.ExitStack() as cleanup:
            speed(cleanup, options.keys, groups)
