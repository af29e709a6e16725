"""Bad images, and volumes that are lost or cannot grow."""

import pathlib
import signal
import time

from ..harness import GONE, SLOWDOWN
from ..harness.marks import slow
from .clusters import CLAIMS, LIMIT_SECONDS, SkeinCluster
from .operators import Operator
from .support import wait
from .writer import Writer


@slow
def test_bad_image(site):
    cluster = SkeinCluster(Operator(site)).settle()
    writer = Writer(cluster)
    for image in site.size(["skein:crashing"], ["skein:crashing", "skein:missing"]):
        with cluster.step("to %s and back" % image, restarts=1):
            cluster.change(image=image)
            wait(lambda: image in cluster.images(), "a pod has the bad image", LIMIT_SECONDS)
            cluster.measured("Degraded says " + cluster.await_condition("Degraded", True, "BackOff"))
            cluster.operator.await_passes(site.size(5, 15))
            assert cluster.images() == ["skein:1", "skein:1", image]
            cluster.await_condition("Available", True)
            writer.await_progress()
            cluster.change(image="skein:1")
        assert cluster.images() == ["skein:1"] * 3
    writer.finish()


def lose_volume(cluster, pod, title, lose):
    """It has healed when a new member of that name votes in all groups, and the old one is gone."""
    def has_healed():
        members = cluster.members()
        return len(members) == 3 and all(member["number"] != old and member["voting"] == member["cluster-groups"] for member in members)

    old, = (member["number"] for member in cluster.members() if member["name"] == pod)
    started = time.time()
    with cluster.step(title, restarts=1):
        lose("data-" + pod)
        wait(has_healed, pod + " is replaced", LIMIT_SECONDS)
        cluster.await_ready(pod, started)
        cluster.operator.await_passes(1)
    assert time.time() - started < cluster.site.size(180, 60) * SLOWDOWN, "healing took too long"


def delete_volumes(site, *claims):
    for claim in claims:
        site.delete(CLAIMS, claim)
    for claim in claims:
        site.delete("pods", claim.removeprefix("data-"), gracePeriodSeconds=1)


def check_no_cluster(cluster, since):
    """Once all pods have started again, none may accept a write or become ready."""
    def pods_that(what):
        return {event.pod for event in cluster.site.history() if event.time > since and event.what == what} & set(cluster.pods())

    wait(lambda: len(pods_that("start")) == 3, "all pods have started again", LIMIT_SECONDS)
    deadline = time.time() + cluster.site.size(6, 15)
    while time.time() < deadline:
        for pod in cluster.pods():
            try:
                client = cluster.connect(pod, logs_in=False)
                client.socket.settimeout(1)
                client("AUTH", cluster.password())
                assert client("SET", "key", "value") != "OK", pod + " belongs to an empty cluster"
            except GONE:
                pass
        time.sleep(0.5)
    assert pods_that("ready") == set(), "ready pods"


def test_emptied_volumes(site):
    operator = Operator(site)
    cluster = SkeinCluster(operator).settle()
    identity, writer = cluster.status()["clusterID"], Writer(cluster, expects_wipe=True)
    lose_volume(cluster, "db-0", "one emptied volume heals", site.wipe)
    writer.finish()
    # The pods are still the founders, and the operator cannot step in.
    operator.scale(0)
    since = time.time()
    site.wipe(*cluster.objects(CLAIMS))
    check_no_cluster(cluster, since)
    operator.scale(1)
    cluster.measured("all volumes emptied: Available=False, " + cluster.await_condition("Available", False, "VolumesLost"))
    check_no_cluster(cluster, since)
    assert cluster.status()["clusterID"] == identity


@slow
def test_deleted_volumes(site):
    def ask_for_replacement(claim):
        site.kubectl("annotate", "pvc", claim, "skein.dev/replace=true")

    cluster = SkeinCluster(Operator(site, is_killed=True)).settle()
    identity, writer = cluster.status()["clusterID"], Writer(cluster)
    lose_volume(cluster, "db-0", "one deleted claim heals", lambda claim: delete_volumes(site, claim))
    lose_volume(cluster, "db-1", "a claim is replaced on request", ask_for_replacement)
    writer.finish()
    since = time.time()
    delete_volumes(site, *cluster.objects(CLAIMS))
    cluster.measured("all claims deleted: Available=False, " + cluster.await_condition("Available", False, "VolumesLost"))
    check_no_cluster(cluster, since)
    assert cluster.status()["clusterID"] == identity


@slow
def test_upgrade_with_a_frozen_node(site):
    """Kubernetes still takes the frozen node for ready, so only the operator's own check protects the majority."""
    probes = {name: {"failureThreshold": 1000} for name in ("readinessProbe", "livenessProbe")}
    cluster = SkeinCluster(Operator(site), podTemplate={"spec": {"containers": [{"name": "skein", **probes}]}}).settle()
    writer = Writer(cluster)
    writer.finish()
    with cluster.step("an upgrade that begins with a frozen node", restarts=3):
        since = time.time()
        site.kill("db-1", signal.SIGSTOP)
        cluster.change(image="skein:2")
        cluster.await_condition("Degraded", True)
        cluster.operator.await_passes(3)
        assert cluster.disruptions(["db-0", "db-2"], since) == [], "healthy pods that were stopped"
        site.kill("db-1", signal.SIGCONT)
    writer.verify(cluster)


@slow
def test_volumes_that_cannot_grow(site):
    cluster = SkeinCluster(Operator(site), storage={"storageClassName": "fixed"}).settle()
    writer = Writer(cluster)
    cluster.change(storage={"size": "2Gi"})
    cluster.measured("Degraded says " + cluster.await_condition("Degraded", True, "resize"))
    cluster.change(replicas=4)
    wait(lambda: len(cluster.members()) == 4, "other changes go on", LIMIT_SECONDS)
    with cluster.step("the size is taken back"):
        cluster.change(storage={"size": "1Gi"})
    assert site.get("statefulsets", "db")["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"] == "1Gi"
    writer.finish()


@slow
def test_foreign_volume(site):
    """A volume from another namespace differs from the pod's own only in the address that its first pod has recorded."""
    cluster = SkeinCluster(Operator(site)).settle()
    owner = pathlib.Path(site.volume("data-db-2"), "owner")
    original = owner.read_text()
    assert original.startswith("db-2.") and original.endswith(".%s.svc\n" % site.namespace), original
    owner.write_text(original.replace(site.namespace, "production"))
    site.kubectl("delete", "pod", "db-2")
    wait(lambda: ".production.svc, not to db-2." in site.logs("db-2"), "the pod refuses the volume", LIMIT_SECONDS)
    owner.write_text(original)
    cluster.settle()
