"""A standby while clocks are corrected, and a standby of a standby."""

import os
import pathlib
import signal

import pytest

from ..harness import wait
from ..harness.resp import Error, info
from .support import clock_ahead, helpers, wait_until_archived
from .test_following import catch_up, pair


@pytest.mark.parametrize(("wrong", "offset"), [("primary", "-1h"), ("standby", "+1h")])
def test_clock_is_corrected(site, wrong, offset):
    if site.storage.url.startswith("s3:"):
        pytest.skip("S3 refuses the signatures of a wrong clock")
    right, clock = site.environment, site.file("clock", offset)
    faked = right | clock_ahead(offset) | {"FAKETIME_TIMESTAMP_FILE": clock, "FAKETIME_CACHE_DURATION": "1"}
    del faked["FAKETIME"]
    site.environment = faked if wrong == "primary" else right
    primary = site.primary("initial-groups 2", "archive-interval 100", count=1)
    site.environment = faked if wrong == "standby" else right
    standby = site.standby("initial-groups 1", count=1)
    site.environment = right
    writer, reader = site.client(primary.port), site.client(standby.port)
    assert writer.many([["SET", "session", "v", "EX", 1800], ["HSETEX", "h", "EX", 1800, "FIELDS", 1, "f", "v"]]) == ["OK", 1]
    catch_up(writer, reader)
    site.file("clock", "+0")
    {"primary": primary, "standby": standby}[wrong].nodes[0].logs("date-changed")
    catch_up(writer, reader)
    wait_until_archived(primary)
    site.run("promote", "-p", standby.port)
    lives = [reader("TTL session"), reader("HTTL h FIELDS 1 f")[0]]
    assert all(1500 < life <= 1801 for life in lives), lives


def test_tenants_on_a_standby_of_a_standby(site):
    url = "file://" + site.path("second-archive")
    _, middle, writer, _ = pair(site, "archive-url " + url, "archive-interval 100")

    def etcd(client, *words):
        reply = client("SKEIN.ETCD", *words)
        assert not isinstance(reply, Error), (words, reply)
        return reply

    def put(tenant, key, lease=0):
        return etcd(writer, "WRITE", tenant, 0, 1, 0, "PUT", key, os.urandom(8), lease, "")[0]

    def state(client, tenant):
        status = etcd(client, "STATUS", tenant)[2]
        return (etcd(client, "READ", tenant, 0, 1, 0, "RANGE", "\0", "\0", 0, 0, "")[2][1][0][1:], etcd(client, "LEASES", tenant)[2],
                status[status.index(b"quota") + 1])

    for lease in 1, 2, 3:
        etcd(writer, "GRANT", "t", lease, 600)
        put("t", "leased%d" % lease, lease)
    etcd(writer, "CONFIGURE", "t", "QUOTA", 1234567)
    etcd(writer, "IMPORT", "unfinished", 7, "BEGIN")
    last = site.cluster("standby-of " + url, count=1)
    wait(lambda: info(last.port, "standby").get("standby_state") == "following", "the second standby follows", 60)
    reader = site.client(last.port)
    catch_up(writer, reader)
    # A new follower copies the tenant anew, and keeps no trace of a key that was deleted before.
    os.kill(next(pid for pid in helpers(middle) if b"follow" in pathlib.Path("/proc/%d/cmdline" % pid).read_bytes()), signal.SIGKILL)
    etcd(writer, "REVOKE", "t", 1)
    catch_up(writer, reader)
    etcd(writer, "REVOKE", "t", 2)
    put("t", "leased3")
    revision = put("t", "new")
    catch_up(writer, reader)
    site.run("promote", "-p", last.port)
    assert state(reader, "t") == state(writer, "t")
    assert etcd(reader, "STATUS", "t")[0] >= revision + 10**9
    site.run("promote", "-p", middle.port)
    assert "being imported" in site.client(middle.port)("SKEIN.ETCD GRANT unfinished 1 600"), "half a tenant passes for an empty one"
