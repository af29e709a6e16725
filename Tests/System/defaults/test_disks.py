"""Disks that are slow, hang or are small, under real processes. `DiskHealthTests` has many more states, with simulated disks."""

import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import time

import pytest

from ..harness import TOOL, repeating, run, wait
from ..harness.cluster import Cluster
from ..harness.loading import load, random_values
from ..harness.marks import alone, slow, variants
from ..harness.resp import call, info
from ..harness.site import PRIVATE_MOUNTS


def status(cluster):
    return json.loads(subprocess.run([TOOL, "status", "-p", str(cluster.port), "-o", "json"], capture_output=True).stdout)


def row(cluster, node):
    return next(each for each in status(cluster)["nodes"] if each["name"] == node.name)


def impair_leader(site, fault, *directives, count):
    cluster = Cluster(site, *directives, count=count, environment=site.faulty_disks())
    cluster.tool("status", "--wait")
    leader = next(node for node in cluster.nodes if row(cluster, node)["leads"])
    open("%s.%s" % (leader.dir, fault), "w").close()
    del cluster.serving[leader]
    return cluster, leader


def test_elections_while_all_disks_are_slow(site):
    cluster, leader = impair_leader(site, "busy", "initial-groups 4", count=3)
    for node in cluster.serving:
        open(node.dir + ".busy", "w").close()
    wait(lambda: all(node["state"] == "disk-slow" for node in status(cluster)["nodes"]), "all disks count as slow", 20)
    leader.kill()
    wait(lambda: all(call(cluster.port, "SET", key, 1) == b"+OK" for key in "abcd"), "every group serves", 45)


@pytest.mark.parametrize("pattern, is_moved", [("wal-*", False), ("wal-*.log", True), ("wal-state-*", False)])
def test_deleted_log(site, pattern, is_moved):
    cluster = Cluster(site)
    node = cluster.nodes[1]
    for file in list(pathlib.Path(node.dir).glob(pattern)):
        if is_moved:
            file.rename(node.dir + "." + file.name)
        else:
            file.unlink()
    wait(lambda: row(cluster, node)["state"] == "files-deleted", "the status warns", 15)
    assert not status(cluster)["safe_to_stop_a_node"] and call(node.port, "SKEIN.HEALTH") == b"$degraded"
    assert "files-deleted" in node.log() and "3 of 3 nodes up" in run(TOOL, "status", "-p", node.port, code=None)


def fill_disk_beside_idle_node(site):
    node = site.node("n1")
    os.mkdir(node.dir)
    run("mount", "-t", "tmpfs", "-o", "size=64m", "none", node.dir)
    client = node.start().ready().client()
    wait(lambda: int(info(node.port, "persistence")["disk_reserve_bytes"]) > 0, "its files are allocated")
    run("dd", "if=/dev/zero", "bs=1M", "of=%s/other" % node.dir, code=1)
    wait(lambda: "disk-low" in run(TOOL, "status", "-p", node.port, code=None), "the status warns", 15)
    os.remove(node.dir + "/other")
    wait(lambda: client("SKEIN.HEALTH") == b"$healthy", "the warning ends", 15)


def test_full_disk_shows_before_a_write_fails(site):
    site.in_child(PRIVATE_MOUNTS, fill_disk_beside_idle_node)


def outgrow_the_disk_with_the_log(site):
    node = site.node("n1", "wal-max-size 1gb")
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=600m", "tmpfs", node.dir)
    client, value = node.start().ready().client(), os.urandom(1 << 20)
    for _ in range(20):
        client.ok("SET", "a", value)
    run("dd", "if=/dev/zero", "bs=1M", "of=%s/other" % node.dir, code=1)
    wait(lambda: [client("SET", "a", value) for _ in range(2)] and "log-disk-low" in node.log(), "the disk is short of space", 60)
    wait(lambda: info(node.port, "persistence")["disk_space"] == "ample", "the released log is reused")
    client.ok("SET", "a", 1)


