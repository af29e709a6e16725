"""Disks and storages that are set back, wrong clocks, and mistakes of operators."""

import datetime
import os
import random
import shutil
import time

from ..harness import wait
from ..harness.loading import load, random_values
from ..harness.marks import slow
from ..harness.resp import info
from .load import overrun_the_log
from .support import clock_ahead, destroy, digest, time_text, wait_until_archived
from .test_following import catch_up, pair, wait_for_error


def single(site, *directives):
    cluster = site.primary("initial-groups 1", "archive-interval 100", *directives, count=1)
    return cluster, cluster.nodes[0]


def test_data_directory_is_set_back(site):
    """The node uses the same indexes and terms again, for other entries."""
    cluster, node = single(site)
    node.kill()
    shutil.copytree(node.dir, node.dir + ".copy")
    client = site.client(node.start().wait_until_serving().port)
    for _ in range(8):
        client("INCR undone")
        wait_until_archived(cluster)
    moment, undone = site.listing()["ranges"][0]["to"], digest(client)
    standby = site.standby(count=1)
    node.kill()
    shutil.rmtree(node.dir)
    os.rename(node.dir + ".copy", node.dir)
    before = site.objects()
    client = site.client(node.start().wait_until_serving().port)
    client("INCR kept")
    error = wait(lambda: site.status(cluster)["error"], "the archiver complains")
    assert site.status(cluster)["lag_ms"] > 0, "a write that the archive lacks counts as archived"
    assert "set back" in error, error
    assert site.objects() == before, "an old copy of the cluster has changed the archive"
    wait(lambda: client("INCR kept") and len(site.listing()["ranges"]) == 2, "a new timeline begins", 60)
    site.compare_with_latest(cluster)
    with site.restored(moment) as (restored, _):
        assert digest(restored) == undone
    assert "set back" in site.status(cluster)["notice"]
    wait_for_error(standby, "set back")
    reader = site.client(standby.port)
    assert digest(reader) == undone and reader("CONFIG", "SET", "standby-of", "") == "OK" and reader("INCR undone") == 9


def test_set_back_is_hidden_by_a_gap(site):
    """The log entry that would show the other history is dropped before the archiver can read it."""
    cluster, node = single(site, "wal-max-size 16mb")
    node.kill()
    shutil.copytree(node.dir, node.dir + ".copy")
    site.client(node.start().wait_until_serving().port)("INCR undone")
    wait_until_archived(cluster)
    standby = site.standby(count=1)
    node.kill()
    shutil.rmtree(node.dir)
    os.rename(node.dir + ".copy", node.dir)
    site.storage.fail()
    overrun_the_log(site.client(node.start().wait_until_serving().port), 96, lambda: time.sleep(0.05))
    site.storage.heal()
    wait(lambda: "restarted during a gap" in (site.status(cluster)["notice"] or ""), "a new timeline begins", 60)
    wait_for_error(standby, "set back")
    assert site.client(standby.port)("GET undone") == b"1"


def test_restart_after_snapshots_is_no_set_back(site):
    cluster, node = single(site)
    for _ in range(3):
        client = site.client(node.port)
        client("INCR kept")
        wait_until_archived(cluster)
        for _ in range(2):
            client("BGSAVE")
            wait(lambda: b"rdb_bgsave_in_progress:0" in client("INFO persistence"), "it has saved")
            node.kill()
            client = site.client(node.start().wait_until_serving().port)
    client("INCR kept")
    wait_until_archived(cluster)
    assert len(site.listing()["ranges"]) == 1 and not site.status(cluster)["notice"]


def test_archive_inside_the_data_directory(site):
    cluster, node = single(site)
    os.symlink(node.dir, site.path("link"))
    assert site.client(node.port)("CONFIG", "SET", "archive-url", "file://" + site.path("link/deep/archive")) == "OK"
    wait(lambda: "inside the node's data directory" in (site.status(cluster)["error"] or ""), "the status warns")
    wait(lambda: site.status(cluster)["last_cut_time"], "archiving continues")
    site.run("status", "-p", node.port, code=1)


def test_standby_meets_an_older_archive(site):
    """It may have the only copy of the later writes."""
    _, standby, writer, reader = pair(site)
    older = os.path.join(site.dir, "older")
    for name, contents in site.objects().items():
        os.makedirs(os.path.dirname(path := os.path.join(older, name)), exist_ok=True)
        with open(path, "wb") as file:
            file.write(contents)
    copied = time.time() * 1000
    catch_up(writer, reader)
    wait(lambda: int(reader.info("standby")["standby_position_ms"]) > copied, "the position is stored")
    expected = digest(reader)
    assert reader("CONFIG", "SET", "standby-of", "file://" + older) == "OK"
    wait_for_error(standby, "older than")
    assert digest(reader) == expected
    assert reader("CONFIG", "SET", "standby-of", site.storage.url) == "OK"
    catch_up(writer, reader)


