"""What the tests share: observations of nodes and the comparison of replicas."""

import collections
import glob
import pathlib
import re

from ..harness import same, wait
from ..harness.resp import encoded, table


def restart(cluster, *some):
    for node in some:
        cluster.kill(node)
    cluster.start()


def elections(cluster):
    """Without those of leadership transfers, which balancing starts in a new cluster."""
    return {line for line in cluster.log() if "role=candidate" in line and "reason=transfer" not in line}


def microseconds(pid, thread="*"):
    """Processor time, which other processes disturb less than they do the clock."""
    return sum(int(pathlib.Path(path).read_text().split()[0]) for path in glob.glob("/proc/%d/task/%s/schedstat" % (pid, thread))) / 1000


def compare_replicas(site, cluster):
    """Makes all replicas of each group write a snapshot at the same index, and compares the checksums. Unlike the cluster's
    own consistency checks, these cover large values in full."""
    clients = [site.client(port) for port in cluster.ports]
    pending = {group["number"] for group in table(cluster.base, "SKEIN.GROUPS")}

    def compare():
        for client in clients:
            client.connection.send(encoded("SAVE"))
        if [client.reply() for client in clients] != ["OK"] * cluster.count:
            return False
        log, checksums, newest = "\n".join(cluster.log()), collections.defaultdict(dict), collections.defaultdict(int)
        assert "diverged" not in log
        for node, group, index, checksum in re.findall(r"(?m)^(n\d+) .* snapshot-durable id=g(\d+)@(\d+)/.* checksum=(\d+)", log):
            checksums[group, int(index)][node] = checksum
            newest[group] = max(newest[group], int(index))
        for snapshot, by_node in checksums.items():
            same(len(set(by_node.values())), 1, "distinct checksums of group %s at index %d" % snapshot)
        pending.difference_update(group for group, index in newest.items() if len(checksums[group, index]) == cluster.count)
        return not pending

    wait(compare, "all replicas have a snapshot of the same index", 60)
