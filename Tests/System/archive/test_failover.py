"""Standbys that compete, or fall behind. `runbooks.lost_region` measures a promotion."""

import concurrent.futures
import os
import signal

from ..harness import wait
from .load import Load, overrun_the_log, regroup
from .support import digest, helpers, wait_until_archived


def test_two_promotions_at_once(site):
    """The primary lives on, so its archiver competes for the next manifest, too."""
    primary = site.primary("initial-groups 4", "archive-interval 100", count=1)
    standbys = [site.standby(count=site.size(1, 3)) for _ in range(2)]
    load = Load(primary)
    load.run_for(1)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda each: site.run("promote", "-p", each.port, code=None), standbys))
    assert sorted(done.returncode for done in results) == [0, 1], results
    winner, loser = standbys[::-1 if results[0].returncode else 1]
    assert "another cluster was promoted" in site.run("promote", "-p", loser.port, code=1).stderr
    wait(lambda: load.run_for(0.3) or "promoted" in (site.status(primary)["error"] or ""), "the primary has noticed")
    load.finish()
    with site.restored() as (client, cut_time):
        assert load.judge(site.client(winner.port), cut_time) == load.judge(client), "the winner's count, and the archive's"
    assert [site.client(each.port)("SET new write").split()[0] for each in (winner, loser)] == ["OK", "READONLY"]
    assert [site.listing()["promoted"], site.verify()["problems"]] == [True, []]


def test_promotion_is_cancelled(site):
    """It stays pending, because there is no archive."""
    standby = site.cluster("standby-of " + site.storage.url, count=1)
    for url in "file://" + site.path("other"), "":
        (promote := site.tool("promote", "-p", standby.port, "--timeout", 30)).wait_for("waiting")
        standby.tool("config", "set", "standby-of", url)
        promote.wait_for("cancelled")
        assert promote.process.wait() == 1


def test_promotion_is_resumed_with_a_frozen_follower(site):
    site.primary(count=1)
    standby = site.standby(count=1)
    os.kill(follower := helpers(standby)[0], signal.SIGSTOP)
    try:
        assert "still in progress" in site.run("promote", "-p", standby.port, "--timeout", 0, code=1).stderr
        (promote := site.tool("promote", "-p", standby.port)).wait_for("already in progress")
    finally:
        os.kill(follower, signal.SIGKILL)
    promote.wait_for("promoted in")
    assert [promote.process.wait(), site.client(standby.port)("SET new write")] == [0, "OK"]


def test_standby_through_regrouping_kills_and_a_gap(site):
    primary, standby = site.primary("initial-groups 3", "wal-max-size 16mb", count=1), site.standby("initial-groups 2")
    load, client = Load(primary, tellers=1), site.client(primary.port)
    assert client("SET", "deleted in the gap", 1) == "OK"
    for command, node in zip(["SKEIN.SPLIT", "SKEIN.MERGE"] * site.size(1, 3), standby.nodes * 2):
        regroup(primary, command)
        load.run_for(1)
        standby.crash(node)
    site.storage.fail()
    assert client("DEL", "deleted in the gap") == 1
    overrun_the_log(client, 48)
    site.storage.heal()
    load.finish()
    wait_until_archived(primary)
    assert len(site.listing()["gaps"]) == 1
    reader = site.client(standby.port)
    wait(lambda: reader("GET bulk:7") == client("GET bulk:7"), "the standby has crossed the gap", 60)
    site.run("promote", "-p", standby.port)
    assert digest(reader) == digest(client)
