"""Data that is many times `wal-max-size`. `scripts/bench --gigabytes` measures the same at full size."""

import contextlib
import itertools
import json
import pathlib
import random
import re
import resource
import signal
import time

import pytest

from ..harness import TOOL, repeating, run, same, wait
from ..harness.cluster import Cluster
from ..harness.loading import load, random_values
from ..harness.marks import alone, slow
from ..harness.nodes import cpu_seconds, free_port, is_leader, peak_resident, spawn_node, written_bytes
from ..harness.resp import call, info, table
from ..harness.traffic import Traffic

KEYS = 100_000
DOCUMENT = json.dumps([{"id": number, "n": 0} for number in range(10_000)])
pytestmark = alone


def write_all(port, keys=KEYS):
    load(port, random_values(keys, 1000, random.Random()), window=3)


def test_write_amplification(site):
    [node] = site.cluster(1)
    for passes in 1, 5:
        before = written_bytes(node.process.pid)
        for _ in range(passes):
            write_all(node.port)
        ratio = (written_bytes(node.process.pid) - before) / (passes * KEYS * 1000)
        if not ratio:
            pytest.skip("the temporary directory is not on a disk")
        print("measured: %.2f bytes written per byte of values, in %d passes" % (ratio, passes))
        assert 1 < ratio <= 2.5
    assert int(info(node.port, "persistence")["wal_held_bytes"]) < 3 * KEYS * 1000
    node.client().ok("CONFIG", "SET", "wal-growth-percentage", 0)
    wait(lambda: int(info(node.port, "persistence")["wal_held_bytes"]) <= 16 << 20, "the fixed limit applies")


def test_truncated_group_leaves_the_next_snapshot_to_another(site):
    [node] = site.cluster(1, "wal-growth-percentage 0", "initial-groups 8", "auto-merge no")
    pattern = r"snapshot-durable id=(g\d+)@(\d+).*\n.*log-cut group=\1 after=\2 .*\n.*snapshot-begin id=(g\d+)"
    wait(lambda: write_all(node.port) or len(re.findall(pattern, node.log())) >= 12, "logs are truncated to the newest snapshots", 120)
    assert [group for group, _, successor in re.findall(pattern, node.log()) if successor == group] == []


def test_split_while_snapshots_never_pause(site):
    first = site.cluster(3, "wal-growth-percentage 0")[0]
    write_all(first.port, 60_000)
    with repeating(lambda: write_all(first.port, 20_000), 0):
        first.client().ok("CONFIG", "SET", "split-size", "48mb")
        wait(lambda: len(table(first.port, "SKEIN.GROUPS")) > 1, "the group is split", 20)


def repeat_for(seconds, node, action):
    """The seconds are the node's CPU time."""
    end = cpu_seconds(node.process.pid) + seconds
    while cpu_seconds(node.process.pid) < end:
        action()


def increment_for(seconds, node):
    """Sends slow writes."""
    client = node.client()
    client("JSON.SET", "d", "$", DOCUMENT, "NX")
    [first] = json.loads(client("JSON.GET", "d", "$[7].n")[1:])
    counts = itertools.count(first + 1)
    repeat_for(seconds, node, lambda: same(client("JSON.NUMINCRBY", "d", "$[?(@.id==7)].n", 1), b"$[%d]" % next(counts)))


def test_slow_commands_are_replayed_only_briefly(site):
    [node] = site.cluster(1, "wal-max-size 1gb")
    increment_for(8, node)
    node.kill()
    node.start()
    fields = wait(lambda: (fields := info(node.port, "persistence"))["loading"] == "1" and fields, "it reports the replay")
    assert int(fields["loading_loaded_bytes"]) < int(fields["loading_total_bytes"]) and int(fields["loading_eta_seconds"]) > 0
    assert "% loaded" in run(TOOL, "status", "-p", node.port, code=None)
    assert call(node.port, "GET", "a").startswith(b"-LOADING")
    client = node.client()
    assert all(client("PING").startswith(b"-LOADING") for _ in range(50)), "the replay took fewer than 50 turns of the loop"
    node.logs("load-progress", "seconds_left=")
    node.ready()
    assert node.log().count("load-progress") >= 3
    wait(lambda: increment_for(1, node) or "snapshot-durable id=g1" in node.log(), "a snapshot is written", 180)


@slow
def test_slow_reads_cause_no_snapshot(site):
    [node] = site.cluster(1, "wal-max-size 1gb")
    client = site.client(node.port)
    client("JSON.SET", "d", "$", DOCUMENT)
    repeat_for(30, node, lambda: client.many([["SET", "a", 1], ["JSON.GET", "d", "$[?(@.id==7)].n"]]))
    assert "snapshot-begin id=g1" not in node.log()


@pytest.mark.parametrize("absence", ["restart", "freeze"])
def test_backlog_of_slow_commands_is_reported(site, absence):
    def position(node, name):
        return int(re.search(name + r"=(\d+)", info(node.port, "raft")["raft_group1"])[1])
    absent, _, leader = sorted(site.cluster(3, "wal-max-size 1gb"), key=lambda node: is_leader(node.port))
    absent.stop() if absence == "restart" else absent.process.send_signal(signal.SIGSTOP)
    increment_for(4, leader)
    commit = position(leader, "commit")
    absent.start() if absence == "restart" else absent.process.send_signal(signal.SIGCONT)
    wait(lambda: "loading" in [node["state"] for node in table(leader.port, "SKEIN.NODES")], "the leader knows of the backlog")
    if absence == "restart":
        assert position(absent.ready(), "applied") >= commit
    wait(lambda: call(leader.port, "SKEIN.HEALTH") == b"$healthy", "it has caught up")


