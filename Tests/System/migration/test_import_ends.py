"""An import that has ended, or whose source has lost its data, deletes nothing."""

import signal

from ..harness import TOOL, run, wait
from ..harness.keys import frozen
from ..harness.resp import Error, encoded


def following(site, skein, *options):
    """Returns a source with 100 keys, its URL, and an importer that is in sync."""
    source = site.redis("redis7")
    site.client(source.port)("DEBUG POPULATE 100")
    url = "redis://127.0.0.1:%d" % source.port
    importer = site.tool("import", url, "-p", skein.base, *options)
    importer.wait_for("in sync")
    return source, url, importer


def come_back(site, source, *options):
    """Kills a source, and starts an empty one at its address."""
    source.process.kill()
    source.process.wait()
    return site.redis("redis7", *options, port=source.port)


def expect_end(importer, text):
    importer.wait_for(text)
    assert importer.process.wait() == 1


def test_left_running(site):
    """An importer sleeps through --abort and a restart of the cluster, and then finds a new source. It had said --flush."""
    for nodes, groups in (1, 1), (3, 16):
        skein = site.skein(nodes, "initial-groups %d" % groups)
        source, url, importer = following(site, skein, "--flush")
        source.process.kill()
        importer.wait_for("trying again")
        importer.process.send_signal(signal.SIGSTOP)
        run(TOOL, "import", url, "-p", skein.ports[-1], "--abort")
        assert site.client(skein.base)("SET mine 1") == "OK"
        for node in range(1, nodes + 1):
            skein.kill(node)
        skein.start()
        site.client(come_back(site, source).port)("SET other 1")
        importer.process.send_signal(signal.SIGCONT)
        expect_end(importer, "this import has ended")
        assert site.client(skein.base).many([["DBSIZE"], ["SET", "mine", 2]]) == [101, "OK"]


def test_taken_over(site):
    """A second importer ends the first, but not if it cannot begin. So does an operator who leaves import-mode by hand."""
    skein = site.skein(1, "initial-groups 4")
    source, url, first = following(site, skein)
    theirs, ours = site.client(source.port), site.client(skein.base)
    run(TOOL, "import", "redis://127.0.0.1:1", "-p", skein.base, code=1)
    theirs("INCR n")
    wait(lambda: ours("GET n") == b"1", "the first importer goes on")
    second = site.tool("import", url, "-p", skein.base)
    second.wait_for("in sync")
    expect_end(first, "this import has ended")
    assert ours("CONFIG SET import-mode no") == "OK"
    theirs("FLUSHALL")
    expect_end(second, "this import has ended")
    assert ours.many([["GET", "n"], ["SET", "mine", 1]]) == [b"1", "OK"]

    stale = site.client(skein.base)
    assert stale("CLIENT", "IMPORT-SOURCE", number := ours("SKEIN.IMPORT BEGIN")) == "OK"
    assert ours.many([["SKEIN.IMPORT", "END", number]] * 2) == ["OK", "OK"]
    for command in "FLUSHALL", "SET n 2", "FUNCTION FLUSH", "CONFIG SET import-mode yes", "BLPOP list 1":
        assert isinstance(reply := stale(command), Error) and reply.startswith("NOIMPORT"), (command, reply)


def test_source_loses_its_data(site):
    """The cluster keeps its keys until somebody says --flush, and --flush counts once."""
    skein = site.skein(1)
    source, url, importer = following(site, skein, "--flush")
    theirs, ours = site.client(come_back(site, source).port), site.client(skein.base)
    expect_end(importer, "the source is empty")
    theirs("SET other 1")
    assert "not the history" in run(TOOL, "import", url, "-p", skein.base, "--cut-over", code=1)
    assert ours.many([["EXISTS", "key:0", "key:99"], ["EXISTS", "other"]]) == [2, 0]
    run(TOOL, "import", url, "-p", skein.base, "--cut-over", "--flush")
    assert ours("KEYS *") == [b"other"]


def test_ended_by_hand(site):
    """The state that such an import leaves is no licence to flush, and no proof of a cut-over."""
    skein = site.skein(1)
    source, url, importer = following(site, skein)
    theirs, ours = site.client(source.port), site.client(skein.base)
    assert ours.many([["CONFIG", "SET", "import-mode", "no"], ["SET", "mine", 1]]) == ["OK", "OK"]
    expect_end(importer, "this import has ended")
    theirs("SET later 1")
    for mode in "yes", "no":
        ours("CONFIG", "SET", "import-mode", mode)
        assert "--flush" in run(TOOL, "import", url, "-p", skein.base, "--cut-over", code=1)
        assert ours.many([["GET", "mine"], ["GET", "later"]]) == [b"1", None]
    run(TOOL, "import", url, "-p", skein.base, "--cut-over", "--flush")
    assert ours.many([["GET", "mine"], ["GET", "later"]]) == [None, b"1"]


def test_frozen_node_thaws(site):
    """The importer gives up a frozen node. What it had sent there must not overwrite what it writes later."""
    skein = site.skein(3, "request-timeout 1000")
    source, _, _ = following(site, skein, "-p", skein.ports[1])
    theirs, ours, lost = site.client(source.port), site.client(skein.base), site.client(skein.ports[1])
    assert lost("CLIENT IMPORT-SOURCE ON") == "OK"
    with frozen(skein, 2):
        lost.connection.send(encoded("SET", "k", "old"))
        theirs("SET k new")
        wait(lambda: ours("GET k") == b"new", "the importer uses another node", seconds=40)
    assert isinstance(reply := lost.reply(), Error), reply
    assert ours("GET k") == b"new"


def test_source_is_our_replica(site):
    """Flushing the cluster would flush the source."""
    skein, replica = site.skein(1), site.redis("redis7")
    ours, theirs = site.client(skein.base), site.client(replica.port)
    ours("SET mine 1")
    theirs("REPLICAOF", "127.0.0.1", skein.base)
    wait(lambda: theirs("GET mine") == b"1", "the replica has the key")
    assert "replica of this cluster" in run(TOOL, "import", "redis://127.0.0.1:%d" % replica.port, "-p", skein.base, "--flush", code=1)
    assert ours.many([["GET", "mine"], ["SET", "k", 1]]) == [b"1", "OK"]


def test_replicas_of_the_source_are_fenced(site):
    skein, source, replica = site.skein(1), site.redis("redis7"), site.redis("redis7")
    theirs = site.client(replica.port)
    site.client(source.port)("SET k 1")
    theirs("REPLICAOF", "127.0.0.1", source.port)
    wait(lambda: theirs("GET k") == b"1", "the replica has the key")
    run(TOOL, "import", "redis://127.0.0.1:%d" % source.port, "-p", skein.base, "--cut-over")
    theirs("REPLICAOF NO ONE")
    assert theirs("SET k 2").startswith("NOREPLICAS")
