"""What an import or an export cannot see, or cannot carry, is neither deleted nor silently left behind."""

import glob
import os
import shutil
import signal

from ..harness import TOOL, nodes, run, wait
from ..harness.keys import wait_until_sent
from ..harness.marks import with_references
from .test_import_ends import following

REPEATED = "XADD s IDMP producer message * a b"


def valkey_cluster(site, reference, count):
    """Returns the servers and a client of each. The first has all slots."""
    sources = [site.redis(reference, "--cluster-enabled", "yes", "--cluster-databases", "4", "--cluster-port", str(nodes.free_port()),
                          "--cluster-allow-replica-migration", "no") for _ in range(count)]
    clients = [site.client(source.port) for source in sources]
    clients[0]("CLUSTER ADDSLOTSRANGE 0 16383")
    for source, client in zip(sources[1:], clients[1:]):
        clients[0]("CLUSTER", "MEET", "127.0.0.1", source.port, client("CONFIG GET cluster-port")[1])
    wait(lambda: all(b"cluster_state:ok" in client("CLUSTER INFO") for client in clients), "the source is a cluster")
    return sources, clients


@with_references("valkey9")
def test_databases_of_a_cluster(site, reference):
    (source,), (theirs,) = valkey_cluster(site, reference, 1)
    skein = site.skein(1)
    theirs.many([["SET", "k0", "zero"], ["SELECT", 1], *[["SET", "k%d" % n, n] for n in range(100)]])
    output = run(TOOL, "import", "redis://127.0.0.1:%d" % source.port, "-p", skein.base, "--cut-over")
    assert site.client(skein.base).many([["GET", "k0"], ["SELECT", 1], ["DBSIZE"], ["GET", "k0"]]) == [b"zero", "OK", 100, b"0"]
    assert "compared 101 keys: all equal" in output, output


@with_references("valkey9")
def test_key_moves_in_one_database_and_is_deleted_in_another(site, reference):
    sources, (old, new) = valkey_cluster(site, reference, 2)
    skein, slot = site.skein(1), old("CLUSTER KEYSLOT k")
    command = "import", "redis://127.0.0.1:%d" % sources[0].port, "-p", skein.base
    old.many([["SET", "k", "deleted"], ["SELECT", 1], ["SET", "k", "moved"]])
    importer = site.tool(*command)
    importer.wait_for("in sync")
    importer.kill()
    old.many([["SELECT", 0], ["DEL", "k"], ["SELECT", 1]])
    assert new("CLUSTER", "SETSLOT", slot, "IMPORTING", old("CLUSTER MYID")) == old("CLUSTER", "SETSLOT", slot, "MIGRATING", new("CLUSTER MYID")) == "OK"
    assert old("MIGRATE", "127.0.0.1", sources[1].port, "k", 1, 20000) == "OK"
    for client in new, old:
        assert client("CLUSTER", "SETSLOT", slot, "NODE", new("CLUSTER MYID")) == "OK"
    output = run(TOOL, *command, "--cut-over")
    assert "continuing with" in output and "all equal" in output, output
    assert site.client(skein.base).many([["GET", "k"], ["SELECT", 1], ["GET", "k"]]) == [None, "OK", b"moved"]


def test_database_that_the_importer_may_not_select(site):
    source, skein = site.redis("redis7"), site.skein(1)
    theirs = site.client(source.port)
    theirs.many([["SELECT", 1], ["SET", "k", "v"], "ACL SETUSER importer on >x ~* +@all -select +select|0".split()])
    output = run(TOOL, "import", "redis://importer:x@127.0.0.1:%d" % source.port, "-p", skein.base, "--cut-over", code=1)
    assert "refuses 'SELECT 1'" in output, output
    assert site.client(skein.base).many([["SELECT", 1], ["GET", "k"]]) == ["OK", b"v"]
    assert theirs("SET k w") == "OK"


