"""A merge on a disk that has no space for the merged group's snapshot."""

import os
import shutil
import subprocess
import time

import pytest

from ..harness import wait
from ..harness.cluster import Node
from ..harness.resp import Error


def test_deleting_keys_ends_a_merge_on_a_full_disk(site):
    node = Node(site, "full", "initial-groups 2", "auto-split no", "wal-max-size 64mb", "request-timeout 2000")
    os.mkdir(node.dir)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m", "skein", node.dir], capture_output=True).returncode != 0:
        assert not os.environ.get("SKEIN_REQUIRE_ALL"), "a small file system cannot be mounted"
        pytest.skip("a small file system cannot be mounted here")
    site.cleanup.callback(subprocess.run, ["umount", "--lazy", node.dir])
    client = site.client(node.start().wait_until_serving().port)

    def writes(number):
        return not isinstance(client("SET", number, os.urandom(100_000)), Error)

    def failures():
        with open(node.dir + ".log") as log:
            return log.read().count("snapshot-failed id=g3")

    def is_settled():
        free = shutil.disk_usage(node.dir).free
        time.sleep(0.5)
        return client.info("persistence")["rdb_bgsave_in_progress"] == "0" and shutil.disk_usage(node.dir).free == free

    assert all(map(writes, range(360))), "the disk is full too early"
    wait(is_settled, "the snapshots that these writes have caused are written")
    with open(node.dir + "/ballast", "w") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(node.dir).free - (5 << 20))
    wait(lambda: client("SKEIN.MERGE", 1, 2) == 0, "the node counts the ballast as space of its own")
    wait(failures, "the first snapshot fails")
    assert not all(map(writes, range(360))), "the disk never fills"
    assert client("DEL", *range(360)) == 360
    wait(lambda: client.info("raft")["raft_groups_retired"] == "0" and writes(0), "the merge ends, and frees the log", 45)
