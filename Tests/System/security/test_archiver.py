"""The archiver that the nodes keep running, on a cluster that follows the production checklist."""

import json
import os
import re

from ..harness import TOOL, run, wait
from ..harness.resp import log_in
from .production import Production


def archivers(members):
    """The node and the process id of each archiver that runs."""
    return [(node, pid) for node in members for pid in re.findall(r"archiver-started\W+pid\W+(\d+)", node.log())
            if os.path.exists("/proc/" + pid)]


def test_needs_no_credentials(site):
    # With one replica of each group, most data reaches the archiver from other nodes.
    cluster = Production(site, 3, "initial-groups 3", "replication-factor 1")
    admin = cluster.client()

    def write_and_await_archive(host=None):
        for number in range(30):
            admin.ok("SET", "key%d" % number, os.urandom(50000))

        def is_archived():
            output = run("sh", "-c", '"$@" || true', "sh", TOOL, "status", "-o", "json", *cluster.options())
            archive = json.loads(output)["archive"]
            return archive["last_cut_time"] and archive["lag_ms"] == 0 and host in (None, archive["node"])
        wait(is_archived, "the archive has all writes")

    assert admin("CONFIG", "SET", "archive-url", "s3://user:hunter2@bucket")[:4] == b"-ERR"
    admin.ok("CONFIG", "SET", "archive-url", "file://" + site.path("archive"))
    write_and_await_archive()
    (host, pid), = archivers(cluster.members)
    other = next(node for node in cluster.members if node is not host)
    password = re.search(r"SKEIN_PASSWORD=(\w+)", run("cat", "/proc/%s/environ" % pid))[1]
    impostor = cluster.client(host, "skein archiver", password)
    for words in ["SET", "a", 1], ["CONFIG", "GET", "*"], ["SKEIN.ASK", "ALL", "CONFIG", "SET", "timeout", 1]:
        assert impostor(*words)[:7] == b"-NOPERM", words
    assert log_in(other.tls, tls=cluster.context)("AUTH", "skein archiver", password)[:10] == b"-WRONGPASS"
    visible = host.log() + run("cat", "/proc/%s/cmdline" % pid, *[node.audit_log for node in cluster.members])
    assert [word for word in (password, "hunter2", "skein.archive") if word in visible] == []

    admin.ok("ACL", "SETUSER", "partial", "on", ">x", "+@all", "~some*")
    for relay in [], ["SKEIN.ASK", "ALL"]:
        assert cluster.client(host, "partial", "x")(*relay, "SKEIN.ARCHIVE", "ENTRIES", 1, 1, 9)[:7] == b"-NOPERM"

    cluster.client(host).ok("SKEIN.TRANSFER", 0, other.name)
    wait(lambda: [node for node, _ in archivers(cluster.members)] == [other], "the archiver has moved")
    write_and_await_archive(other.name)
    admin.ok("CONFIG", "SET", "archive-url", "")
    wait(lambda: not archivers(cluster.members), "the archiver has ended")
