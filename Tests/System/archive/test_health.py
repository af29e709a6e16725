"""The archive repairs itself, survives the cluster's mistakes, and is not called healthy while it could not be restored."""

import contextlib
import os
import pathlib
import shutil
import signal
import time

import pytest

from ..harness import nodes, run, wait
from ..harness.marks import slow
from ..harness.resp import Error, info
from ..harness.site import PRIVATE_MOUNTS
from .support import ArchiveSite, archiver_host, clock_ahead, destroy, helpers, wait_until_archived
from .test_following import catch_up, wait_for_error
from .test_integrity import new_key


def write(site, cluster, rounds=1):
    for _ in range(rounds):
        site.client(cluster.port)("INCR count")
        wait_until_archived(cluster)


def flip(site, name):
    data = site.storage.read(name)
    site.storage.write(name, data[:-1] + bytes([data[-1] ^ 1]))


def newest(site, folder):
    return [name for name in site.listing()["objects"] if name.startswith(folder)][-1]


def status(site, cluster):
    return site.report("status", "-p", cluster.port, code=None)


def move_archiver_to(site, cluster, node):
    wait(lambda: site.client(cluster.port)("SKEIN.TRANSFER", 0, cluster.nodes.index(node) + 1) and archiver_host(cluster) is node, "it leads the system group")


def test_damaged_chunk_manifest_and_identity(site):
    cluster = site.primary(new_key(site), count=1)
    write(site, cluster, 3)
    chunk = newest(site, "chunks/")
    site.storage.delete(site.storage.names("manifests/")[-2])
    for name in chunk, "identity":
        flip(site, name)
    write(site, cluster)
    wait(lambda: len(site.report("archive", "list", site.storage.url, *site.key_options, code=None).get("backups", ())) == 2, "a new base backup", 40)
    site.compare_with_latest(cluster)
    assert site.verify(code=1)["problems"] == [chunk + " is damaged"]
    assert site.listing()["damage"][0].startswith(chunk) and "damage" in site.status(cluster)["notice"]


def test_archiver_returns_the_memory_of_a_verification(site):
    cluster = site.primary("archive-verify-interval 1", count=1)
    archiver, = helpers(cluster)
    idle, megabyte = nodes.resident(archiver), 1 << 20
    client = site.client(cluster.port)
    for batch in range(60):
        client.many([["SET", "%d:%d" % (batch, number), os.urandom(1000)] for number in range(1000)])
    site.run("archive", "backup", "-p", cluster.port)
    moment = time.time()
    wait(lambda: write(site, cluster) or int(info(cluster.port, "archive")["archive_last_verified_time"]) > moment, "a verification", 60)
    assert nodes.peak_resident(archiver) > idle + 60 * megabyte
    wait(lambda: nodes.resident(archiver) < idle + 16 * megabyte, "the archiver has returned its memory")


def test_requested_backup_and_fallback(site):
    cluster = site.primary(count=1)
    write(site, cluster)
    site.run("archive", "backup", "-p", cluster.port)
    assert len(site.listing()["backups"]) == 2
    write(site, cluster)
    destroy(cluster)
    flip(site, newest(site, "bases/"))
    with site.restored() as (client, _):
        assert client("GET count") == b"2"
    assert any("an older base" in text for text in site.transcript)


def test_frozen_archiver_and_follower(site):
    cluster, standby = site.primary(), site.standby(count=1)
    host, client, frozen = archiver_host(cluster), site.client(cluster.port), helpers(cluster) + helpers(standby)
    for pid in frozen:
        os.kill(pid, signal.SIGSTOP)
    catch_up(client, site.client(standby.port))
    assert archiver_host(cluster) is not host and site.listing()["gaps"] == []
    assert not any(os.path.exists("/proc/%d" % pid) for pid in frozen)


def test_time_after_the_archiver_has_stopped(site):
    cluster = site.primary(count=1)
    os.kill(archiver := helpers(cluster)[0], signal.SIGSTOP)
    assert site.client(cluster.port)("SET late 1") == "OK"
    moment = destroy(cluster)
    with contextlib.suppress(ProcessLookupError):
        os.kill(archiver, signal.SIGKILL)
    assert "may lack writes" in site.refusal(moment)


