"""Imports, exports and backups against the events of the table in Tests/README.md that no other test has."""

import os
import threading

from ..harness import TOOL, run, wait
from ..harness.keys import Load, contents, fill, wait_until_equal, wait_until_sent
from .test_caching import write
from .test_import_ends import expect_end, following
from .test_importing import cut_over


def split_and_move(skein):
    """Splits the only group of four nodes, and moves both halves off the leader."""
    leader = skein.leader()
    run(TOOL, "group", "split", 1, "-p", skein.base)
    run(TOOL, "node", "drain", "n%d" % leader, "-p", skein.base)


def test_import_while_groups_split_and_move(site):
    source, skein = site.redis("redis7"), site.skein(4, "auto-split no")
    fill(source.port, count=1000)
    load, url = Load(site, source.port), "redis://127.0.0.1:%d" % source.port
    importer = site.tool("import", url, "-p", skein.base)
    importer.wait_for("in sync")
    split_and_move(skein)
    load.write_more(500)
    assert importer.process.poll() is None and "warning" not in importer.output(), importer.output()
    importer.kill()
    cut_over(site, url, skein.base)
    load.stop()
    wait_until_equal(lambda: contents(skein.base), lambda: contents(source.port))


def test_import_into_full_memory(site):
    """The source outgrows the cluster. Nothing is evicted, and the import goes on once there is memory."""
    skein = site.skein(1, "maxmemory 2mb", "maxmemory-policy allkeys-lru")
    source, url, importer = following(site, skein)
    theirs, ours = site.client(source.port), site.client(skein.base)
    write(theirs, "more", 4000)
    importer.wait_for("OOM")
    importer.kill()
    assert ours.info("stats")["evicted_keys"] == "0"
    ours("CONFIG SET maxmemory 0")
    run(TOOL, "import", url, "-p", skein.base, "--cut-over")
    assert contents(skein.base) == contents(source.port)


def test_import_by_a_revoked_user(site):
    skein = site.skein(1)
    ours = site.client(skein.base)
    ours("ACL SETUSER importer on >secret ~* +@all")
    source, _, importer = following(site, skein, "--user", "importer", "-a", "secret")
    ours("ACL SETUSER importer resetkeys")
    site.client(source.port)("FLUSHALL")
    expect_end(importer, "NOPERM")
    assert ours("DBSIZE") == 101


def test_export_while_groups_split_and_move(site):
    skein, replica = site.skein(4, "auto-split no"), site.redis("redis7")
    fill(skein.base, count=1000)
    port = skein.ports[skein.leader() - 1]
    site.client(replica.port)("REPLICAOF", "127.0.0.1", port)
    wait_until_sent(site.client(port))
    load = Load(site, skein.base)
    split_and_move(skein)
    load.write_more(500)
    assert "all equal" in run(TOOL, "export", "redis://127.0.0.1:%d" % replica.port, "--cut-over", "-p", skein.base)


def test_export_while_groups_merge(site):
    """The replica does not even resynchronize."""
    skein, replica = site.skein(3, "initial-groups 2", "auto-split no"), site.redis("redis7")
    fill(skein.base, count=1000)
    theirs = site.client(replica.port)
    theirs("REPLICAOF", "127.0.0.1", skein.base)
    wait_until_sent(site.client(skein.base))
    stream = theirs.info("replication")["master_replid"]
    load = Load(site, skein.base)
    run(TOOL, "group", "merge", 1, 2, "-p", skein.base)
    load.write_more(500)
    load.stop()
    wait_until_equal(lambda: contents(skein.base), lambda: contents(replica.port))
    assert theirs.info("replication")["master_replid"] == stream


def test_export_while_keys_are_evicted(site):
    skein, replica = site.skein(1, "initial-groups 2", "maxmemory 3mb", "maxmemory-policy allkeys-lru"), site.redis("redis7")
    ours = site.client(skein.base)
    site.client(replica.port)("REPLICAOF", "127.0.0.1", skein.base)
    wait_until_sent(ours)
    assert write(ours, "cache:", 8000) == []
    assert int(ours.info("stats")["evicted_keys"]) > 4000
    wait_until_equal(lambda: contents(skein.base), lambda: contents(replica.port))


def test_backups_while_groups_split_and_move(site):
    """A backup may fail meanwhile, but one that succeeds has every key. So has one of a cluster whose memory is full."""
    skein = site.skein(4, "auto-split no")
    ours = site.client(skein.base)
    write(ours, "key:", 2000)
    ours("SET", "large", os.urandom(5_000_000))

    def has_succeeded():
        folder = site.path("backups-%d" % len(attempts))
        attempts.append(folder)
        run(TOOL, "backup", folder, "-p", skein.base, code=None)
        output = run(TOOL, "export", folder + ".rdb", "--from", folder, code=None)
        assert "2001 keys" in output or not os.path.exists(folder + ".rdb"), output
        return os.path.exists(folder + ".rdb")
    attempts, changes = [], threading.Thread(target=split_and_move, args=(skein,), daemon=True)
    changes.start()
    while changes.is_alive():
        has_succeeded()
    for port in skein.ports:
        site.client(port)("CONFIG SET maxmemory 1mb")
    wait(lambda: ours("SET key:0 1").startswith("OOM"), "the memory is full")
    assert has_succeeded()
    assert len(ours("SKEIN.GROUPS")) == 2
