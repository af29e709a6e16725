"""A million keys from an RDB file, against `redis-cli --pipe` into the same cluster; and damaged files, each of which must end in
an error or in a valid import."""

import argparse
import collections
import concurrent.futures
import contextlib
import os
import random
import subprocess
import time

from ..migration.support import Client, Site, binaries, fill
from ..nodes import Redis, Skein
from ..resp import encoded
from ..trials import TOOL, run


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


def mutated(chance, original):
    """The checksum is set to 0, which means none. Otherwise it would find every change, and nothing else would be tested."""
    data = bytearray(original[:-8])
    for _ in range(chance.choice([1, 1, 2, 8])):
        at, length = chance.randrange(9, len(data)), chance.choice([1, 1, 4, 30])
        data[at:at + length] = chance.choice([chance.randbytes(length), bytes([chance.choice([0, 0x7f, 0x80, 0x81, 0xc3, 0xff])]) * length,
                                              bytes([data[at] ^ 1 << chance.randrange(8)]) + data[at + 1:at + length], b""])
    return bytes(data) + bytes(8)


def damage(cleanup, count):
    skein = Skein(1, "--appendfsync", "no")
    cleanup.callback(skein.stop)
    site, originals = Site(skein.dir, cleanup), []
    for reference in binaries():
        source = site.redis(reference)
        fill(source.port, count=200, fields_expire=reference != "redis7")
        Client(source.port).many([["DEL", "long", "many", "wide", "scores"], ["SAVE"]])
        with open(os.path.join(source.dir, "dump.rdb"), "rb") as file:
            originals.append(file.read())

    def attempt(number):
        chance, path = random.Random(number), site.path("%d.rdb" % number)
        with open(path, "wb") as file:
            file.write(mutated(chance, chance.choice(originals)))
        done = subprocess.run([TOOL, "import", path, "-p", str(skein.base), "--merge"], capture_output=True, timeout=60)
        assert done.returncode in (0, 1), "file %d: exit code %d\n%s" % (number, done.returncode, done.stderr.decode(errors="replace"))
        os.unlink(path)
        return "imported" if done.returncode == 0 else "refused before writing" if b"nothing was written" in done.stderr else "refused by the node"

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        print("%d damaged files:" % count, dict(collections.Counter(pool.map(attempt, range(count)))))
    # Reads every value, and writes it again.
    run(TOOL, "export", site.path("all.rdb"), "-p", skein.base)
    run(TOOL, "import", site.path("all.rdb"), "-p", skein.base, "--flush")


def main():
    parser = argparse.ArgumentParser(prog="scripts/bench --import", description=__doc__)
    parser.add_argument("--keys", type=int, default=1_000_000, help="0 leaves the comparison out (1000000)")
    parser.add_argument("--damaged", type=int, default=10_000, metavar="N", help="files (10000)")
    options = parser.parse_args()
    for groups in (1, 16) if options.keys else ():
        with contextlib.ExitStack() as cleanup:
            speed(cleanup, options.keys, groups)
    if options.damaged:
        with contextlib.ExitStack() as cleanup:
            damage(cleanup, options.damaged)