def test_one_node_cannot_use_the_storage(site):
    """With S3 it has a wrong secret. A directory has none, so it has a wrong key."""
    cluster = site.primary(new_key(site))
    bad = next(node for node in cluster.nodes if node is not archiver_host(cluster))
    if site.storage.secrets:
        bad.environment = site.environment | {"AWS_SECRET_ACCESS_KEY": "wrong"}
    else:
        bad.lines.append("archive-key-file " + site.secret("other.key"))
    cluster.crash(bad)
    move_archiver_to(site, cluster, bad)
    wait(lambda: b"archive-failing" in site.client(bad.port)("SKEIN.HEALTH WITHREASONS"), "the nodes report it")
    report = site.report("status", "-p", cluster.port, "--wait")
    assert (report["verdict"], report["safe_to_stop_a_node"]) == ("degraded", True) and "archive" in report["remedies"][0], report
    bad.ready()
    wait(lambda: archiver_host(cluster) is not bad, "the archiver moves", 40)
    write(site, cluster)
    site.compare_with_latest(cluster)


def test_slow_clock_of_the_leader(site):
    cluster = site.primary()
    node = next(node for node in cluster.nodes if node is not archiver_host(cluster))
    node.environment = site.environment | clock_ahead("-30s")
    cluster.crash(node)
    move_archiver_to(site, cluster, node)
    write(site, cluster)
    time.sleep(0.3)
    moment = time.time()
    time.sleep(0.3)
    write(site, cluster)
    with site.restored(moment) as (client, _):
        assert client("GET count") == b"1"


def test_config_set_deletes_no_history_and_sends_no_credentials(site):
    cluster = site.primary(count=1)
    client = site.client(cluster.port)
    write(site, cluster)
    assert client("FLUSHALL") == client("CONFIG SET archive-retention 1 archive-keep-bases 1 archive-base-interval 1") == "OK"
    wait(lambda: client("INCR other") and len(site.listing()["backups"]) > 4, "several more base backups", 60)
    with site.restored(site.listing()["points"][0]["name"]) as (restored, _):
        assert restored("GET count") == b"1"
    assert "shorter retention" in site.status(cluster)["notice"]
    site.run("archive", "prune", site.storage.url, "--retention", 1, "--keep-bases", 1)
    assert site.listing()["points"] == []
    write(site, cluster)
    site.compare_with_latest(cluster)
    for name in "archive-url", "standby-of":
        for url in "s3://b/p?endpoint=http://127.0.0.1:9", "s3://b/p?region=example.com/":
            assert isinstance(client("CONFIG", "SET", name, url), Error), url


def fill_and_prune(site):
    site.dir = site.path("child")
    site = ArchiveSite(site, "directory")
    run("mount", "-t", "tmpfs", "-o", "size=64m", "tmpfs", site.storage.path)
    cluster = site.primary("archive-base-interval 1", "archive-interval 100", count=1)
    client = site.client(cluster.port)
    while len(site.listing()["backups"]) < 5:
        client("SET", "k", os.urandom(100_000))
        time.sleep(0.3)
    run("dd", "if=/dev/zero", "of=%s/.other-data" % site.storage.path, code=1)
    client("SET", "k", os.urandom(300_000))
    wait(lambda: "skein archive prune" in info(cluster.port, "archive")["archive_error"], "the archiver names the remedy")
    site.run("archive", "prune", site.storage.url, "--retention", 1, "--keep-bases", 1)
    site.compare_with_latest(cluster)


def test_full_directory(site):
    if site.storage.secrets:
        pytest.skip("a bucket has no file system to fill")
    site.in_child(PRIVATE_MOUNTS, fill_and_prune)


def test_archive_is_not_created_in_place_of_an_object(site):
    if site.storage.secrets:
        pytest.skip("in a bucket, a prefix does not block an object")
    cluster = site.primary(count=1)
    assert site.client(cluster.port)("CONFIG", "SET", "archive-url", site.storage.url + "/damage") == "OK"
    wait(lambda: "belongs to another archive" in (site.status(cluster)["error"] or ""), "the archiver refuses")
    assert not (site.storage.path / "damage").exists()


def test_prune_as_root_keeps_the_owner(site):
    if site.storage.secrets or os.geteuid():
        pytest.skip("needs root and a directory")
    site.primary(count=1).nodes[0].kill()
    run("chown", "-R", "nobody", site.storage.path)
    site.run("archive", "prune", site.storage.url, "--retention", 1)
    assert {each.owner() for each in site.storage.path.rglob("*")} == {"nobody"}


def test_loading_standby_is_not_backed_up(site):
    standby = site.cluster("standby-of " + site.storage.url, count=1)
    assert "still loading" in site.run("backup", site.path("backups"), "-p", standby.port, code=1).stderr


