"""Planned changes: scaling, upgrades, volume growth, secret rotation, drains and deletion."""

import time

from ..harness.marks import alone, slow
from .api import APIError
from .clusters import CLAIMS, LIMIT_SECONDS, SkeinCluster
from .operators import Operator
from .pods import FROZEN
from .support import wait
from .writer import Writer


def scale(cluster, count):
    def is_done():
        running = {name for name, pod in cluster.objects("pods").items() if "deletionTimestamp" not in pod["metadata"]}
        stopped = set(before) - running
        for pod in cluster.pods():  # some may not know of a removal yet
            stopped = stopped and stopped & {member["name"] for member in cluster.members(pod)}
        assert not stopped, "the pods of the members %s were deleted" % stopped
        return cluster.is_settled()

    before = cluster.objects("pods")
    # A removed node refuses clients, so no new connection may reach it.
    newcomers = Writer(cluster, "newcomer", writes_per_connection=1)
    with cluster.step("%d -> %d nodes" % (len(before), count)):
        cluster.site.kubectl("scale", "skeincluster", cluster.name, "--replicas=%d" % count)
        wait(is_done, "there are %d nodes" % count, LIMIT_SECONDS)
    newcomers.finish()
    assert sorted(member["name"] for member in cluster.members()) == cluster.pods(count), "members"
    assert sorted(cluster.objects(CLAIMS)) == ["data-" + pod for pod in cluster.pods(count)], "claims"


def grow_volumes(cluster, nodes=3):
    claims = cluster.uids(CLAIMS)
    with cluster.step("volume growth", nodes=nodes):
        cluster.change(storage={"size": "2Gi"})
    assert cluster.uids(CLAIMS) == claims
    template, = cluster.site.get("statefulsets", cluster.name)["spec"]["volumeClaimTemplates"]
    sizes = {claim["status"]["capacity"]["storage"] for claim in cluster.objects(CLAIMS).values()}
    assert sizes | {template["spec"]["resources"]["requests"]["storage"]} <= {"2Gi", str(2 << 30)}, (sizes, template)


def rotate_secrets(cluster, nodes=3):
    def keys():
        return {key for pod in cluster.pods(nodes) for key in cluster.site.exec(pod, "cat", "/secret/cluster.secret").split()}

    old_keys, old_password = keys(), cluster.password()
    with cluster.step("secret rotation", nodes=nodes):
        cluster.change(secrets={"rotation": "1"})
    wait(lambda: not keys() & old_keys, "no pod has the old cluster secret")
    assert len(keys()) == 1, "cluster secrets"
    assert not cluster.accepts(old_password), "the old password is still valid"
    published = cluster.operator.log() + str([cluster.resource(), *map(cluster.site.list, ["events", "configmaps", "pods"])])
    assert not any(text in published for text in (*old_keys, *keys(), old_password, cluster.password())), "a secret has leaked"


def test_killed_after_every_action(site):
    operator = Operator(site, is_killed=True)
    cluster = SkeinCluster(operator, config={"initial-groups": "4"}).settle()
    identity, writer = cluster.status()["clusterID"], Writer(cluster)
    for nodes in site.size([4, 3], [5, 3, 5]):
        scale(cluster, nodes)
    grow_volumes(cluster, nodes)
    rotate_secrets(cluster, nodes)
    # Last, so that pods must start from the recreated StatefulSet and with the new secrets.
    with cluster.step("upgrade", restarts=nodes, nodes=nodes):
        cluster.change(image="skein:2")
    assert cluster.images() == ["skein:2"] * nodes
    assert cluster.status()["clusterID"] == identity
    writer.finish()
    runs = [actions for actions in operator.actions_by_run() if actions]
    actions = sum(map(len, runs))
    cluster.measured("%d actions, %d kills of the operator" % (actions, len(runs)))
    assert len(runs) >= max(20, actions * site.size(0.8, 1)), "the kills came too late"


