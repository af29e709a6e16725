"""Samples the memory, file descriptors and disk of all processes, and judges whether they are level.

Logs, snapshots and RocksDB's files grow and shrink in cycles, and a node holds less while there are five. So a quarter of the run is
represented by the 90th percentile of its samples: the top of those cycles, without single spikes. The last quarter may exceed the third by
`TOLERANCES`."""

import collections
import contextlib
import os
import pathlib
import time

from Tests.System.archive.support import children
from Tests.System.harness import nodes

MB = 1 << 20
# A share, and an amount. For memory that is half of a write buffer of RocksDB, and for the disk a base backup and a file of RocksDB.
# The descriptors allow for the clients that happen to choose the same node.
TOLERANCES = {"memory MB": (0.05, 8), "disk MB": (0.1, 32), "descriptors": (0, 8)}


def disk_bytes(directory):
    total = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(os.path.join(folder, name)).st_blocks * 512
    return total


def is_verifying(pid):
    """Whether an archiver is replaying the archive. The memory for that depends on the largest group, and is returned afterwards."""
    return any("(verification) R" in path.read_text() for path in pathlib.Path("/proc/%d/task" % pid).glob("*/stat"))


class Resources:
    """A series follows the veteran, its front end, or the largest of the processes of one kind that come and go. Each process's
    own samples are in samples.tsv."""

    def __init__(self, cluster, journal):
        self.cluster, self.journal, self.series, self.cpu_seconds = cluster, journal, collections.defaultdict(list), {}
        self.file = cluster.site.cleanup.enter_context(open(cluster.site.path("samples.tsv"), "w", buffering=1))

    def measurements(self):
        """Yields the series, the node or process, the quantity and its value."""
        yield "archive", "archive", "disk MB", disk_bytes(self.cluster.archive) / MB
        for node in list(self.cluster.members):
            owner = node.name if node is self.cluster.veteran else "other nodes"
            yield owner, node.name, "disk MB", disk_bytes(node.dir) / MB
            for pid in [node.process.pid, *children(node.process.pid)]:
                # It may end at any moment.
                with contextlib.suppress(OSError, IndexError):
                    role = pathlib.Path("/proc/%d/cmdline" % pid).read_text().split("\0")[1]
                    name = {"etcd": "etcd front end of " + owner, "archive": "archiver"}.get(role, owner)
                    self.cpu_seconds[pid] = nodes.cpu_seconds(pid)
                    if not is_verifying(pid):
                        yield name, "%s/%d" % (node.name, pid), "memory MB", nodes.resident(pid) / MB
                    yield name, "%s/%d" % (node.name, pid), "descriptors", len(os.listdir("/proc/%d/fd" % pid))

    def sample(self):
        moment, largest = self.journal.seconds(), collections.defaultdict(int)
        for name, source, quantity, value in self.measurements():
            self.file.write("%.0f\t%s\t%s\t%s\t%.1f\n" % (moment, name, source, quantity, value))
            largest[quantity, name] = max(largest[quantity, name], value)
        for key, value in largest.items():
            self.series[key].append((moment, value))

    def cores(self):
        """The average use by the nodes, their helpers and this program."""
        return (sum(self.cpu_seconds.values()) + time.process_time()) / self.journal.seconds()

    def latest(self, name):
        return ", ".join("%.0f %s" % (self.series[quantity, name][-1][1], quantity) for quantity in TOLERANCES)

    def judge(self, begin, end, is_binding):
        """Returns a table of the quarters between these times."""
        lines = ["%-46s%8s%8s%8s%8s%8s" % ("90th percentile in the quarter", 1, 2, 3, 4, "limit")]
        for (quantity, name), samples in sorted(self.series.items()):
            quarters = [sorted(value for moment, value in samples if (moment - begin) * 4 // (end - begin) == quarter) for quarter in range(4)]
            if not all(quarters):
                self.journal.fail("not exercised", "a quarter has no sample of " + name)
                continue
            tops, (share, amount) = [values[len(values) * 9 // 10] for values in quarters], TOLERANCES[quantity]
            limit = tops[2] * (1 + share) + amount
            lines.append("%-46s%8.0f%8.0f%8.0f%8.0f%8.0f" % (quantity + ", " + name, *tops, limit))
            if is_binding and tops[3] > limit:
                self.journal.fail("growth of " + quantity, "%s: from %.0f to %.0f" % (name, tops[2], tops[3]))
        return lines