def test_rotation_on_each_node(site):
    new_key(site)
    files = {"n%d" % number: shutil.copy(site.path("archive.key"), site.path("n%d.key" % number)) for number in (1, 2, 3)}
    cluster = site.primary("encryption-key-file " + site.path("{name}.key"))
    standby = site.standby("archive-key-file " + site.path("archive.key"), count=1)
    other = next(node for node in cluster.nodes if node is not archiver_host(cluster))
    for node in cluster.nodes:
        for step in "add", "promote":
            site.run("secret", step, files[node.name])
        node.logs("directory-key-rewrapped")
    assert "the archive" in site.run("secret", "retire", files[other.name], code=1).stderr
    wait(lambda: other.name in (site.status(cluster)["error"] or "") and status(site, cluster)["verdict"] == "degraded", "the status warns", 30)

    # The remedy: one file with all keys.
    keys = dict.fromkeys(key for file in files.values() for key in pathlib.Path(file).read_text().split())
    for file in files.values():
        pathlib.Path(file).write_text("\n".join(keys))
    for file in files.values():
        wait(lambda file=file: site.run("secret", "retire", file, code=None).returncode == 0, "the old keys are retired")
    wait(lambda: status(site, cluster)["verdict"] == "healthy", "the warning ends", 30)
    wait_for_error(standby, "a promotion may fail")
    site.run("promote", "-p", standby.port)

    other.stop()
    for step in "add", "promote":
        site.run("secret", step, files[other.name])
    assert "the directory" in site.run("secret", "retire", files[other.name], code=1).stderr


def test_unencrypted_data_is_refused_if_there_is_a_key(site):
    cluster = site.primary(count=1)
    write(site, cluster)
    site.run("backup", site.path("backups"), "-p", cluster.port)
    directive = new_key(site)
    assert "not encrypted" in site.refusal("latest") and "not encrypted" in site.verify(code=2)["error"]
    assert "not encrypted" in site.run("restore", site.path("backups"), "--config", site.new_node()[1], *site.key_options, code=2).stderr
    wait_for_error(site.cluster("standby-of " + site.storage.url, directive, count=1), "not encrypted")
    site.compare_with_latest(cluster, "--allow-unencrypted")
    site.standby("encryption-key-file " + site.path("archive.key"), "archive-key-file none", count=1)


def two_copysets(site):
    """Returns the cluster, a client, and the nodes of the copyset without the system group's majority, which it has killed."""
    cluster = site.primary("initial-groups 2", "request-timeout 500", count=6)
    wait(cluster.is_settled, "the groups are placed", 60)
    client = site.client(cluster.port)
    client("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function(keys) return redis.call('HGET', keys[1], 'n') end)")
    assert client("FT.CREATE i SCHEMA n NUMERIC") == "OK"
    client.many([["HSET", key, "n", 1] for key in "ab"])
    wait_until_archived(cluster)
    for node in cluster.nodes[3:]:
        del cluster.serving[node]
        node.kill()
    return cluster, client, cluster.nodes[3:]


def test_recovery_without_the_lost_slots(site):
    cluster, client, _ = two_copysets(site)
    kept, = [key for key in "ab" if client("HSET", key, "n", 2) == 0]
    lost = "ab".replace(kept, "")
    directories = [node.dir for node in cluster.serving]
    for node in cluster.serving:
        node.kill()
    node = site.new_node()[0]
    command = "recover", *directories, "--into", node.dir, "--node-name", node.name, "--force"
    slots = site.run(*command, code=1).stdout.split()[-1]
    assert slots in site.run(*command, "--without-lost-slots").stdout
    node.lines.append("join yes")
    client = site.client(node.start().wait_until_serving().port)
    assert [client("FCALL f 1 " + key) for key in (kept, lost)] == [b"2", None]
    site.restore("latest", "--keys", "*", "--slots", slots, "--replace", "--into", "127.0.0.1:%d" % node.port)
    node.kill()
    client = site.client(node.start().wait_until_serving().port)
    assert [client("FCALL f 1 " + key) for key in (kept, lost)] == [b"2", b"1"]
    wait(lambda: client("FT.SEARCH i * NOCONTENT")[0] == 2, "the index has both keys")


@slow
def test_time_at_which_a_copyset_was_down(site):
    cluster, client, down = two_copysets(site)
    assert 0 in [client("HSET", key, "n", 2) for key in "ab"]
    time.sleep(9)
    moment = time.time()
    cluster.start(down)
    wait_until_archived(cluster)
    assert "no consistent state" in site.refusal(moment)
