"""Real nodes whose data is larger than their memory, with RocksDB and with SQLite."""

import contextlib
import glob
import json
import os
import random
import shutil
import signal
import sqlite3
import subprocess
import threading
import time

import pytest

from .harness import GONE, SERVER, TOOL, nodes, run, wait
from .harness.keys import KINDS, Load, build, contents, edits, fill, wait_until_equal, wait_until_sent
from .harness.marks import slow, variants
from .harness.resp import Error

LIMIT = 8 << 20
COUNT = 10000
MARKER = b"MARKER-41c9e07a"


with_engines = variants("engine", ["rocksdb", "sqlite"], slow=["sqlite"])


def tiered(site, count, engine, *directives):
    return site.skein(count, "storage-engine " + engine, "maxmemory %d" % LIMIT, "auto-split no", *directives)


def value(number):
    return MARKER + random.Random(number).randbytes(4000)


def write(client, numbers):
    """Returns the error replies."""
    errors = []
    for at in range(0, len(numbers), 100):
        errors += [reply for reply in client.many([["SET", "k:%d" % n, value(n)] for n in numbers[at:at + 100]]) if reply != "OK"]
    return errors


def verify(client, numbers=range(COUNT)):
    for at in range(0, len(numbers), 100):
        part = numbers[at:at + 100]
        assert client.many([["GET", "k:%d" % n] for n in part]) == [value(n) for n in part], "from k:%d on" % part[0]


def number(client, field):
    return int(client.info("everything")[field])


def save(client):
    client("BGSAVE")
    wait(lambda: number(client, "rdb_bgsave_in_progress") == 0, "the snapshots are written", seconds=60)


def store_files(cluster, node=1):
    return glob.glob("%s/node%d/cold/*" % (cluster.dir, node))


def has_ended(pid):
    try:
        with open("/proc/%d/stat" % pid) as file:
            return file.read().rsplit(") ", 1)[1][0] == "Z"
    except OSError:
        return True


@with_engines
def test_whole_life(site, engine):
    """Five times the memory goes through a snapshot, a split, an export, a backup, a crash, an import and a restore."""
    cluster = tiered(site, 1, engine, "initial-groups 2", "wal-max-size 16mb")
    client = site.client(cluster.base)
    assert write(client, range(COUNT)) == []
    assert number(client, "used_memory_dataset") <= LIMIT and number(client, "cold_bytes") > 4 * LIMIT, client.info("storage")
    save(client)
    run(TOOL, "group", "split", 1, "-p", cluster.base)
    run(TOOL, "export", site.path("export.rdb"), "-p", cluster.base)
    run(TOOL, "backup", site.path("backups"), "-p", cluster.base)
    assert number(client, "cold_cached_bytes") == 0, "values were warmed"
    for key in range(0, COUNT, 50):
        verify(client, [key])
    assert number(client, "storage_blocking_loads") == 0
    verify(client)
    # In a pipeline, a value can go to disk while its read waits behind others.
    assert number(client, "storage_blocking_loads") < COUNT // 20, client.info("storage")
    node, = json.loads(run(TOOL, "status", "-o", "json", "-p", cluster.base))["nodes"]
    assert node["storage"]["misses"] > COUNT // 2 and node["storage"]["load_p99"] > 0, node
    assert engine in run(TOOL, "status", "-p", cluster.base)

    cluster.kill(1)
    cluster.start()
    client = site.client(cluster.base)
    assert number(client, "used_memory_dataset") <= LIMIT
    verify(client)
    client("FLUSHALL")
    wait(lambda: number(client, "cold_values") == 0, "the store is empty")
    run(TOOL, "import", site.path("export.rdb"), "-p", cluster.base)
    verify(client)

    port = nodes.free_port()
    with open(site.path("new.conf"), "w") as file:
        file.write("port %d\ndir %s\nstorage-engine %s\nmaxmemory %d\n" % (port, site.path("new"), engine, LIMIT))
    run(TOOL, "restore", site.path("backups"), "--config", site.path("new.conf"), "--groups", 5)
    assert os.listdir(site.path("new/cold")) == []
    nodes.spawn(site.cleanup, SERVER, site.path("new.conf"), stdout=subprocess.DEVNULL)
    wait(lambda: nodes.call(port, "SKEIN.READY") == b"+OK", "the restored node serves")
    verify(site.client(port))


