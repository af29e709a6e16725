"""Random operations agree with the model, and replicas with each other, through restarts, splits, merges and tiering.

The model predicts each reply, and each whole document is compared with the model after every ten operations on it. Aborted scripts, COPY and
snapshots are mixed in. After each restart, split and merge, all replicas write a snapshot at one log index, and the checksums must be equal.
"""

from ..harness import wait
from ..harness.marks import slow
from ..harness.resp import call, info, is_error, table
from .support import compare_replicas, restart
from .workload import SIZES, Workload


def check(client, steps):
    commands, expected = zip(*steps)
    for words, reply, wanted in zip(commands, client.many(commands), expected):
        if reply != wanted:
            assert reply == wanted, "%.600r" % words


def reshape(cluster, command, count):
    """Splits the first group, or merges the last two, so that there are `count`."""
    numbers = [group["number"] for group in sorted(table(cluster.base, "SKEIN.GROUPS"), key=lambda group: int(group["first-slot"]))]
    wait(lambda: not is_error(call(cluster.base, command, *(numbers[:1] if count > len(numbers) else numbers[-2:]))), command + " is accepted")
    wait(lambda: [group["state"] for group in table(cluster.base, "SKEIN.GROUPS")] == ["settled"] * count, "the groups are settled", 60)


def run_workload(site, cluster, seed, count):
    events = [
        lambda: restart(cluster, cluster.leader() or 1), lambda: reshape(cluster, "SKEIN.SPLIT", 2), lambda: reshape(cluster, "SKEIN.SPLIT", 3),
        lambda: restart(cluster, 1, 2, 3), lambda: reshape(cluster, "SKEIN.MERGE", 2), lambda: None,
    ]
    workload = Workload(seed)
    check(site.client(cluster.base), map(workload.create, SIZES))
    for number, event in enumerate(events, 1):
        client = site.client(cluster.ports[number % 3])
        while workload.counts["operations"] < count * number / len(events):
            if workload.chance.random() < 0.2:
                client("BGSAVE")
            check(client, [step for _ in range(8) for step in workload.round()])
        event()
        check(site.client(cluster.base), workload.verify(SIZES))
        compare_replicas(site, cluster)
    return ", ".join("%d %s" % (total, what) for what, total in workload.counts.most_common())


def test_in_memory(site):
    print(run_workload(site, site.skein(3, "auto-split no"), site.seed, site.size(4000, 100_000)))


@slow
def test_with_tiering(site):
    cluster = site.skein(3, "auto-split no", "storage-engine rocksdb", "debug-spill-everything yes")
    note = run_workload(site, cluster, "tiering %d" % site.seed, site.size(1000, 20_000))
    assert all(int(info(port, "everything")["storage_loads"]) > 0 for port in cluster.ports), "nothing was cold"
    print(note)
