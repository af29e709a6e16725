"""How far the archive is behind: under load, in an idle cluster, and while its storage is out of order."""

import contextlib
import os
import pathlib
import re
import time

from ..harness import wait
from ..harness.marks import slow
from ..harness.object_stores import Directory
from .load import Load, overrun_the_log
from .support import destroy, settled_names, time_of, wait_until_archived

WAL_MEGABYTES = 16


@slow
def test_under_load_and_idle(site):
    """Takes the lag from the storage, not from the nodes. `points.random_times` shows that a cut has all that precedes its time."""
    cluster = site.primary("initial-groups 8", "archive-base-interval 10")
    load, client, first_seen, reported = Load(cluster), site.client(cluster.port), {}, []
    assert client("SET expiring x EX 3600") == "OK"
    end = time.time() + site.size(3, 40)

    def look():
        load.run_for(0.1)
        for name in site.storage.names("manifests/"):
            first_seen.setdefault(name, time.time())
        fields = client.info("archive")
        reported.append(int(fields["archive_lag_ms"]) / 1000)
        return int(fields["archive_last_cut_time"]) > end
    wait(look, "the archive has passed the end of the measurement", 90)
    look()
    load.finish()
    reach = list(reach_of_manifests(site, first_seen))
    lags = [next(first_seen[name] for name, cut in reach if cut > moment) - moment for moment in load.acknowledged if moment < end]
    notes = [site.check_time(max(lags), 3, "%d writes restorable within" % len(lags)), site.check_time(max(reported), 3, "reported")]
    assert max(reported) > 0

    # Otherwise a base backup might be in progress.
    assert client("CONFIG SET archive-base-interval 86400") == "OK"
    names, seconds = settled_names(site, cluster), site.size(4, 180)
    written, began = set(), time.time()
    for _ in range(seconds):
        time.sleep(1)
        assert [client("GET expiring"), site.status(cluster)["lag_ms"]] == [b"x", 0], "the lag of an idle cluster"
        # The heartbeat is overwritten, so each of its versions counts.
        written |= {(name, site.storage.read(name)) for name in set(site.storage.names()) - names}
    assert {name for name, _ in written} == {"heartbeat"} and seconds // 10 <= len(written) <= 2 + (time.time() - began) // 5, [name for name, _ in written]

    assert client("SET last write") == "OK"
    begun = time.time()
    wait_until_archived(cluster)
    notes.append(site.check_time(destroy(cluster) - begun, 3, "%d objects in %d idle seconds, and the next write in" % (len(written), seconds)))
    with site.restored() as (restored, _):
        assert [restored("GET last"), load.judge(restored)] == [b"write", len(load.acknowledged)]
    print("; ".join(notes))


def reach_of_manifests(site, names):
    """Yields each name with the latest time that could be restored while it was the last manifest."""
    copy = Directory(pathlib.Path(site.path("copy")), site.cleanup)
    copy.write("identity", site.storage.read("identity"))
    for name in sorted(names):
        copy.write(name, site.storage.read(name))
        for span in site.report("archive", "list", copy.url)["ranges"]:
            yield name, time_of(span["to"])


def megabytes_in(directory):
    total = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.path.getsize(os.path.join(folder, name))
    return total / 2**20


def outage(site, begin):
    cluster = site.primary("initial-groups 2", "wal-max-size %dmb" % WAL_MEGABYTES)
    load, client, sizes, warned = Load(cluster, tellers=1), site.client(cluster.port), [], []
    load.run_for(1)
    begin()
    begun = time.time()

    def look():
        sizes.append(max(megabytes_in(node.dir) for node in cluster.nodes))
        if not warned and len(sizes) % 8 == 0 and "the archive lags" in site.run("status", "-p", cluster.port, code=None).stdout:
            warned.append(time.time() - begun)
        load.run_for(0.1)
        return warned
    overrun_the_log(client, 5 * WAL_MEGABYTES, between=look)
    wait(look, "the status warns", 90)
    elapsed = time.time() - begun
    lag = site.report("archive", "status", "-p", cluster.port, code=1)["lag_ms"] / 1000
    assert elapsed - 1 < lag < time.time() - begun + 10, "a lag of %.1f s after %.1f s" % (lag, elapsed)
    # Nodes keep half as much log again for an archiver, and have a reserve and snapshots. All of the log would be over five times.
    assert max(sizes) < 3 * WAL_MEGABYTES, "a directory has grown to %.0f MB" % max(sizes)

    site.storage.heal()
    healed = time.time()
    wait(lambda: load.run_for(0.2) or not site.status(cluster)["warning"], "archiving has resumed", 60)
    resumed = time.time() - healed
    load.finish()
    site.compare_with_latest(cluster)
    gap, = site.listing()["gaps"]
    nearest = re.findall(r"\d{4}-\S+Z", site.refusal((begun + healed) / 2))[1:]
    assert nearest == [gap["from"], gap["to"]], "the nearest possible times"
    for moment in nearest:
        with site.restored(moment) as (restored, cut_time):
            assert cut_time == time_of(moment)
            load.judge(restored, cut_time)
    site.verify()
    return "%s; at most %.0f MB on a disk; resumed after %.1f s" % (site.check_time(warned[0], 30, "warned after"), max(sizes), resumed)


@slow
def test_storage_stalls(site):
    print(outage(site, site.storage.stall))


def test_storage_fails(site):
    print(outage(site, site.storage.fail))