def test_released_log_frees_a_full_disk(site):
    site.in_child(PRIVATE_MOUNTS, outgrow_the_disk_with_the_log)


def test_leader_with_slow_syncs(site):
    cluster, leader = impair_leader(site, "slow", count=3)
    wait(lambda: (found := row(cluster, leader))["state"] == "disk-slow" and not found["leads"], "it has stepped down", 15)
    assert not status(cluster)["safe_to_stop_a_node"] and "disk-slow=1" in info(leader.port, "raft")["raft_health_warnings"]
    os.remove(leader.dir + ".slow")
    cluster.tool("status", "--wait", "--timeout", "30")


def test_snapshot_that_hangs(site):
    limit = 16 << 20
    cluster, hung = impair_leader(site, "hung", "wal-max-size %d" % limit, "node-replace-after 3", "auto-split no", count=4)
    client = site.client(cluster.port)

    def write():
        assert set(client.many([["SET", number, os.urandom(50_000)] for number in range(20)])) == {"OK"}
    # The leader soon holds writes back for its snapshot, long before its disk counts as stalled.
    for _ in range(28):
        write()

    def is_replaced():
        write()
        assert max(int(info(node.port, "persistence")["wal_held_bytes"]) for node in cluster.serving) < 3 * limit
        return (found := row(cluster, hung))["state"] == "disk-stalled" and not found["replicas"]
    wait(is_replaced, "the node is replaced", 60)


def overwrite(client, megabytes, pause=0.1, data=100):
    """Cycles through `data` megabytes of keys."""
    for first in range(0, megabytes * 100, 100):
        assert set(client.many([["SET", number % (100 * data), os.urandom(10_000)] for number in range(first, first + 100)])) == {"OK"}
        time.sleep(pause)


def share_one_disk(site):
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=600m", "tmpfs", site.path("disk"))
    overwrite(site.client(Cluster(site, "dir " + site.path("disk/{name}"), "wal-max-size 16mb").port), 250, 0.15)


@slow
def test_three_nodes_on_one_disk(site):
    site.in_child(PRIVATE_MOUNTS, share_one_disk)


def on_small_disks(site, megabytes, *directives):
    """Three nodes, with disks of these sizes."""
    for number, size in enumerate(megabytes, 1):
        run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=%dm" % size, "tmpfs", site.path("n%d" % number))
    return Cluster(site, "dir " + site.path("{name}"), "wal-max-size 16mb", *directives)


def has_run_out_of_space(cluster):
    return any(text in node.log() for node in cluster.nodes for text in ("snapshot-failed", "log-disk-full"))


def grow_while_a_voter_is_down(site):
    cluster = on_small_disks(site, [400] * 3)
    cluster.tool("status", "--wait")
    cluster.nodes[2].stop()
    client = site.client(cluster.port)
    overwrite(client, 300, 0.12, data=200)
    cluster.nodes[2].start()
    cluster.tool("status", "--wait", "--timeout", "90")
    assert not has_run_out_of_space(cluster)


@slow
def test_data_outgrows_one_group_while_a_voter_is_down(site):
    site.in_child(PRIVATE_MOUNTS, grow_while_a_voter_is_down)


def catch_up_on_the_smallest_disk(site):
    cluster = on_small_disks(site, [900, 900, 360], "auto-split no")
    client, node = site.client(cluster.port), cluster.nodes[2]
    overwrite(client, 130, 0.06)
    node.stop()
    overwrite(client, 175, 0.04)
    node.start()
    overwrite(client, 60, 0.3)
    cluster.tool("status", "--wait", "--timeout", "30")
    assert not has_run_out_of_space(cluster)


@slow
def test_backlog_fits_the_followers_disk(site):
    site.in_child(PRIVATE_MOUNTS, catch_up_on_the_smallest_disk)


