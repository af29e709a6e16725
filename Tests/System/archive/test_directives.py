"""Directives on the wrong node, and an archive that is not where they say."""

import time

import pytest

from ..harness import wait
from ..harness.marks import slow
from ..harness.resp import info
from .support import wait_until_archived


def wait_for_archive_error(cluster, text):
    wait(lambda: text in info(cluster.port, "archive")["archive_error"], "the archiver reports: " + text, 30)


def test_node_joins_with_the_file_of_a_standby(site):
    cluster = site.cluster()
    client = site.client(cluster.port)
    cluster.start([cluster.new_node()], "join 127.0.0.1:%d" % cluster.port, "standby-of " + site.storage.url, "maxmemory-samples 9")
    wait(lambda: client("CONFIG GET maxmemory-samples")[1] == b"9", "the cluster has taken the node's first values")
    assert client("SET key value") == "OK"
    wait(lambda: "standby-of" in site.run("config", "diff", "-p", cluster.port, code=None).stdout, "the file is reported")


def test_primary_is_told_to_follow_itself(site):
    client = site.client(site.primary(count=1).port)
    reply = client("CONFIG", "SET", "standby-of", site.storage.url)
    assert "own archive" in reply, reply
    assert client("SET key value") == "OK"


def test_standby_with_the_file_of_its_primary_starts_first(site):
    standby = site.cluster("archive-url " + site.storage.url, "standby-of " + site.storage.url, count=1)
    wait(lambda: site.storage.names() or info(standby.port, "archive")["archive_error"], "its archiver has started")
    assert site.storage.names() == [], "what the standby has written to the primary's place"
    wait_for_archive_error(standby, "standby-of")
    assert site.client(standby.port)("CONFIG", "SET", "archive-url", "") == "OK"
    site.primary(count=1)
    wait(lambda: info(standby.port, "standby")["standby_state"] == "following", "the standby follows", 60)


def test_status_right_after_a_wrong_url(site):
    cluster = site.cluster(count=1)
    cluster.tool("config", "set", "archive-url", "file://%s/archive" % site.file("no-directory", ""))
    report = site.run("archive", "status", "-p", cluster.port, code=1).stdout
    assert "no restorable point" in report or "failing" in report


@pytest.mark.parametrize("keeps_identity", [False, True])
def test_archive_vanishes_while_the_cluster_is_down(site, keeps_identity):
    cluster = site.primary(count=1)
    node = cluster.nodes[0]
    assert site.client(node.port)("SET key value") == "OK"
    wait_until_archived(cluster)
    node.kill()
    kept = {name for name in site.storage.names() if keeps_identity and name.startswith("identity")}
    for name in set(site.storage.names()) - kept:
        site.storage.delete(name)
    client = site.client(node.start().wait_until_serving().port)
    wait_for_archive_error(cluster, "archive is not at")
    assert "failing" in site.run("archive", "status", "-p", cluster.port, code=1).stdout
    assert set(site.storage.names()) == kept
    # On purpose.
    assert [client("CONFIG", "SET", "archive-url", url) for url in ("", site.storage.url)] == ["OK", "OK"]
    site.compare_with_latest(cluster)


@slow
def test_archive_of_an_idle_cluster_is_deleted(site):
    cluster = site.primary(count=1)
    client = site.client(cluster.port)
    assert client("SET key value") == "OK"
    wait_until_archived(cluster)
    time.sleep(3)  # A late cut would find the loss by itself.
    for name in site.storage.names():
        site.storage.delete(name)
    wait_for_archive_error(cluster, "archive is not at")
    assert "another place" in site.run("archive", "status", "-p", cluster.port, code=1).stdout
    assert client("CONFIG", "SET", "archive-url", "file://" + site.path("next-archive")) == "OK"
    wait_until_archived(cluster)