def test_replica_of_cold_values(site):
    """Values that are sent in pieces and as edits go cold in between."""
    cluster, replica = tiered(site, 1, "sqlite"), site.redis("redis7")
    client = site.client(cluster.base)
    for kind in KINDS:
        build(client, kind, 300, 1000)
    assert write(client, range(3000)) == []
    site.client(replica.port)("REPLICAOF", "127.0.0.1", cluster.base)
    for turn in range(2):
        wait_until_sent(client)
        client.many(edits(turn))
        assert write(client, range(2000)) == []
    wait_until_equal(lambda: contents(cluster.base), lambda: contents(replica.port))


@with_engines
def test_damage(site, engine):
    cluster = tiered(site, 1, engine)
    assert write(site.client(cluster.base), range(COUNT)) == []

    def overwrite():
        for path in store_files(cluster):
            if path.endswith((".sst", ".db")):
                with open(path, "r+b") as file:
                    for offset in range(100000, os.path.getsize(path), 50000):
                        file.seek(offset)
                        file.write(b"damage")

    # SORT cannot load ahead, so it meets the damage in a blocking load.
    site.client(cluster.base)("RPUSH", "numbers", *range(COUNT))
    for harm, use in ((overwrite, verify), (overwrite, lambda client: client("SORT numbers BY nosort GET k:*")),
                      (lambda: shutil.rmtree(cluster.dir + "/node1/cold"), lambda client: write(client, range(COUNT)))):
        pid, failures = cluster.pid(1), sum("the value store has failed" in line for line in cluster.log())
        wait(lambda: any(path.endswith((".sst", ".db")) and os.path.getsize(path) > 1 << 20 for path in store_files(cluster)), "files are written")
        harm()
        try:
            use(site.client(cluster.base))
        except GONE:
            pass
        wait(lambda: has_ended(pid), "the node stops")
        assert sum("the value store has failed" in line for line in cluster.log()) > failures, cluster.log()[-3:]
        cluster.start()
        verify(site.client(cluster.base))
    assert events(site, cluster).count("the value store has failed") >= 3, events(site, cluster)


def events(site, cluster):
    return b"\n".join(line for _, _, line in site.client(cluster.base)("SKEIN.EVENTS")).decode()


def table_files(cluster):
    """The names that RocksDB will give its first table files."""
    return ["%s/node1/cold/%06d.sst" % (cluster.dir, each) for each in range(1, 30)]


def write_in_background(site, cluster, count):
    """The writes may wait for ever, and the node may end."""
    def load():
        with contextlib.suppress(*GONE):
            write(site.client(cluster.base), range(count))
    writer = threading.Thread(target=load, daemon=True)
    writer.start()
    return writer


