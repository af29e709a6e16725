"""The operator itself: its writes when idle, its upgrade, its Lease and its role."""

import signal
import time

from ..harness import same
from ..harness.marks import alone, slow
from .clusters import CLAIMS, LIMIT_SECONDS, SkeinCluster
from .operators import ACTION, MANIFEST, NAME, Operator, define, install, manifest, resource
from .support import wait
from .test_lifecycle import grow_volumes, rotate_secrets
from .test_recovery import archived_cluster
from .writer import Writer

POD_MONITORS = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "podmonitors.monitoring.coreos.com"},
    "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"kind": "PodMonitor", "plural": "podmonitors"},
             "versions": [{"name": "v1", "served": True, "storage": True,
                           "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]},
}


@slow
def test_idle(site):
    """The long form has an archive, whose lag changes all the time."""
    cluster = archived_cluster(site)[0] if site.is_long else SkeinCluster(Operator(site)).settle()
    operator, writer, seconds = cluster.operator, Writer(cluster), site.size(10, 60)
    operator.await_passes(2)
    actions = operator.actions_by_run()
    # On a busy machine a node may fall behind, which rightly changes the status.
    for _ in range(site.size(3, 1)):
        since = time.time()
        time.sleep(seconds)
        writes, requests = wait(lambda: operator.writes(since), "the Lease is renewed"), operator.requests(since)
        if ("patch", "skeinclusters/status") not in writes:
            break
    assert set(writes) == {("update", "leases")}
    assert operator.actions_by_run() == actions
    assert "pods" in map(resource, requests), "the operator has not looked at the cluster"
    cluster.measured("in %.0f idle seconds: %d reads, %d writes of the Lease, no other write" % (
        time.time() - since, len(requests) - len(writes), len(writes)))
    writer.finish()


@slow
def test_own_upgrade(site):
    """The previous version rendered another pod template from the same spec, and one pod was made from that."""
    def grace(item):
        return item["spec"]["terminationGracePeriodSeconds"]

    def has_rendered():
        current = site.get("statefulsets", "db")
        return current["status"]["observedGeneration"] == current["metadata"]["generation"] and grace(current["spec"]["template"])

    operator = Operator(site)
    cluster = SkeinCluster(operator).settle()
    writer, ours = Writer(cluster), has_rendered()
    with cluster.step("a pod restarts without the operator", restarts=1):
        operator.scale(0)
        site.patch("statefulsets", "db", {"spec": {"template": {"spec": {"terminationGracePeriodSeconds": ours + 1}}}})
        wait(has_rendered, "the controller has the template")
        cluster.restart("db-1")
    assert grace(site.get("pods", "db-1")) == ours + 1
    with cluster.step("upgrade of the operator"):
        operator.scale(1)
        wait(lambda: has_rendered() == ours, "the new operator has applied its template")
        operator.await_passes()
    writer.finish()


@slow
def test_deposed_leader(site):
    operator = Operator(site, replicas=2, lease_seconds=15)
    cluster = SkeinCluster(operator).settle()
    writer, first = Writer(cluster), operator.leader()
    second, = set(operator.pods()) - {first}
    assert ACTION.findall(site.logs(second)) == [], "actions without the Lease"
    with cluster.step("an upgrade whose operator freezes, and thaws after the other has taken over", restarts=3):
        cluster.change(image="skein:2")
        wait(lambda: "evictPod" in ACTION.findall(site.logs(first)), "the upgrade has begun")
        site.kill(first, signal.SIGSTOP)
        wait(lambda: "evictPod" in ACTION.findall(site.logs(second)), "the other operator continues", LIMIT_SECONDS)
        site.kill(first, signal.SIGCONT)
    assert ACTION.findall(site.logs(first)).count("evictPod") == 1
    assert operator.leader() == second
    writer.finish()


@slow
def test_released_lease(site):
    operator = Operator(site, lease_seconds=3600)
    wait(operator.leader, "the Lease is held")
    first = operator.leader()
    same(*(site.exec(first, program, "--version").split()[1] for program in (NAME, "skein-server")))
    site.kill(first)
    wait(lambda: site.logs(first).count("lease-acquired") == 2, "the restarted container resumes")
    operator.scale(0)
    operator.scale(1)
    wait(operator.leader, "another pod has the Lease long before it would expire")


@slow
def test_foreign_objects(site):
    """Others' objects with the names of ours are left alone, and delay no other cluster."""
    operator = Operator(site)
    site.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "taken"}, "data": {"a": "b"}})
    site.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data-taken-1"},
                "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}})
    before, blocked = site.get("configmaps", "taken"), SkeinCluster(operator, name="taken")
    blocked.await_condition("Degraded", "True", "ConfigMap taken exists")
    cluster = SkeinCluster(operator).settle()
    assert site.get("configmaps", "taken") == before
    site.delete("configmaps", "taken")
    blocked.await_condition("Degraded", "True", "data-taken-1 exists")
    assert site.get("statefulsets", "taken") is None
    assert cluster.password() not in operator.log() + str(site.list("events")), "the password is disclosed"


