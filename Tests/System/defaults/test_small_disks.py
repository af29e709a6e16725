"""Default settings on disks that are smaller than `wal-max-size`. The `small-disk-*` scenarios have slow followers, too."""

import itertools
import os
import time

import pytest

from ..harness import parallel, run, wait
from ..harness.cluster import Cluster
from ..harness.loading import load, placed
from ..harness.marks import alone, long
from ..harness.resp import call, info
from ..harness.site import PRIVATE_MOUNTS


def on_disks(site, count, megabytes):
    for number in range(1, count + 1):
        run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=%dm" % megabytes, "tmpfs", site.path("n%d" % number))
    return Cluster(site, "dir " + site.path("{name}"), count=count)


def overwrites(data_megabytes, value_bytes):
    """Endless SETs that cycle through the keys. The values repeat too rarely to compress."""
    before, after = placed([b"SET", b"key:@", b"$" * value_bytes])
    head, tail = after.split(b"$" * value_bytes)
    values = itertools.cycle([head + os.urandom(value_bytes) + tail for _ in range(101)])
    keys = itertools.cycle(range(max(1, (data_megabytes << 20) // value_bytes)))
    return (before + b"%012d" % key + value for key, value in zip(keys, values))


def overwrite(site, count, disk_megabytes, data_megabytes, value_bytes, seconds):
    """Writes through every node at full speed: for `seconds`, and at least one and a half times the disk's size."""
    cluster = on_disks(site, count, disk_megabytes)
    end, at_least = time.monotonic() + seconds, (3 * disk_megabytes << 19) // value_bytes // count

    def write(node):
        commands = overwrites(data_megabytes, value_bytes)
        rest = itertools.takewhile(lambda _: time.monotonic() < end, commands)
        load(node.port, itertools.chain(itertools.islice(commands, at_least), rest), window=2)
    parallel(write, cluster.nodes)
    for node in cluster.nodes:
        assert "log-disk-full" not in node.log() and "snapshot-failed" not in node.log(), node.log()[-3000:]
        assert not seconds or "group-split" not in node.log(), "the disk has seemed smaller than it is"
    wait(lambda: all(call(node.port, "SKEIN.HEALTH") == b"$healthy" for node in cluster.nodes), "all nodes have caught up", 60)


@alone
@pytest.mark.parametrize("count, disk, data", [(1, 256, 1), (3, 256, 64)])
def test_overwrites_get_no_error(site, count, disk, data):
    site.in_child(PRIVATE_MOUNTS, overwrite, count, disk, data, 10_000, 0)


@long
@alone
@pytest.mark.parametrize("count, disk, data, value_bytes", [
    (3, 256, 64, 10_000), (1, 256, 64, 1000), (3, 512, 1, 100_000), (3, 1024, 256, 1000), (3, 2048, 512, 10_000)])
def test_ten_minutes_of_overwrites(site, count, disk, data, value_bytes):
    site.in_child(PRIVATE_MOUNTS, overwrite, count, disk, data, value_bytes, 600, seconds=900)


def fill_and_flush(site):
    node = on_disks(site, 1, 300).nodes[0]
    client, value = site.client(node.port), os.urandom(100_000)
    for first in itertools.count(step=20):
        assert first < 4000, "the disk never fills"
        if any("MISCONF" in str(reply) for reply in client.many([["SET", key, value] for key in range(first, first + 20)])):
            break
    assert client("FLUSHALL") == "OK"
    wait(lambda: info(node.port, "persistence")["disk_space"] == "ample", "the space is free again")
    assert set(client.many([["SET", key, value] for key in range(500)])) == {"OK"}


def test_flushall_frees_a_full_disk(site):
    site.in_child(PRIVATE_MOUNTS, fill_and_flush)
