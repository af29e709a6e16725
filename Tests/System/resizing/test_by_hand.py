"""What an operator is told before merging groups or adding nodes."""

from ..harness import wait
from ..harness.cluster import Cluster
from ..harness.resp import call, table


def two_groups_apart(site, *directives):
    """Returns a cluster whose groups have 2 and 3 MB, and one node each; and the node of the larger group."""
    cluster = Cluster(site, "initial-groups 2", "replication-factor 1", "auto-split no", *directives)
    client = site.client(cluster.port)
    for number in range(50):
        client("SET", "{%s}%d" % ("bar" if number < 20 else "foo", number), bytes(100_000))
    wait(lambda: [int(group["bytes"]) > least for group, least in zip(cluster.groups(), (1_500_000, 2_500_000))] == [True, True],
         "the sizes are known")
    assert [group["nodes"] for group in cluster.groups()] == ["1", "2"]
    return cluster, cluster.nodes[1]


def test_a_merge_does_not_overfill_a_node(site):
    cluster, _ = two_groups_apart(site, "maxmemory 5mb")
    reply = call(cluster.port, "SKEIN.MERGE", "2", "1")
    assert b"group 1 would move to n2, which has too little memory" in reply, reply


def test_a_merge_moves_nothing_to_a_node_that_is_down(site):
    cluster, receiver = two_groups_apart(site)
    receiver.kill()
    wait(lambda: cluster.groups()[1]["health"] != "ok", "the node is missed")
    reply = call(cluster.port, "SKEIN.MERGE", "1", "2")
    assert b"group 1 would move to n2, which is down" in reply, reply
    cluster.start([receiver])
    wait(lambda: call(cluster.port, "SKEIN.MERGE", "1", "2")[:2] == b":0", "the merge is accepted")


def test_no_copyset_is_promised_while_a_witness_holds_groups(site):
    cluster = Cluster(site, "replication-factor 5")
    assert table(cluster.port, "SKEIN.STATUS")[0]["nodes-until-copyset"] == "7"
    cluster.start([cluster.new_node()], "join 127.0.0.1:%d" % cluster.port, "witness yes")
    wait(lambda: cluster.groups()[0]["nodes"] == "1,2,3,4", "the witness votes")
    assert table(cluster.port, "SKEIN.STATUS")[0]["nodes-until-copyset"] == "0"
