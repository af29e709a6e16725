"""Runs a cluster with TLS, encryption at rest, users, tiering, the archive, etcd tenants and indexes under kills, restarts, partitions,
frozen processes, slow disks, growth, shrinking, splits and merges. It fails on an anomaly, a crash, or memory, disk or file descriptors
that grow in the second half. SIGTERM ends it early, with a verdict.

The cluster follows the production checklist, and grows from three nodes to five and back. It needs root or unprivileged namespaces.

- `skein verify` checks the histories repeatedly, and query results are compared with a model.
- Each cold value, document and etcd key is read before it is overwritten, at the end, and after a restore from the archive.
- The nodes' logs and exit codes show diverging replicas and crashes. A request or a cluster change is stuck after five minutes.
- A run of an hour or more also fails if a fault or a feature never occurred, or if a resource leaks.

A leak is growth of the 90th percentile from the third quarter to the last: of memory by more than 5% and 8 MB, of disk usage by more than 10%
and 32 MB, or of file descriptors by more than 8. One node is never restarted, so that leaks can accumulate. The archiver's memory is sampled
between its verifications, because a verification holds a whole group.

--sabotage deletes keys, kills processes and leaks resources on purpose, to confirm that the checks work.
"""

import argparse
import contextlib
import os
import pathlib
import shutil
import signal
import sys
import threading

from Tests.System.archive.support import children
from Tests.System.harness import GONE, TOOL, execute, nodes, parallel, run
from Tests.System.harness.site import Site
from .cluster import TENANTS, SoakCluster
from .faults import Faults
from .journal import Journal, eventually
from .resources import MB, Resources
from .workloads import ColdValues, Hashes, JSONDocuments, Tenant, verify

# A shorter run may end before each fault has had its turn, and before the caches and logs are full.
BINDING_MINUTES = 60
FAULTS = ["kills", "kills right after a change began", "graceful restarts", "isolated nodes", "cut links", "dropped packets",
          "frozen nodes", "slow disks", "growths to five nodes", "shrinkings to three nodes", "splits", "merges"]
FEATURES = ["histories without an anomaly", "commands in them", "values that n1 has spilled", "values that n1 has loaded",
            "encrypted nodes", "base backups", "verifications by the archiver", "restores from the archive"]