def freeze_the_receiver(site):
    cluster = on_small_disks(site, [380] * 3, "auto-split no")
    client, node = site.client(cluster.port), cluster.nodes[2]
    node.stop()
    overwrite(client, 150, 0.02)
    node.start()
    end = time.monotonic() + 60
    while "snapshot-receive id=g1" not in node.log():
        assert time.monotonic() < end, "no snapshot is sent"
    node.process.send_signal(signal.SIGSTOP)
    free = []
    with repeating(lambda: free.extend(shutil.disk_usage(site.path(name)).free for name in ("n1", "n2")), 0.02):
        overwrite(client, 400, 0.04)
    assert min(free) > 30 << 20, "only %d bytes were free" % min(free)
    node.process.send_signal(signal.SIGCONT)
    wait(lambda: overwrite(client, 5, 0.04) or cluster.is_settled(), "it catches up under load", 60)
    assert not has_run_out_of_space(cluster)


@slow
def test_frozen_receiver_fills_no_disk(site):
    site.in_child(PRIVATE_MOUNTS, freeze_the_receiver)


def fill_small_disks(site):
    cluster = on_small_disks(site, [150] * 3, "initial-groups 8", "merge-after 1")
    client = site.client(cluster.port)
    # Merged groups keep the WAL for `request-timeout`, in which this load would take a third of such a tiny disk.
    overwrite(client, 36)
    wait(lambda: len(cluster.groups()) < 8 and cluster.is_settled(), "the small groups have merged", 60)
    for _ in range(3):
        overwrite(client, 80)
        time.sleep(3)
    assert max(int(group["bytes"]) for group in cluster.groups()) < 25 << 20


@slow
def test_groups_stay_small_enough_for_the_disks(site):
    site.in_child(PRIVATE_MOUNTS, fill_small_disks)


def fill_the_disk_briefly(site):
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=1200m", "tmpfs", site.path("disk"))
    cluster = Cluster(site, "dir " + site.path("disk/{name}"), "merge-after 1", "wal-max-size 16mb")
    overwrite(site.client(cluster.port), 30)
    other = site.path("disk/other")
    run("fallocate", "-l", str(shutil.disk_usage(site.path("disk")).free - (60 << 20)), other)
    wait(lambda: len(cluster.groups()) > 1, "the group has split", 30)
    os.remove(other)
    wait(lambda: len(cluster.groups()) == 1, "the groups have merged", 150)


@slow
def test_idle_groups_merge_when_the_disk_has_room_again(site):
    site.in_child(PRIVATE_MOUNTS, fill_the_disk_briefly)


def write_at_full_speed(site, *megabytes):
    """Loads 300 MB, and overwrites them."""
    cluster = on_small_disks(site, megabytes)
    cluster.tool("status", "--wait")
    for _ in range(2):
        load(cluster.port, random_values(30_000, 10_000, random.Random()), window=1)
    assert not has_run_out_of_space(cluster)


@alone
@variants("megabytes", [(540, 540, 540), (2700, 2700, 700)], slow=[(2700, 2700, 700)])
def test_burst_leaves_space_for_snapshots(site, megabytes):
    site.in_child(PRIVATE_MOUNTS, write_at_full_speed, *megabytes)


def write_after_a_backup(site):
    node = site.node("n1", "initial-groups 4", "auto-merge no", "auto-split no")
    run("mount", "--mkdir", "-t", "tmpfs", "-o", "size=230m", "tmpfs", node.dir)
    client = site.client(node.start().ready().port)
    overwrite(client, 100, 0.02)
    run(TOOL, "backup", site.path("backups"), "-p", node.port)
    overwrite(client, 100, 0.05)
    assert "log-disk-low" not in node.log() and "snapshot-failed" not in node.log()


def test_files_kept_for_a_backup_do_not_fill_the_disk(site):
    site.in_child(PRIVATE_MOUNTS, write_after_a_backup)