@with_engines
def test_stall(site, engine):
    cluster = tiered(site, 1, engine)
    client = site.client(cluster.base)
    if engine == "rocksdb":
        # Its first flush blocks while it opens its file.
        for path in table_files(cluster):
            os.mkfifo(path)
    else:
        database = sqlite3.connect(cluster.dir + "/node1/cold/values.db")
        site.cleanup.callback(database.close)
        database.execute("BEGIN IMMEDIATE")
    writer = write_in_background(site, cluster, COUNT * 3 // 2 if engine == "rocksdb" else COUNT // 3)
    cause = "store-stalled engine=%s waits-for=%s" % (engine, "flush" if engine == "rocksdb" else "disk")
    wait(lambda: any(cause in line for line in cluster.log()), "the stall is logged", seconds=60)
    wait(lambda: number(client, "storage_write_stalls") and number(client, "storage_write_stall_usec") >= 1e6 and cause in events(site, cluster),
         "INFO and the events have it")
    if engine == "rocksdb":
        # The flush cannot go on: Debian's build aborts once it has opened a pipe.
        return cluster.kill(1)
    database.rollback()
    writer.join()
    wait(lambda: "store-resumed" in events(site, cluster), "the stall is over")
    assert number(client, "storage_errors") == 0


def test_failed_flush_of_rocksdb(site):
    cluster = tiered(site, 1, "rocksdb")
    pid = cluster.pid(1)
    for path in table_files(cluster):
        os.symlink("no/such/folder", path)
    write_in_background(site, cluster, COUNT)
    wait(lambda: has_ended(pid), "the node stops", seconds=60)
    cluster.start()
    assert "the value store has failed: RocksDB: IO error" in events(site, cluster), events(site, cluster)


def on_small_disk(site, engine, megabytes, *directives):
    """A node whose store has a file system of its own; None if none can be mounted."""
    cluster = tiered(site, 1, engine, *directives)
    cluster.kill(1)
    cold = cluster.dir + "/node1/cold"
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=%dm" % megabytes, "skein", cold], capture_output=True).returncode != 0:
        assert not os.environ.get("SKEIN_REQUIRE_ALL"), "a small file system cannot be mounted"
        return None
    site.cleanup.callback(subprocess.run, ["umount", "--lazy", cold])
    cluster.start()
    return cluster


@slow
@with_engines
def test_shrinking_on_full_disk(site, engine):
    """Each LPOP is accepted, and makes a new version of a whole list that must go somewhere."""
    if not (cluster := on_small_disk(site, engine, 400, "request-timeout 60000")):
        pytest.skip("a small file system cannot be mounted here")
    client, count = site.client(cluster.base), 0
    while client.many([["RPUSH", count, "a", "b", *map(value, range(100))]]) == [102]:
        count += 1
        assert count < 1000, "the disk never fills"
    for element in b"a", b"b":
        assert client.many([["LPOP", key] for key in range(count)]) == [element] * count
        assert number(client, "storage_buffer_bytes") < 40 << 20, client.info("storage")
    assert client.many([["LINDEX", key, 99] for key in range(count)]) == [value(99)] * count

    assert client("DEL", *range(count - 40, count)) == 40
    # Somebody else takes even the reserve. The new versions have nowhere to go, and must not pile up.
    run("dd", "if=/dev/zero", "of=%s/node1/cold/filler" % cluster.dir, "bs=1M", code=1)
    keys = range(80)
    assert client.many([["LPOP", key] for _ in range(3) for key in keys]) == [value(n) for n in range(3) for _ in keys]
    assert number(client, "storage_buffer_bytes") < 40 << 20, client.info("storage")
    os.remove(cluster.dir + "/node1/cold/filler")
    wait(lambda: number(client, "used_memory_dataset") < 1.5 * LIMIT, "the values have left memory", seconds=40)


def test_values_outgrow_the_bound(site):
    """Strings just below the size that may be spilled get a few bytes each."""
    cluster, start = tiered(site, 1, "sqlite", "request-timeout 60000"), random.randbytes(1114000)
    client, keys = site.client(cluster.base), range(60)
    for key in keys:
        client("SET", key, start)
    assert client.many([["APPEND", key, "x" * 200] for key in keys]) == [len(start) + 200] * len(keys)
    assert number(client, "used_memory_dataset") < 2 * LIMIT, client.info("memory")
    save(client)
    assert all(client("GET", key) == start + b"x" * 200 for key in keys)


@with_engines
def test_full_disk(site, engine):
    if not (cluster := on_small_disk(site, engine, 160)):
        pytest.skip("a small file system cannot be mounted here")
    client, count, cold = site.client(cluster.base), 0, cluster.dir + "/node1/cold"
    while not (errors := write(client, range(count, count + 100))):
        count += 100
        assert count < 50000, "the disk never fills"
    assert errors[0].startswith("MISCONF") and "No space left" in errors[0], errors[0]
    assert client.info("storage")["storage_status"] == "full"
    assert number(client, "used_memory_dataset") < 1.5 * LIMIT
    verify(client, range(count))
    assert client("DEL", *["k:%d" % n for n in range(1000, count)]) == count - 1000
    wait(lambda: client.info("storage")["storage_status"] == "ok", "deletions have freed space", seconds=40)
    wait(lambda: not write(client, range(1000, 1001)), "writes resume")
    assert write(client, range(1000, 5000)) == []
    verify(client, range(5000))

    # Somebody else takes even the reserve, and gives it back.
    run("dd", "if=/dev/zero", "of=%s/filler" % cold, "bs=1M", code=1)
    assert client("DEL", *["k:%d" % n for n in range(4000)]) == 4000
    assert write(client, range(4000))[0].startswith("MISCONF")
    os.remove(cold + "/filler")
    wait(lambda: not write(client, range(4000)), "writes resume", seconds=40)
    verify(client, range(5000))


@with_engines
def test_disk_taken_by_others(site, engine):
    """Without a single free block, even the engine's housekeeping fails, again and again."""
    if not (cluster := on_small_disk(site, engine, 160)):
        pytest.skip("a small file system cannot be mounted here")
    client, cold = site.client(cluster.base), cluster.dir + "/node1/cold"
    assert write(client, range(5000)) == []
    run("dd", "if=/dev/zero", "of=%s/filler" % cold, "bs=1M", code=1)
    wait(lambda: write(client, range(5000, 5500)), "writes are refused")
    for key in range(60):
        assert client("DEL", "k:%d" % key) == 1
        time.sleep(0.1)
    verify(client, range(60, 5000))
    # RocksDB aborts after a line of its info log has failed, which takes a full last block. So it must write none.
    assert not os.path.exists(cold + "/LOG") or os.path.getsize(cold + "/LOG") == 0
    os.remove(cold + "/filler")
    wait(lambda: not write(client, range(500)), "writes resume", seconds=40)
    verify(client, range(5000))


@with_engines
def test_few_descriptors(site, engine):
    """The usual limit of 1024 open files leaves most of them to the clients."""
    port = nodes.free_port()
    # Root could raise the hard limit again.
    unprivileged = ["setpriv", "--bounding-set", "-sys_resource"] if os.getuid() == 0 else []
    nodes.spawn(site.cleanup, "prlimit", "--nofile=1024", *unprivileged, SERVER, "--port", str(port), "--dir", site.path("node"),
                "--storage-engine", engine, "--maxmemory", str(LIMIT), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    wait(lambda: nodes.call(port, "SKEIN.READY") == b"+OK", "the node serves")
    client = site.client(port)
    allowed = number(client, "maxclients")
    assert 700 < allowed < 1000, allowed
    # These take the descriptors that the store must do without.
    for _ in range(allowed - 2):
        assert site.client(port)("PING") == "PONG"
    assert write(client, range(COUNT)) == []
    verify(client)


def test_maximum_size(site):
    client = site.client(tiered(site, 1, "sqlite", "storage-max-size 16mb").base)
    errors = write(client, range(COUNT))
    assert errors and all(isinstance(error, Error) and error.startswith("OOM") for error in errors), errors[:1]
    assert 5000 < client("DBSIZE") < 6500
    report = run(TOOL, "status", "-p", client.port, code=1)
    assert "storage-max-size is reached" in report and "writes refused (memory-full)" in report, report
    client("CONFIG SET maxmemory-policy allkeys-lru")
    assert write(client, range(COUNT)) == []
    assert number(client, "evicted_keys") > 0 and number(client, "cold_bytes") < 17 << 20


def test_values_too_small(site):
    cluster = tiered(site, 1, "sqlite")
    client = site.client(cluster.base)
    for start in range(0, 100000, 1000):
        last = client.many([["SET", number, "x" * 100] for number in range(start, start + 1000)])[-1]
    assert last.startswith("OOM"), last
    assert client.info("storage")["storage_status"] == "nothing-to-spill"
    assert any("memory-full reason=nothing-to-spill" in line for line in cluster.log())
    before = nodes.cpu_seconds(cluster.pid(1))
    time.sleep(1)
    assert nodes.cpu_seconds(cluster.pid(1)) < before + 0.3, "it keeps looking for values"


@slow
def test_rolling_switch(site):
    """Each node gets another engine under a load of all types, and none of them loses the state."""
    cluster = site.skein(3, "initial-groups 4", "debug-spill-everything yes")
    fill(cluster.base)
    load = Load(site, cluster.ports[2])
    for node, engine in (1, "rocksdb"), (2, "sqlite"), (3, "rocksdb"), (1, "memory"):
        cluster.send_signal(node, signal.SIGTERM)
        wait(lambda: has_ended(cluster.pid(node)), "the node stops")
        with open("%s/node%d.conf" % (cluster.dir, node), "a") as file:
            file.write("storage-engine %s\n" % engine)
        cluster.start_node(node)
        wait(lambda: nodes.call(cluster.ports[node - 1], "PING") == b"+PONG", "the node serves")
        run(TOOL, "status", "--wait", "-p", cluster.ports[node - 1])
        load.write_more()
        assert site.client(cluster.ports[node - 1]).info("storage")["storage_engine"] == engine
    load.stop()
    assert store_files(cluster, 1) == []
    for port in cluster.ports:
        site.client(port)("CONFIG SET follower-reads yes")
    for port in cluster.ports[1:]:
        wait_until_equal(lambda: contents(cluster.base), lambda: contents(port))
        assert number(site.client(port), "storage_loads") > 100
    assert not [line for line in cluster.log() if "diverge" in line]


@with_engines
def test_encryption(site, engine):
    def plaintext(cluster):
        assert write(site.client(cluster.base), range(COUNT)) == []
        verify(site.client(cluster.base))
        cluster.kill(1)
        found = 0
        for path in store_files(cluster):
            with open(path, "rb") as file:
                found += file.read().count(MARKER)
        return found

    run(TOOL, "secret", "new", site.path("data.key"))
    assert plaintext(tiered(site, 1, engine)) > 0
    assert plaintext(tiered(site, 1, engine, "encryption-key-file " + site.path("data.key"))) == 0