def test_key_that_skein_cannot_hold_arrives_late(site):
    """A payload that Redis restores unchecked, and whose two fields have the same name."""
    skein = site.skein(1)
    source, url, importer = following(site, skein)
    importer.kill()
    theirs = site.client(source.port)
    theirs.many([["HSET", "h", "field1", "a", "field2", "b"], ["CONFIG", "SET", "rdbcompression", "no"], ["DEBUG", "SET-SKIP-CHECKSUM-VALIDATION", 1]])
    assert theirs("RESTORE", "h", 0, theirs("DUMP h").replace(b"field2", b"field1"), "REPLACE") == "OK"
    assert "such as 'h'" in run(TOOL, "import", url, "-p", skein.base, "--cut-over", code=1)
    assert theirs("SET k v") == "OK"
    assert "left out 1" in run(TOOL, "import", url, "-p", skein.base, "--cut-over", "--skip-unsupported")


def test_source_is_the_replica_of_a_node_that_does_not_reply(site):
    (first, _, third), replica = site.cluster(3, "initial-groups 1"), site.redis("redis7")
    ours, theirs = site.client(first.port), site.client(replica.port)
    assert ours("SET mine 1") == theirs("REPLICAOF", "127.0.0.1", third.port) == "OK"
    wait(lambda: theirs("GET mine") == b"1", "the replica has the key")
    third.process.send_signal(signal.SIGSTOP)
    site.cleanup.callback(third.process.send_signal, signal.SIGCONT)
    output = run(TOOL, "import", "redis://127.0.0.1:%d" % replica.port, "-p", first.port, "--flush", "--skip-memory-check", code=1)
    assert "node n3, which does not reply" in output, output
    assert ours.many([["GET", "mine"], ["SET", "k", 1]]) == [b"1", "OK"]


def test_append_only_files(site):
    source, skein = site.redis("redis7", "--appendonly", "yes"), site.skein(1)
    assert site.client(source.port)("SET late 1") == "OK"
    directory = os.path.join(source.dir, "appendonlydir")
    renamed = shutil.copy(glob.glob(directory + "/*.base.rdb")[0], site.path("dump.rdb"))
    for path in renamed, directory, *glob.glob(directory + "/*"):
        assert "--appendonly yes" in run(TOOL, "import", path, "-p", skein.base, code=1), path
    # What the message advises.
    shutil.copytree(directory, site.path("copy/appendonlydir"))
    copy = site.redis("redis7", "--appendonly", "yes", "--dir", site.path("copy"))
    run(TOOL, "import", "redis://127.0.0.1:%d" % copy.port, "-p", skein.base, "--cut-over")
    assert site.client(skein.base)("GET late") == b"1"


@with_references("redis8")
def test_file_keeps_idempotent_producers(site, reference):
    skein = site.skein(1)
    first = site.client(skein.base)(REPEATED)
    output = run(TOOL, "export", site.path("new.rdb"), "-p", skein.base)
    assert site.client(site.redis(reference, "--dir", site.dir, "--dbfilename", "new.rdb").port)(REPEATED) == first
    assert "needs Redis 8.8" in output, output
    assert "warning: this format lacks the state of XADD IDMP" in run(TOOL, "export", site.path("old.rdb"), "-p", skein.base, "--format", "redis")
    assert site.client(site.redis("redis7", "--dir", site.dir, "--dbfilename", "old.rdb").port)("XLEN s") == 1


@with_references("redis7", "redis8")
def test_cut_over_keeps_idempotent_producers(site, reference):
    skein, replica = site.skein(1), site.redis(reference)
    ours, theirs = site.client(skein.base), site.client(replica.port)
    assert ours("SELECT 2") == theirs("SELECT 2") == "OK"
    first = ours(REPEATED)
    theirs("REPLICAOF", "127.0.0.1", skein.base)
    wait_until_sent(ours)
    output = run(TOOL, "export", "redis://127.0.0.1:%d" % replica.port, "--cut-over", "-p", skein.base)
    assert ("warning: the state of XADD IDMP" in output) == (reference == "redis7"), output
    assert reference == "redis7" or theirs(REPEATED) == first
