"""`skein import etcd://`, from a real etcd."""

import contextlib
import os
import pty
import signal

from ..harness import TOOL, repeating, run, wait
from .client import prefix, refusal
from .support import COMPACTED, leader


def command(source, node, *options):
    return TOOL, "import", source.url().replace("http", "etcd"), "-p", node.port, *options


class Interactive:
    """A run of `skein` whose input is a terminal."""

    def __init__(self, site, name, *words):
        self.keyboard, terminal = pty.openpty()
        site.cleanup.callback(os.close, self.keyboard)
        self.process = site.spawn(name, *words, stdin=terminal)
        os.close(terminal)
        self.seen = 0

    def says(self, text):
        """Waits for this text, after the one that was last waited for."""
        wait(lambda: text in self.process.output()[self.seen:] or self.process.poll() is not None, "skein says %r" % text, 90)
        output = self.process.output()
        assert text in output[self.seen:], output
        self.seen = output.index(text, self.seen) + len(text)

    def enter(self, line=b""):
        os.write(self.keyboard, line + b"\n")

    @contextlib.contextmanager
    def frozen(self):
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)


def fill(client, count):
    """So many plain keys, and seven special ones. One of the three leases has no keys."""
    for first in range(0, count, 100):
        client.call("Txn", success=[{"request_put": {"key": b"key/%d" % number, "value": b"v" * (number % 300)}} for number in range(first, first + 100)])
    for key in b"\0", b"\xff\xff", "Kate", "\u212aate", "Kate":
        client.put(key, bytes(range(256)))
    client.put("large", b"\xfe" * 200000)
    client.put("leased", lease=client.grant(600))
    client.put("negative", lease=client.grant(700, ID=-5))
    client.grant(800)


def state(client):
    """All keys, and the granted seconds of all leases."""
    return client.contents(), {lease.ID: client.call("LeaseTimeToLive", ID=lease.ID).grantedTTL for lease in client.call("LeaseLeases").leases}


def test_through_faults(site):
    """The steps of docs/using/migrating.md, while the source restarts and compacts, and the importer's node is killed."""
    # This limit also makes etcd divide the events of a large revision into fragments.
    source, = site.reference(1, "--max-request-bytes", "250000")
    members = site.cluster(3)
    theirs, first = source.json(), leader(members)
    ours = next(node for node in members if node is not first).grpc()
    fill(theirs, site.size(500, 100000))

    def write():
        theirs.put("key/%d" % site.random.randrange(600), site.random.random())
        theirs.delete("key/%d" % site.random.randrange(600))
    with repeating(write):
        importer = Interactive(site, "importer", *command(source, first))
        importer.says("in sync")
    assert refusal(ours.put, "early")[0] == 14, "a write during the import"

    for compacts in False, True:
        with importer.frozen():
            source.kill()
            theirs.close()
            source.restart()
            theirs.delete(**prefix("key/%d" % (1 + compacts)))
            revision = theirs.put("unseen")
            if compacts:
                theirs.call("Compact", revision=revision)
        importer.says("in sync")
        assert importer.process.output().count("starting over") == int(compacts), "new copies"

    for number in range(5):
        theirs.put(b"long/%d" % number + b"k" * 200000)
    theirs.delete(**prefix("long/"))
    theirs.put("revoked", lease=theirs.grant(600, ID=77))
    with repeating(write):
        first.kill()
        importer.enter()
        importer.says("all equal")
        importer.says("the source still changes")
    assert refusal(ours.put, "early")[0] == 14, "a write after the refusal"
    theirs.call("LeaseRevoke", ID=77)
    importer.enter()
    importer.says("all equal")
    assert (importer.process.wait(120), importer.process.output().count("starting over")) == (0, 1), importer.process.output()

    revision = theirs.revision() + 1
    assert (ours.revision(), state(ours)) == (revision, state(source.grpc()))
    assert refusal(ours.get, "Kate", revision=revision - 1) == COMPACTED
    watch = ours.watch("negative", start_revision=revision)
    ours.call("LeaseRevoke", ID=-5)
    assert watch.events(1)[0].kv.mod_revision == revision + 1


def test_other_importers(site):
    """Neither an importer that was replaced, nor a new one, can change a tenant that is in service."""
    (source,), (node,) = site.reference(), site.cluster(1)
    theirs, ours = source.grpc(), node.grpc()
    fill(theirs, 100)
    aborted = Interactive(site, "aborted", *command(source, node))
    aborted.says("in sync")
    run(*command(source, node, "--abort"))
    aborted.says("this import has ended")
    assert state(ours) == ({}, {})

    old = Interactive(site, "old", *command(source, node))
    old.says("in sync")
    with old.frozen():
        theirs.delete("Kate")
        output = run(*command(source, node, "--cut-over"))
        assert "resuming after revision" in output and "loaded" not in output and "all equal" in output, output
        assert state(ours) == (expected := state(theirs))
        assert [refusal(theirs.put, "forgotten")[0], refusal(theirs.grant, 60)[0]] == [8, 8], "the source is fenced"
        theirs.delete(**prefix("key/"))
    old.says("this import has ended")
    assert "already has" in run(*command(source, node, "--cut-over"), code=1)
    assert "no import" in run(*command(source, node, "--abort"), code=1)
    assert state(ours) == expected


