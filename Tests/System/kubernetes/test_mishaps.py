"""Users' mistakes, after bug reports about other operators."""

import pathlib

from ..harness.marks import slow
from ..harness.site import Authority
from .clusters import BASE_SPEC, CLAIMS, LIMIT_SECONDS, SkeinCluster, put_secret
from .operators import Operator
from .support import wait
from .writer import Writer


@slow
def test_orphaning_deletion(site):
    """The usual way around an immutable field."""
    cluster = SkeinCluster(Operator(site), storage={"whenDeleted": "Delete"}).settle()
    writer = Writer(cluster)
    with cluster.step("the resource is created again around its pods"):
        site.kubectl("delete", "skeincluster", "db", "--cascade=orphan")
        assert [claim["metadata"].get("deletionTimestamp") for claim in cluster.objects(CLAIMS).values()] == [None] * 3, "deletions of claims"
        cluster.spec["storage"]["whenDeleted"] = "Retain"  # a finalizer would outlast the operator
        cluster.create()
    writer.finish()


@slow
def test_deleted_and_applied_again(site):
    """The old pods are still terminating when the new resource appears."""
    cluster = SkeinCluster(Operator(site), storage={"whenDeleted": "Delete"}).settle()
    old = cluster.status()["clusterID"]
    cluster.call("SET", "key", "old")

    def set_finalizers(value):
        for pod in cluster.pods():
            site.kubectl("patch", "pod", pod, "--type=merge", "--patch", '{"metadata": {"finalizers": %s}}' % value)
    # On a fast machine, the pods would be gone too early.
    set_finalizers('["skein.dev/test"]')
    site.kubectl("delete", "skeincluster", "db")
    cluster.create()
    cluster.operator.await_passes()
    assert [bool(pod["metadata"].get("deletionTimestamp")) for pod in cluster.objects("pods").values()] == [True] * 3
    set_finalizers("null")
    assert cluster.settle().status()["clusterID"] != old
    assert cluster.call("GET", "key") is None
    cluster.change(storage={"whenDeleted": "Retain"})  # a finalizer would outlast the operator
    cluster.operator.await_passes()


@slow
def test_no_pod_is_ready(site):
    """The nodes serve, but Kubernetes does not think so, as with a sidecar that crashes."""
    probe = {"exec": {"command": ["false"]}}
    node, = BASE_SPEC["podTemplate"]["spec"]["containers"]
    cluster = SkeinCluster(Operator(site), podTemplate={"spec": {"containers": [{**node, "readinessProbe": probe}]}})
    wait(lambda: site.get("services", "db"), "the cluster is founded", LIMIT_SECONDS)
    with cluster.step("the template is corrected", restarts=3):
        cluster.change(podTemplate=BASE_SPEC["podTemplate"])


@slow
def test_deleted_claims_and_secret(site):
    """The command that cleans up after a cluster, given while it runs."""
    cluster = SkeinCluster(Operator(site)).settle()
    writer, old = Writer(cluster), set(cluster.uids(CLAIMS).values())
    writer.finish()
    with cluster.step("all claims are replaced in turn", restarts=3):
        site.kubectl("delete", "pvc,secret", "-l", "skein.dev/cluster=db", "--wait=false")
        wait(lambda: old.isdisjoint(cluster.uids(CLAIMS).values()), "the old claims are gone", LIMIT_SECONDS)
    writer.verify(cluster)


@slow
def test_renamed_certificate(site):
    authority = Authority(site.dir, "ca")
    for name in "old", "new":
        files = *authority.issue(name, names="DNS:db.{0}.svc,DNS:*.db-headless.{0}.svc".format(site.namespace)), authority.file
        put_secret(site, name, {key: pathlib.Path(file).read_text() for key, file in zip(["tls.crt", "tls.key", "ca.crt"], files)})
    cluster = SkeinCluster(Operator(site), tls=authority.context(), secrets={"tlsSecret": "old"}).settle()
    with cluster.step("the old Secret is deleted before the restarts", restarts=3):
        cluster.change(secrets={"tlsSecret": "new"})
        site.delete("secrets", "old")
