"""A damaged RDB file must end in an error or in a valid import."""

import collections
import concurrent.futures
import os
import random
import subprocess

import pytest

from ..harness import TOOL, run
from ..harness.keys import fill
from ..harness.marks import long, slow
from ..harness.nodes import references
from ..harness.resp import Client


def mutated(chance, original):
    """The checksum is set to 0, which means none. Otherwise it would find every change, and nothing else would be tested."""
    data = bytearray(original[:-8])
    for _ in range(chance.choice([1, 1, 2, 8])):
        at, length = chance.randrange(9, len(data)), chance.choice([1, 1, 4, 30])
        data[at:at + length] = chance.choice([chance.randbytes(length), bytes([chance.choice([0, 0x7f, 0x80, 0x81, 0xc3, 0xff])]) * length,
                                              bytes([data[at] ^ 1 << chance.randrange(8)]) + data[at + 1:at + length], b""])
    return bytes(data) + bytes(8)


@pytest.mark.parametrize("count", [pytest.param(200, marks=slow), pytest.param(10_000, marks=long)])
def test_random_damage(site, count):
    skein, originals = site.skein(1, "appendfsync no", "allow-write-loss yes"), []
    for reference in references():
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