@slow
def test_every_verb_is_used(site):
    optional = "networkpolicies", "podmonitors"
    define(site, POD_MONITORS)
    operator = Operator(site)
    cluster = SkeinCluster(operator, networkPolicy={"enabled": True}, podMonitor={"enabled": True}, storage={"whenDeleted": "Delete"}).settle()
    with cluster.step("edited objects are repaired"):
        for kind in "services", "poddisruptionbudgets", "configmaps", *optional:
            site.patch(kind, "db", {"metadata": {"labels": {"app.kubernetes.io/name": "edited"}}})
            wait(lambda: site.get(kind, "db")["metadata"]["labels"]["app.kubernetes.io/name"] == "skein", kind + " are repaired")
    with cluster.step("optional objects are deleted"):
        cluster.change(networkPolicy={"enabled": False}, podMonitor={"enabled": False})
    assert [site.get(kind, "db") for kind in optional] == [None, None]
    grow_volumes(cluster)
    rotate_secrets(cluster)
    with cluster.step("a missing image, and back", restarts=1):
        cluster.change(image="skein:missing")
        wait(lambda: "skein:missing" in cluster.images(), "a pod has the image", LIMIT_SECONDS)
        cluster.change(image="skein:1")
    cluster.delete()
    wait(lambda: not site.list(CLAIMS) and not site.list("secrets"), "the volumes and secrets are deleted, as the spec asks")

    objects, requests = manifest(), operator.requests()
    granted = {(verb, kind) for rule in objects["ClusterRole"]["rules"] + objects["Role"]["rules"]
               for verb in rule["verbs"] for kind in rule["resources"]}
    used = {(entry["verb"], resource(entry)) for entry in requests}
    # A server-side apply that creates its object needs both verbs.
    used |= {("create", resource(entry)) for entry in requests if entry["responseStatus"]["code"] == 201}
    assert (granted - used, used - granted) == (set(), set()), "unused and missing permissions"
    cluster.measured("all %d permissions of the roles were used, and no other was needed" % len(granted))


@slow
@alone
def test_all_namespaces(site):
    """The installation as it is shipped. It would also act on the clusters of other tests, so this one runs alone."""
    site.cleanup.callback(site.within("skein-system").delete, "deployments", NAME)
    site.kubectl("apply", "--namespace=skein-system", "--filename", MANIFEST)
    install(site)
    site.apply({"apiVersion": "skein.dev/v1alpha1", "kind": "SkeinCluster", "metadata": {"name": "db"}, "spec": {"image": "skein:1"}})
    started = time.time()
    site.kubectl("wait", "--for=condition=Available", "--timeout=%ds" % LIMIT_SECONDS, "skeincluster/db")
    print("measured: conduct.all_namespaces: with all defaults, a cluster is available after %.0f s" % (time.time() - started))
