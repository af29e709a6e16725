"""An idle primary differs from one that has abandoned its archive. Clocks that are ahead stand in for minutes of waiting."""

import contextlib
import os
import signal
import subprocess
import time

from ..harness import TOOL, nodes, wait
from ..harness.marks import slow
from ..harness.resp import info
from .support import clock_ahead, helpers, time_of
from .test_following import wait_for_error


def start_archiver(site, cleanup, cluster):
    nodes.spawn(cleanup, TOOL, "archive", "run", "-p", str(cluster.port), site.storage.url, env=site.environment, stdin=subprocess.DEVNULL)


def pair_ten_minutes_later(site):
    primary = site.primary("initial-groups 2", "archive-interval 100", count=1)
    site.environment = site.environment | clock_ahead("+10m")
    standby = site.standby("initial-groups 1", count=1)
    wait_for_error(standby, "no heartbeat")
    return primary, standby


@slow
def test_idle_primary(site):
    primary, standby = pair_ten_minutes_later(site)
    with contextlib.ExitStack() as cleanup:
        for pid in helpers(primary):
            os.kill(pid, signal.SIGSTOP)
            cleanup.callback(os.kill, pid, signal.SIGCONT)
        start_archiver(site, cleanup, primary)
        wait(lambda: not info(standby.port, "standby")["standby_error"], "the warning ends", 60)
        promoted = site.report("promote", "-p", standby.port)
    assert promoted["complete_at"] == round(time_of(site.listing()["complete_at"]) * 1000)
    assert promoted["complete_at"] >= promoted["time"] + 600_000, promoted


@slow
def test_abandoned_archive(site):
    primary, standby = pair_ten_minutes_later(site)
    client = site.client(primary.port)
    assert [client("CONFIG", "SET", "archive-url", ""), client("SET lost 1")] == ["OK", "OK"]
    manifests = site.storage.names("manifests/")
    start_archiver(site, site.cleanup, primary)
    wait(lambda: site.storage.names("manifests/") != manifests, "a stray archiver has claimed the archive")
    time.sleep(2)
    assert "heartbeat" not in site.storage.names()
    assert "no heartbeat" in site.run("status", "-p", standby.port, code=None).stdout
    promoted = site.report("promote", "-p", standby.port)
    assert promoted["complete_at"] == promoted["time"]