def start_with_little_memory(site, kind=resource.RLIMIT_AS):
    port, limit = free_port(), 800 << 20
    spawn_node(site.cleanup, site.dir, "n1", port, preexec_fn=lambda: resource.setrlimit(kind, (limit, limit)))
    wait(lambda: call(port, "SET", "a", 1) == b"+OK", "it serves")
    return port


def test_large_values_take_the_memory_that_they_count(site):
    [node] = site.cluster(1, "raft-log-cache 4mb")
    load(node.port, random_values(3000, 100_000, random.Random()), window=1)
    assert peak_resident(node.process.pid) < 1.3 * int(info(node.port, "memory")["used_memory_dataset"])


def test_small_writes_to_large_values_during_a_snapshot(site):
    # Under an address limit, the heap that old values have once taken lowers the capacity for keys.
    port = start_with_little_memory(site, resource.RLIMIT_DATA)
    client, log = site.client(port), pathlib.Path(site.path("n1.log"))
    keys = 4500
    load(port, random_values(keys, 100_000, random.Random()), window=1)

    def change():
        assert set(client.many([["SETRANGE", "big:%012d" % random.randrange(keys), 5, "x"] for _ in range(250)])) == {100_000}
    with repeating(change, 0):
        assert call(port, "SAVE") == b"+OK"
    assert "snapshot-abandoned" not in log.read_text() and "snapshot-durable id=g1" in log.read_text()


def test_snapshots_in_nearly_full_memory(site):
    port = start_with_little_memory(site)
    with pytest.raises(SystemExit, match="refused"):
        write_all(port, 1_000_000)
    assert "errorstat_OOM" in info(port, "errorstats")
    # Under a limit on addresses, the capacity falls as the heap grows. It is measured once a second, so a fast load overshoots it.
    time.sleep(1.5)
    memory = info(port, "memory")
    keys = int(0.85 * int(call(port, "DBSIZE")[1:]) * min(1, int(memory["dataset_capacity"]) / int(memory["used_memory_dataset"])))
    assert call(port, "FLUSHALL") == b"+OK"
    write_all(port, keys)
    log = pathlib.Path(site.path("n1.log"))
    start = len(log.read_text())
    with repeating(lambda: write_all(port, keys), 0):
        wait(lambda: log.read_text()[start:].count("snapshot-durable id=g1") >= 2, "snapshots are written", 120)
    assert "snapshot-abandoned" not in log.read_text()[start:]


@pytest.mark.parametrize("source", ["leader", "follower", "witness"])
def test_log_is_kept_for_an_absent_voter(site, source):
    cluster = Cluster(site, "wal-max-size 16mb", count=2)
    cluster.start([cluster.new_node()], "join 127.0.0.1:%d" % cluster.port, "witness " + ("yes" if source == "witness" else "no"))
    wait(lambda: cluster.groups()[0]["nodes"] == "1,2,3" and cluster.is_settled(), "the third node votes")
    first, absent, third = cluster.nodes

    def save(*nodes):
        for node in nodes:
            call(node.port, "BGSAVE")
            wait(lambda: info(node.port, "persistence")["rdb_bgsave_in_progress"] == "0", "it has saved", 60)
    write_all(first.port)
    save(*cluster.nodes)
    wait(lambda: int(info(third.port, "persistence")["wal_max_size"]) > 2000 * KEYS, "the limit follows the data")
    absent.stop()
    write_all(first.port, 60_000)
    save(first, third)
    first.client().ok("SET", "last", 1)
    wait(lambda: len(list(pathlib.Path(first.dir).glob("g1-*.snap"))) == 1, "the older snapshot is deleted")
    if source != "leader":
        (third if source == "follower" and cluster.groups()[0]["leader"] == "3" else first).kill()
    absent.start()
    wait(lambda: call(absent.port, "GET", "last") == b"$1", "it has caught up", 60)
    assert "snapshot-receive id=g1" not in absent.ready().log()


def test_maintenance_under_load(site):
    cluster = Cluster(site, "wal-max-size 16mb")
    write_all(cluster.port)
    write_all(cluster.port)
    count = call(cluster.port, "DBSIZE")
    with contextlib.closing(Traffic(cluster, KEYS, 2000)) as traffic:
        for node in cluster.nodes:
            traffic.restart(node, wipes=node.name == "n2")
        assert len(cluster.groups()) == 1
        traffic.grow()
    _, longest, errors = traffic.take()
    print("measured: longest pause during maintenance: %.0f ms" % (1000 * longest))
    assert errors == [] and call(cluster.port, "DBSIZE") == count


def test_huge_pages_end_with_the_load(site):
    [node] = site.cluster(1)
    write_all(node.port, 500_000)
    node.kill()
    client = node.start().ready().client()
    heap = re.findall(r"\[heap\].*?VmFlags:([^\n]*)", pathlib.Path("/proc/%d/smaps" % node.process.pid).read_text(), re.S)
    flags = " ".join(heap).split()
    assert "hg" not in flags and ("nh" in flags or not pathlib.Path("/sys/kernel/mm/transparent_hugepage").exists())
    client.ok("FLUSHALL")
    wait(lambda: int(info(node.port, "memory")["used_memory_rss"]) < 150 << 20, "the memory is returned")
