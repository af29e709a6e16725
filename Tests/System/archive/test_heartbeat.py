"""An idle primary differs from one that has abandoned its archive. Clocks that are ahead stand in for minutes of waiting."""

import subprocess
import time

from ..harness import TOOL, nodes, wait
from ..harness.marks import slow
from ..harness.resp import info
from .support import clock_ahead, destroy, time_of
from .test_following import wait_for_error


def start_archiver(site, cleanup, cluster):
    nodes.spawn(cleanup, TOOL, "archive", "run", "-p", str(cluster.port), site.storage.url, env=site.environment, stdin=subprocess.DEVNULL)


def pair_ten_minutes_later(site):
    primary = site.primary("initial-groups 2", "archive-interval 100", count=1)
    site.environment = site.environment | clock_ahead("+10m")
    standby = site.standby("initial-groups 1", count=1)
    wait_for_error(standby, "no heartbeat")
    return primary, standby


def test_lag_of_an_idle_and_of_a_lost_primary(site):
    primary = site.primary(count=1)
    standby = site.standby(count=1)

    def lag():
        return int(info(standby.port, "standby")["standby_lag_ms"]) / 1000
    cut = time_of(site.listing()["ranges"][0]["to"])
    wait(lambda: time.time() - lag() > cut + 4, "the standby has seen a heartbeat", 40)
    lost = destroy(primary)
    wait(lambda: b"standby-lagging" in site.client(standby.port)("SKEIN.HEALTH WITHREASONS"), "the standby warns", 30)
    assert time.time() - lost <= lag()
    promoted = site.report("promote", "-p", standby.port)
    assert promoted["complete_at"] == round(time_of(site.listing()["complete_at"]) * 1000) >= promoted["time"] + 5000


@slow
def test_abandoned_archive(site):
    primary, standby = pair_ten_minutes_later(site)
    client = site.client(primary.port)
    assert [client("CONFIG", "SET", "archive-url", ""), client("SET lost 1")] == ["OK", "OK"]
    abandoned = time.time()
    manifests = site.storage.names("manifests/")
    start_archiver(site, site.cleanup, primary)
    wait(lambda: site.storage.names("manifests/") != manifests, "a stray archiver has claimed the archive")
    time.sleep(7)
    assert "no heartbeat" in site.run("status", "-p", standby.port, code=None).stdout
    promoted = site.report("promote", "-p", standby.port)
    assert promoted["complete_at"] <= abandoned * 1000