def test_resuming(site):
    """A killed importer is resumed, also if the source has compacted meanwhile. The copy of another source is not."""
    (source,), (node,) = site.reference(), site.cluster(1)
    theirs = source.grpc()
    fill(theirs, 300)
    for compacts, says in (False, "loaded 307 keys"), (True, "resuming after"), (False, "loaded 1 key "):
        importer = Interactive(site, "importer", *command(source, node))
        importer.says(says)
        importer.says("in sync")
        importer.process.kill()
        revision = [theirs.put("changed", number) for number in range(3)][-1]
        if compacts:
            theirs.call("Compact", revision=revision)

    other, = site.reference()
    other.grpc().put("other")
    assert "--flush" in run(*command(other, node, "--cut-over"), code=1)
    run(*command(other, node, "--cut-over", "--flush", "--writers-stopped"))
    assert list(node.grpc().contents()) == [b"other"]
    other.grpc().put("not fenced")


def test_interrupted_cut_over(site):
    """It leaves an unfinished import and a fence. The next run lifts that, and so does --abort, but not somebody else's alarm."""
    (source,), (node,) = site.reference(), site.cluster(1)
    theirs = source.grpc()
    alarms = lambda: {alarm.memberID for alarm in theirs.call("Alarm", action="GET").alarms}

    def run_until(text, *options):
        importer = Interactive(site, "importer", *command(source, node, *options))
        importer.says(text)
        importer.process.kill()
    run(*command(source, node, "--cut-over", "--tenant", "other"))
    foreign = alarms()
    theirs.call("Alarm", action="DEACTIVATE", memberID=min(foreign), alarm="NOSPACE")
    run(*command(source, node, "--cut-over"))
    fence, = alarms()
    theirs.call("Alarm", action="ACTIVATE", memberID=min(foreign), alarm="NOSPACE")
    run_until("in sync")
    assert alarms() == foreign | {fence}, "the fence of a complete cut-over"
    for options in [], ["--abort"]:
        theirs.call("Alarm", action="ACTIVATE", memberID=fence, alarm="NOSPACE")
        run_until("lifted the fence", *options)
        assert alarms() == foreign


def test_secured_source(site):
    """Mutual TLS and a password. A run that cannot read everything leaves the tenant alone."""
    authority = site.authority()
    (source,), (node,) = site.reference(1, "--bcrypt-cost", "4", authority=authority), site.cluster(1, "etcd-tenant other {etcd2}")
    fill(source.grpc(), 100)
    expected, ours = state(source.grpc()), node.serves_etcd(node.etcd2).grpc(node.etcd2)
    for line in "user add root:s3cret", "user add nobody:s3cret", "user grant-role root root", "auth enable":
        source.etcdctl("--cacert", authority.file, "--cert", source.certificate[0], "--key", source.certificate[1], *line.split())
    nameless = site.path("nameless.crt"), site.path("nameless.key")
    run("openssl", "req", "-x509", *authority.KEY, "-subj", "/O=importers", "-CA", authority.file, "-CAkey", authority.stem + ".key",
        "-out", nameless[0], "-keyout", nameless[1])

    def attempt(login, result, code=1, trusted=authority, certificate=nameless):
        output = run(TOOL, "import", "etcds://%s@127.0.0.1:%d" % (login, source.etcd), "-p", node.port, "--tenant", "other", "--cut-over",
                     "--source-cacert", trusted.file, "--source-cert", certificate[0], "--source-key", certificate[1],
                     env={"SKEIN_SOURCE_PASSWORD": "s3cret"}, code=code)
        assert result in output, output
    attempt("root", "certificate", trusted=site.authority("another"))
    attempt("root", "CommonName", certificate=source.certificate)
    attempt("root:wrong", "authentication failed")
    attempt("nobody", "permission denied")
    assert state(ours) == ({}, {})
    attempt("root", "cut over", code=0)
    assert (state(ours), node.grpc().contents()) == (expected, {})


def test_from_itself(site):
    """Skein's port is mistaken for etcd's. The tenant stays usable."""
    node, = site.cluster(1)
    assert "default itself" in run(*command(node, node, "--cut-over"), code=1)
    node.grpc().put("k")
