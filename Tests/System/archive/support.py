"""What the tests share: a storage, clusters that archive to it or follow it, and restores. Times are seconds since 1970."""

import contextlib
import datetime
import json
import os
import pathlib
import shutil
import subprocess
import time

from ..harness import SLOWDOWN, TOOL, same, wait
from ..harness.cluster import Cluster, Node
from ..harness.object_stores import open_storage
from ..harness.resp import Client, Error, info
from ..harness.site import Site

# Objects that hold no history, and that the catalog does not name.
AUXILIARY = {"owner", "challenge", "takeover", "heartbeat", "identity-copy", "checkpoint-copy", "damage", "retention"}


def time_text(moment):
    return datetime.datetime.fromtimestamp(moment, datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def time_of(text):
    return datetime.datetime.fromisoformat(text).timestamp()


def clock_ahead(offset):
    """The environment for a process whose clock is off by an offset such as +10m."""
    library = subprocess.check_output(["faketime", "-m", "now", "printenv", "LD_PRELOAD"], text=True).strip()
    return {"LD_PRELOAD": library, "FAKETIME": offset, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


class ArchiveSite(Site):
    """`key_options` go to every command that opens the archive. `transcript` has all that `skein` has printed."""

    def __init__(self, site, kind):
        super().__init__(site.dir, site.cleanup, site.is_long)
        self.key_options, self.transcript = [], []
        self.storage = self.cleanup.enter_context(open_storage(kind, self.dir))
        self.environment = os.environ | self.storage.environment
        self.allowed_urls = ["archive-allowed-urls s3://backups?endpoint=%s file://%s" % (self.storage.endpoint, self.dir)] if kind == "minio" else []

    def check_time(self, seconds, promised, what):
        """The short form shares the machine with other tests, and gets three times as long. Returns a note."""
        note = "%s %.1f s" % (what, seconds)
        assert seconds <= promised * self.size(3, 1) * SLOWDOWN, "%s, instead of %g s" % (note, promised)
        return note

    def cluster(self, *directives, count=3):
        return Cluster(self, "enable-debug-command yes", "auto-split no", "auto-merge no", *self.allowed_urls, *directives,
                       count=count, environment=self.environment)

    def primary(self, *directives, count=3):
        cluster = self.cluster("archive-url " + self.storage.url, *directives, count=count)
        wait_until_archived(cluster)
        return cluster

    def standby(self, *directives, count=3):
        cluster = self.cluster("standby-of " + self.storage.url, *directives, count=count)
        wait(lambda: info(cluster.port, "standby").get("standby_state") == "following", "the standby follows", 60)
        return cluster

    def run(self, *words, code=0):
        """Runs `skein`, and checks its exit code unless that is None."""
        done = subprocess.run([TOOL, *map(str, words)], stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace",
                              timeout=600 * SLOWDOWN, env=self.environment)
        self.transcript += [done.stdout, done.stderr]
        assert code in (None, done.returncode), "%s ended with %d:\n%s%s" % (words, done.returncode, done.stdout, done.stderr)
        return done

    def report(self, *words, code=0):
        return json.loads(self.run(*words, "-o", "json", code=code).stdout)

    def status(self, cluster):
        return self.report("archive", "status", "-p", cluster.port, code=None)

    def listing(self):
        return self.report("archive", "list", self.storage.url, "--objects", *self.key_options)

    def verify(self, code=0):
        return self.report("archive", "verify", self.storage.url, *self.key_options, code=code)

    def objects(self):
        """Without those by which archivers find each other and confirm that they are current."""
        return {name: self.storage.read(name) for name in self.storage.names()
                if not name.startswith(("owner", "challenge", "heartbeat", "probes/"))}

    def new_node(self):
        """A single node that has not started, and its configuration file."""
        node = Node(self, "restored", "enable-debug-command yes", *self.allowed_urls)
        node.write()
        return node, node.file

    def restore(self, at, *options, code=0):
        """`at` is a time, or a text for --at."""
        return self.report("restore", "--archive", self.storage.url, "--at", at if isinstance(at, str) else time_text(at),
                           *self.key_options, *options, code=code)

    def refusal(self, at):
        return self.restore(at, "--config", self.new_node()[1], code=2)["error"]

    @contextlib.contextmanager
    def restored(self, at="latest", *options):
        """Yields a client of a restored node, and the time of the cut that it has."""
        node, file = self.new_node()
        report = self.restore(at, "--config", file, *options)
        client = Client(node.start().wait_until_serving().port)
        with contextlib.closing(client.connection):
            yield client, report["time"] / 1000
        node.kill()
        shutil.rmtree(node.dir)

    def compare_with_latest(self, cluster, *options):
        """The cluster must be idle."""
        wait_until_archived(cluster)
        with self.restored("latest", *options) as (client, _):
            same(digest(client), digest(self.client(cluster.port)), "the restored keys")


def digest(client):
    replies = client.many([["DBSIZE"], ["DEBUG", "DIGEST"]])
    assert not any(isinstance(reply, Error) for reply in replies), replies
    return replies


def wait_until_archived(cluster, seconds=60):
    def is_archived(node):
        fields = info(node.port, "archive")
        return fields.get("archive_lag_ms") == "0" and fields["archive_last_cut_time"] != "0"
    wait(lambda: all(map(is_archived, cluster.serving)), "the archive has all writes", seconds)


def archiver_host(cluster):
    return wait(lambda: [node for node in cluster.serving if info(node.port, "archive").get("archive_runs_here") == "1"],
                "a node hosts the archiver")[0]


def children(pid):
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            state, parent = path.read_text(errors="replace").rsplit(")", 1)[1].split()[:2]
            if int(parent) == pid and state != "Z":
                found.append(int(path.parent.name))
    return found


def helpers(cluster):
    """Waits until the nodes run an archiver, or those of a standby its follower, and returns the process ids."""
    return wait(lambda: [pid for node in cluster.serving for pid in children(node.process.pid)], "the nodes run skein", 60)


def destroy(cluster):
    """Kills all nodes at once, and deletes their data. Returns when that was."""
    for node in cluster.serving:
        node.check()
        node.kills += 1
        node.process.kill()
    moment = time.time()
    for node in cluster.serving:
        node.process.wait()
        shutil.rmtree(node.dir)
    return moment


def settled_names(site, cluster):
    def look():
        wait_until_archived(cluster)
        before = set(site.storage.names()) - {"heartbeat"}
        time.sleep(3)
        return before == set(site.storage.names()) - {"heartbeat"} and before
    return wait(look, "the archiver has come to rest")
