"""The archive on MinIO: a restore to a point in time, and a standby."""

import pathlib
import secrets
import time

from ..harness.marks import slow
from ..harness.object_stores import MinIO
from .clusters import CLAIMS, SkeinCluster, put_secret
from .network import HOST
from .operators import Operator
from .support import wait
from .test_failures import check_no_cluster, lose_volume
from .writer import Writer

SECRETS = {"passwordSecret": "login", "encryptionKeySecret": "key"}


def archived_cluster(site):
    """Returns a cluster with an encrypted archive, the archive as a spec names it, and its storage."""
    operator = Operator(site, is_killed=site.is_long)
    storage = MinIO(pathlib.Path(site.dir), site.cleanup, address=HOST)
    put_secret(site, "storage", storage.environment)
    put_secret(site, "login", {"password": secrets.token_hex(16)})
    put_secret(site, "key", {"encryption.key": secrets.token_hex(32) + "\n"})
    archive = {"url": storage.url, "credentialsSecret": "storage"}
    cluster = SkeinCluster(operator, backup=archive, secrets=SECRETS).settle()
    cluster.await_condition("BackupSucceeded", True)
    return cluster, archive, storage


def await_archive(cluster):
    """Waits until all acknowledged writes are restorable."""
    time.sleep(2)
    wait(lambda: "archive_lag_ms:0\r" in cluster.call("INFO", "archive"), "the archive is up to date")


def test_point_in_time(site):
    source, archive, _ = archived_cluster(site)
    before = Writer(source, "before")
    before.finish()
    await_archive(source)
    point = int(time.time()) + 1
    time.sleep(2)
    after = Writer(source, "after")
    assert source.call("DEL", before.key(0)) == "1"
    after.finish()
    await_archive(source)

    def complete_columns():
        titles, cells = map(str.split, site.kubectl("get", "skeinclusters").splitlines())
        return len(cells) == len(titles) and cells[titles.index("READY")] == "3" and dict(zip(titles, cells))

    columns = wait(complete_columns, "kubectl get shows all columns, and three ready nodes")
    source.measured("kubectl get shows %s" % columns)
    assert columns["HEALTH"].isalpha() and columns["ARCHIVE-LAG"][0] in "<>" and source.status()["lastBackup"]
    assert columns["VERSION"] in site.exec("db-0", "skein-server", "--version")

    identity, claims = source.status()["clusterID"], source.uids(CLAIMS)
    site.delete("skeinclusters", source.name)
    copy = SkeinCluster(source.operator, "copy", secrets=SECRETS, restoreFrom={**archive, "time": time.strftime("%FT%TZ", time.gmtime(point))})
    with copy.step("restore"):
        site.kubectl("wait", "--for=condition=Available", "--timeout=240s", "skeincluster/copy")
    before.verify(copy)
    assert after.found_in(copy) == [], "writes after the point"
    assert len(copy.members()) == 3
    assert copy.status()["clusterID"] != identity
    wait(lambda: not source.objects("pods"), "the source's pods are gone")
    assert source.uids(CLAIMS) == claims
    copy.measured("all %d writes before the point, none of the %d after it; the deleted source has kept its volumes" % (
        len(before.times), len(after.times)))
    if site.is_long:
        writer = Writer(copy, expects_wipe=True)
        lose_volume(copy, "copy-0", "the pod that restored loses its volume, and joins", site.wipe)
        writer.finish()
        since = time.time()
        site.wipe(*copy.objects(CLAIMS))
        check_no_cluster(copy, since)


@slow
def test_standby_and_promotion(site):
    primary, archive, _ = archived_cluster(site)
    writer = Writer(primary)
    standby = SkeinCluster(primary.operator, "standby", secrets=SECRETS, standbyOf=archive).settle()
    wait(lambda: standby.status().get("standby") == "following" and writer.found_in(standby), "the standby follows")
    with standby.step("upgrade of the standby", restarts=3):
        standby.change(image="skein:2")
    writer.finish()
    await_archive(primary)
    primary.delete()
    standby.operator.await_passes()
    assert standby.call("SET", "key", "value").startswith("-READONLY"), "only the user may promote"
    with standby.step("promotion"):
        site.exec("standby-0", "skein-pod", "cli", "promote")
        wait(lambda: standby.status().get("standby") == "promoted", "the status shows the promotion")
    writer.verify(standby)
    writer = Writer(standby, "promoted")
    standby.operator.await_passes()
    standby.change(standbyOf=None, backup={**archive, "url": archive["url"].replace("/archive", "/second")})
    standby.settle().await_condition("BackupSucceeded", True)
    writer.finish()


@slow
def test_failing_storage(site):
    cluster, archive, storage = archived_cluster(site)
    writer = Writer(cluster)
    with cluster.step("an outage of the storage"):
        storage.fail()
        cluster.measured("BackupSucceeded=False, " + cluster.await_condition("BackupSucceeded", False))
        storage.heal()
        cluster.await_condition("BackupSucceeded", True)
    writer.finish()
    copy = SkeinCluster(cluster.operator, "copy", secrets=SECRETS, restoreFrom={**archive, "time": "2001-01-01T00:00:00Z"})
    copy.measured("a time before the archive: " + copy.await_condition("Degraded", True, "before its oldest backup"))
    copy.operator.await_passes(10)
    copy.await_condition("Available", False)
    assert (copy.status()["readyReplicas"], site.get("services", "copy")) == (0, None), "an empty cluster instead of a restored one"
