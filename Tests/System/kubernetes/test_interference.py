"""What users do by mistake, or behind the operator's back."""

from ..harness.marks import slow
from .clusters import CLAIMS, LIMIT_SECONDS, SkeinCluster
from .operators import Operator
from .support import wait
from .writer import Writer


@slow
def test_wrong_from_the_start(site):
    cluster = SkeinCluster(Operator(site), config={"no-such-directive": "1", "timeout": "soon"})
    cluster.await_condition("Available", False, "BackOff")
    cluster.change(config={"no-such-directive": None})
    cluster.await_condition("Available", True)
    cluster.await_condition("Degraded", True, "timeout was refused")
    cluster.change(config={"timeout": "600"})
    assert cluster.settle().setting("timeout") == {"600"}


@slow
def test_changes_by_hand(site):
    def number_of(pod):
        return max((int(member["number"]) for member in cluster.members("db-0") if member["name"] == pod), default=0)

    cluster = SkeinCluster(Operator(site), replicas=4).settle()
    identity, claims, writer = cluster.status()["clusterID"], cluster.uids(CLAIMS), Writer(cluster)
    with cluster.step("the status is erased", nodes=4):
        site.patch("skeinclusters", "db/status", {"status": None})
    with cluster.step("the StatefulSet is scaled down", restarts=1, nodes=4):
        cluster.operator.scale(0)
        site.patch("statefulsets", "db", {"spec": {"replicas": 3}})
        wait(lambda: len(cluster.objects("pods")) == 3, "a pod is gone", LIMIT_SECONDS)
        cluster.operator.scale(1)
        wait(lambda: len(cluster.objects("pods")) == 4, "it returns", LIMIT_SECONDS)
    assert (cluster.uids(CLAIMS), number_of("db-3")) == (claims, 4)
    writer.finish()
    with cluster.step("a member is removed", restarts=1, nodes=4):
        assert cluster.call("SKEIN.FORGET", "db-1", pod="db-0") == "OK"
        wait(lambda: number_of("db-1") > 4, "it is added again", LIMIT_SECONDS)
    with cluster.step("the generated Secret is deleted", nodes=4):
        site.delete("secrets", "db-credentials")
        wait(lambda: site.get("secrets", "db-credentials") and cluster.accepts(cluster.password()), "a new password works", LIMIT_SECONDS)
        cluster.operator.await_passes(2)
    assert cluster.status()["clusterID"] == identity
    writer.verify(cluster)