def test_import_tool_meets_a_standby(site):
    *_, reader = pair(site)
    for command in "CLIENT IMPORT-SOURCE ON", "SET foreign 1":
        assert reader(command).split()[0] == "READONLY", command


@slow
def test_clock_is_a_year_ahead_for_a_moment(site):
    cluster, node = single(site, "archive-base-interval 1", "archive-keep-bases 1")
    first = site.listing()["ranges"][0]["from"]
    for clock in {}, clock_ahead("+365d"), {}:
        node.kill()
        node.environment = site.environment | clock
        client = site.client(node.start().wait_until_serving().port)
        if clock and site.storage.url.startswith("s3:"):
            wait(lambda: client("INCR count") and b"RequestTimeTooSkewed" in client("INFO archive"), "S3 refuses the signature's date")
            continue
        for _ in range(2):
            last = site.listing()["backups"][-1]
            wait(lambda: client("INCR count") and site.listing()["backups"][-1] != last, "another base backup", 60)
    wait_until_archived(cluster)
    # After a correction, the cluster clock stays up to 100 ms ahead of the wall clock, and so do the timestamps of the cuts.
    time.sleep(0.2)
    with site.restored(time.time()) as (restored, _):
        assert (restored("GET count"), site.listing()["ranges"][0]["from"]) == (client("GET count"), first)


def test_time_in_the_future(site):
    """Local time, given as UTC, must not yield the damage that it was meant to precede."""
    single(site)
    assert "future" in site.refusal(time_text(time.time() + 3600))


def test_time_with_an_offset(site):
    cluster, _ = single(site)
    client = site.client(cluster.port)
    for _ in range(2):
        moment = datetime.datetime.fromisoformat(site.listing()["ranges"][0]["to"])
        client("INCR count")
        wait_until_archived(cluster)
    for hours in 0, 5.5, -8:
        text = moment.astimezone(datetime.timezone(datetime.timedelta(hours=hours))).isoformat()
        assert site.restore(text, "--config", site.new_node()[1])["time"] == round(moment.timestamp() * 1000), text
    for zone in "", "+24:00", "+01:60", "+1", ".Z":
        assert "is not a time" in site.refusal("2026-12-18T01:00:00" + zone), zone


def test_way_out_of_a_damaged_manifest(site):
    """Follows docs/operating/archive.md."""
    cluster, _ = single(site)
    client, manifests = site.client(cluster.port), []
    for _ in range(3):
        client("INCR count")
        wait_until_archived(cluster)
        manifests.append(site.storage.names("manifests/"))
    destroy(cluster)
    lost = sorted(set(site.storage.names("manifests/")) - set(manifests[0]))
    site.storage.write(lost[0], site.storage.read(lost[0])[:-1])
    assert lost[0] in site.run("archive", "verify", site.storage.url, code=1).stdout
    error = site.restore("latest", "--config", site.new_node()[1], code=1)["error"]
    assert lost[0] in error
    with site.restored(error.split()[-1]) as (restored, _):
        assert restored("GET count") == b"1"


def test_hash_whose_fields_have_expired(site):
    cluster, _ = single(site)
    client = site.client(cluster.port)
    client.many([command.split() for command in ("HSET all a 1", "HSET some a 1 b 2", "HEXPIRE all 2 FIELDS 1 a", "HEXPIRE some 2 FIELDS 1 a")])
    assert [client("FLUSHALL"), client("HSET all live 1")] == ["OK", 1]
    time.sleep(2.1)
    wait_until_archived(cluster)
    report = site.restore(site.listing()["points"][0]["name"], "--keys", "*", "--into", "127.0.0.1:%d" % cluster.port, "--replace")
    assert [client("HKEYS all"), client("HKEYS some"), report["restored"]] == [[b"live"], [b"b"], 1]


@slow
def test_promoted_cluster_is_made_a_standby_at_once(site):
    _, standby, _, reader = pair(site)
    site.run("promote", "-p", standby.port)
    assert [reader("SET mine 1"), reader("CONFIG", "SET", "standby-of", site.storage.url)] == ["OK", "OK"]
    wait_for_error(standby, "only an empty one")
    assert reader("GET mine") == b"1"


def test_flush_keeps_the_log_that_the_archive_lacks(site):
    cluster, node = single(site, "wal-max-size 16mb")
    client = site.client(node.port)
    load(node.port, random_values(60_000, 1000, random.Random()), window=3)
    assert client("SAVE") == "OK"
    wait_until_archived(cluster)
    site.storage.fail()
    overrun_the_log(client, 40)
    wait(lambda: info(node.port, "archive")["archive_lagging"] == "1", "the archive lags", 40)
    assert client("FLUSHALL") == "OK"
    # The log's limit is recomputed ten times a second.
    time.sleep(1)
    assert client("SAVE") == "OK"
    site.storage.heal()
    wait_until_archived(cluster)
    assert site.listing()["gaps"] == []
