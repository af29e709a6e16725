"""An administrator's mistakes: the conditions must name each, and the remedy in the manual must work."""

from ..harness.marks import slow
from .clusters import CLAIMS, LIMIT_SECONDS, SkeinCluster, put_secret
from .operators import Operator
from .support import wait


@slow
def test_at_creation(site):
    cluster = SkeinCluster(Operator(site), secrets={"passwordSecret": "own"}, storage={"storageClassName": "fats"}, config={"maxmemroy": "1gb"})
    cluster.await_condition("Degraded", True, "the Secret own does not exist")
    put_secret(site, "own", {"pass": "word"})
    cluster.await_condition("Degraded", True, "the Secret own has no password")
    cluster.change(podTemplate={"spec": {"serviceAccountName": "absent"}})
    cluster.await_condition("Degraded", True)
    put_secret(site, "own", {"password": "word"})
    cluster.await_condition("Degraded", True, "see the events of the StatefulSet")

    # The class is immutable, and the claims outlive the resource.
    cluster.delete()
    del cluster.spec["storage"]["storageClassName"]
    cluster.create()
    cluster.await_condition("Degraded", True, "is unbound and has the storage class fats")
    for claim in cluster.objects(CLAIMS):
        site.patch(CLAIMS, claim, {"metadata": {"annotations": {"skein.dev/replace": "true"}}})
    cluster.await_condition("Degraded", True, "'maxmemroy': unknown directive")
    cluster.change(config={"maxmemroy": None})
    cluster.settle()
    assert {event["type"] for event in site.list("events") if event["reason"] == "Founding"} == {"Normal"}


@slow
def test_deleted_secret(site):
    cluster = SkeinCluster(Operator(site)).settle()
    password = cluster.password()
    with cluster.step("the generated Secret is deleted"):
        site.delete("secrets", "db-credentials")
        wait(lambda: not cluster.accepts(password), "the password is replaced", LIMIT_SECONDS)
    assert {event["type"] for event in site.list("events") if event["reason"] == "PasswordLost"} == {"Warning"}
    with cluster.step("the old password is supplied"):
        put_secret(site, "own", {"password": password})
        cluster.change(secrets={"passwordSecret": "own"})
    assert cluster.accepts(password)
    # The pods must not wait for each other until their grace period ends, which is longer than this waits.
    cluster.delete()