@slow
def test_rotation_with_a_late_kubelet(site):
    """One pod does not see the new secret, and another must still reach it after a restart."""
    def freeze(value):
        site.patch("pods", "db-2", {"metadata": {"annotations": {FROZEN: value}}})

    def keys(pod):
        return site.exec(pod, "cat", "/secret/cluster.secret").split()

    cluster = SkeinCluster(Operator(site)).settle()
    writer, (old,) = Writer(cluster), keys("db-2")
    with cluster.step("a rotation that waits for one pod", restarts=1):
        freeze("true")
        cluster.change(secrets={"rotation": "1"})
        wait(lambda: len(keys("db-0")) == 2, "the new secret is added")
        cluster.restart("db-0")
        cluster.measured("Progressing says " + cluster.await_condition("Progressing", True, "db-2"))
        cluster.operator.await_passes(10)
        assert (keys("db-0")[0], keys("db-2")) == (old, [old]), "the secrets in use"
        freeze(None)
    wait(lambda: all(old not in keys(pod) for pod in cluster.pods()), "no pod has the old secret")
    writer.finish()


@slow
def test_changes_at_once_and_reverted(site):
    cluster = SkeinCluster(Operator(site, is_killed=True), replicas=4, config={"initial-groups": "4"}).settle()
    writer = Writer(cluster)
    with cluster.step("a removal that is called off"):
        cluster.change(replicas=3)
        wait(lambda: "name=drainNode" in cluster.operator.log(), "the node is draining")
        cluster.change(replicas=4)
    wait(lambda: [member["state"] for member in cluster.members()] == ["member"] * 4, "all four are members again")
    password = cluster.password()
    with cluster.step("shrinking, an upgrade, volume growth and a rotation at once", restarts=3):
        cluster.change(replicas=3, image="skein:2", storage={"size": "2Gi"}, secrets={"rotation": "1"})
    assert cluster.images() == ["skein:2"] * 3
    assert not cluster.accepts(password)
    writer.finish()


@slow
@alone
def test_drain(site):
    def is_evicted(pod):
        try:
            site.evict(pod)
        except APIError as error:
            assert error.status == 429, error.message
            return False
        return True

    def machine():
        return cluster.objects("pods").get("db-0", {}).get("spec", {}).get("nodeName")

    cluster = SkeinCluster(Operator(site)).settle()
    writer, drained = Writer(cluster), machine()
    with cluster.step("kubectl drain", restarts=1):
        site.cleanup.callback(site.kubectl, "uncordon", drained)
        site.kubectl("drain", drained, "--delete-emptydir-data", "--timeout=%ds" % LIMIT_SECONDS, "--pod-selector=skein.dev/cluster=db")
        moved = wait(machine, "the pod is scheduled")
        assert moved != drained
        wait(lambda: ("db-0", moved) in [(member["name"], member["host-label"]) for member in cluster.members()], "the node has its new host")
    with cluster.step("evictions as fast as the budget allows", restarts=3):
        for pod in cluster.pods():
            uid = cluster.uids("pods")[pod]
            wait(lambda: is_evicted(pod), "the budget allows an eviction", LIMIT_SECONDS)
        wait(lambda: cluster.uids("pods").get(pod, uid) != uid and cluster.members(pod), "the last pod is back", LIMIT_SECONDS)
    writer.finish()


@slow
def test_deletion_and_recreation(site):
    cluster = SkeinCluster(Operator(site), replicas=site.size(3, 4)).settle()
    writer = Writer(cluster)
    writer.finish()
    before = cluster.uids(CLAIMS), cluster.password(), cluster.status()["clusterID"]
    started = time.time()
    cluster.delete()
    assert cluster.uids(CLAIMS) == before[0], "claims"
    cluster.measured("deleted in %.0f s; all %d volumes are kept" % (time.time() - started, len(before[0])))
    with cluster.step("created again on its volumes"):
        cluster.create()
    assert (cluster.uids(CLAIMS), cluster.password(), cluster.status()["clusterID"]) == before
    writer.verify(cluster)