class Soak:
    def __init__(self, site, journal):
        self.site, self.journal, self.cluster = site, journal, SoakCluster(site, journal)
        self.resources, self.archive_times = Resources(self.cluster, journal), set()
        self.rings = [kind(self.cluster, journal) for kind in (ColdValues, Hashes, JSONDocuments)]
        self.rings += [Tenant(self.cluster, journal, tenant) for tenant in TENANTS]

    def watch(self):
        with self.cluster.lock:
            for node in list(self.cluster.members):
                self.cluster.check(node)
        self.resources.sample()

    def show_progress(self):
        counts, status = self.journal.counts, "no reply"
        with contextlib.suppress(*GONE):
            info = self.cluster.info(self.cluster.veteran, "everything")
            for name, field in ("base backups", "archive_last_base_time"), ("verifications by the archiver", "archive_last_verified_time"):
                if info[field] != "0" and (name, info[field]) not in self.archive_times:
                    self.archive_times.add((name, info[field]))
                    self.journal.count(name)
            status = "%s groups, %s cold, %s gaps in the archive" % (info["raft_num_groups"], info["cold_bytes_human"], info["archive_gaps"])
            if info["archive_error"]:
                status += "; the archiver says: " + info["archive_error"]
        self.journal.say("%d failures, %d histories, %d writes, %.2f cores; n1: %s; %s" % (
            self.journal.failures.total(), counts["histories without an anomaly"], sum(ring.turn for ring in self.rings),
            self.resources.cores(), self.resources.latest("n1"), status))

    def play(self, minutes, is_sabotaged):
        """Returns the table of resources."""
        journal, finished = self.journal, threading.Event()
        parallel(lambda ring: ring.fill(), self.rings)
        begin = journal.seconds()
        journal.say("the data is loaded")
        observers = [journal.repeat(self.watch, 5, until=finished), journal.repeat(self.show_progress, 60)]
        workers = [journal.repeat(ring.step, ring.pause) for ring in self.rings]
        workers += [journal.repeat(lambda: verify(self.cluster, journal), 2), journal.repeat(Faults(self.cluster, journal).step, 15)]
        if is_sabotaged:
            journal.ending.wait(minutes * 48)
            journal.attempt(self.sabotage)
        journal.ending.wait(begin + minutes * 60 - journal.seconds())
        journal.ending.set()
        end = journal.seconds()
        for thread in workers:
            thread.join()
        for check in self.check_cluster, self.check_archive:
            journal.attempt(check)
        finished.set()
        for thread in observers:
            thread.join()
        self.watch()
        is_binding = end - begin >= BINDING_MINUTES * 60
        if is_binding:
            for name in [name for name in FAULTS + FEATURES if not journal.counts[name]]:
                journal.fail("not exercised", name)
            if journal.counts["inconclusive histories"] > journal.counts["histories without an anomaly"] / 4:
                journal.fail("not exercised", "too many histories are inconclusive")
        else:
            journal.say("a run of less than %d minutes need not be level, or have every fault" % BINDING_MINUTES)
        return self.resources.judge(begin, end, is_binding or is_sabotaged)

    def check_cluster(self):
        cluster = self.cluster
        cluster.wait_until_settled()
        parallel(lambda ring: ring.compare_all(), self.rings)
        storage = cluster.info(cluster.veteran, "storage")
        self.journal.count("values that n1 has spilled", int(storage["storage_spills"]))
        self.journal.count("values that n1 has loaded", int(storage["storage_loads"]))
        self.journal.count("encrypted nodes", sum(cluster.info(node, "server")["encryption_at_rest"] == "1" for node in cluster.members))

    def check_archive(self):
        cluster, url = self.cluster, "file://" + self.cluster.archive
        eventually(lambda: all(cluster.info(node, "archive")["archive_lag_ms"] == "0" for node in cluster.members), "all is archived")
        # The retention is so short that objects could expire during a restore.
        eventually(lambda: cluster.call("CONFIG", "SET", "archive-url", ""), "the archive is off")
        self.journal.say(run(TOOL, "archive", "verify", url, "--encryption-key-file", cluster.production.key_file).strip())
        node = cluster.configure(cluster.production.node("restored"), "127.0.0.2")
        run(TOOL, "restore", "--archive", url, "--config", node.file)
        cluster.start(node)
        cluster.wait_until_ready(node)
        parallel(lambda ring: ring.compare_all(node), self.rings)
        cluster.stop(node, is_graceful=True)
        self.journal.count("restores from the archive")

    def sabotage(self):
        """Does what the checks must notice."""
        cluster = self.cluster
        for ring in self.rings:
            number = next(number for number in range(ring.turn - 2, 0, -1) if ring.model[number % ring.size]) % ring.size
            eventually(lambda: [ring.write(ring.connect(cluster.veteran), number, None)], "a key is lost")
        for _ in range(5):
            eventually(lambda: cluster.call("DEL", "none", *cluster.call("KEYS", "skein:verify:*")), "skein verify has lost keys")
        pathlib.Path(cluster.archive, "ballast").write_bytes(os.urandom(100 * MB))
        for _ in range(40):
            session = eventually(lambda: cluster.session(cluster.veteran), "a connection is leaked")
            session.send(b"*1\r\n$%d\r\n" % (2 * MB) + bytes(MB))
            self.site.cleanup.callback(session.close)
        for pid in [*children(cluster.veteran.process.pid), cluster.members[-1].process.pid]:
            os.kill(pid, signal.SIGKILL)

    def summary(self):
        counts = self.journal.counts
        lines = ["%8d  %s" % (counts[name], name) for name in FAULTS + FEATURES + ["outages in the histories", "inconclusive histories"]]
        lines += ["%8d  %s" % (count, name) for name, count in sorted(counts.items()) if name.startswith("checked ")]
        for title, prefix in ("retries", "retry "), ("the nodes' warnings", "warning "), ("their other events", "event "):
            lines.append(title + ": " + ", ".join("%d %s" % (count, name.removeprefix(prefix))
                                                  for name, count in counts.most_common() if name.startswith(prefix)))
        return lines + ["%.2f cores on average, without skein verify" % self.resources.cores()]


def parse_options():
    parser = argparse.ArgumentParser(prog="scripts/test soak", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=120, metavar="N", help="how long the faults go on (120)")
    parser.add_argument("--sabotage", action="store_true", help="delete keys, kill processes and leak behind the test's back: it must fail")
    parser.add_argument("--keep", action="store_true", help="keep the logs and samples of a run that passes, too")
    return parser.parse_args()


def main():
    """Runs `in_namespace` in a new network namespace, which has its own firewall rules and ports."""
    parse_options()
    execute("unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "soak",
            sys.executable, "-c", "import %s as test; raise SystemExit(test.in_namespace())" % __name__, *sys.argv[1:])


def in_namespace():
    options, journal, directory = parse_options(), Journal(), nodes.new_directory("skein-soak-", None)
    signal.signal(signal.SIGTERM, lambda *_: journal.ending.set())
    journal.say("the logs and samples are in " + directory)
    with contextlib.ExitStack() as cleanup:
        soak = Soak(Site(directory, cleanup), journal)
        table = soak.play(options.minutes, options.sabotage)
        print("", *soak.summary(), "", *table, "", sep="\n")
    if journal.failures:
        print("FAILED: %s; the logs are in %s" % (", ".join("%s (%d)" % each for each in journal.failures.items()), directory))
        return 1
    if not options.keep:
        shutil.rmtree(directory)
    print("✔ Test soak passed after %.0f minutes" % (journal.seconds() / 60))
    return 0
