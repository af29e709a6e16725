"""Follows the documents on setting up a cluster: runs their commands, and starts nodes with their directives."""

import os
import re

from ..harness import ROOT, SERVER, TOOL, run, wait
from ..harness.resp import log_in
from .production import Production, printed
from .support import NOAUTH
from .test_tls import is_refused


def test_production(site):
    cluster = Production(site, gateway=True)
    output = cluster.shell(cluster.check, cluster.members[0])
    assert "no differences" in output, output
    cluster.join("n4")
    context, password = cluster.context, run("cat", site.path("shop.password")).strip()
    for node in cluster.members:
        assert is_refused(node.port, None) and is_refused(node.tls, None)
        assert log_in(node.tls, tls=context)("GET", "shop:a") == NOAUTH
        assert log_in(node.tls, tls=cluster.certified)("ACL", "WHOAMI") == b"$admin"
        shop = cluster.client(node, "shop", password)
        shop.ok("SET", "shop:a", "1")
        for words in ["GET", "other"], ["FLUSHALL"], ["FUNCTION", "FLUSH"], ["CONFIG", "GET", "*"], ["SKEIN.FORGET", "x"], ["SKEIN.SNAPSHOT", "SYNC", 0]:
            assert shop(*words)[:7] == b"-NOPERM", words
        logins = None, ("shop", password), cluster.token("shop")
        assert [node.request("GET", "/get/shop:a", None, login, context)[0] for login in logins] == [401, 200, 200]
        wait(lambda: '"user":"shop"' in run("cat", node.audit_log), "the user is audited")
        assert [line for line in node.log().splitlines() if re.search("insecure|unencrypted|everybody", line)] == []


def test_systemd_example(site):
    """The commands and directives of docs/operating/deployment.md, without systemd."""
    commands, directives = printed("operating/deployment.md", "systemd")[:2]
    local = lambda text: text.replace("/etc/skein", site.path("etc")).replace("skein:skein", str(os.getuid()))
    script = [line for line in local(commands).splitlines() if not re.match("scripts/build|useradd|.*/etc/systemd", line)]
    run("sh", "-ec", "\n".join(["cd " + ROOT, *script]), env={"PATH": os.path.dirname(TOOL) + ":" + os.environ["PATH"]})
    stock = run("cat", site.path("etc/skein.conf"))
    run(SERVER, site.file("printed.conf", stock + local(directives)), "--check-config")
    members = site.members(3)
    for node in members:
        # Only the names, addresses and directory differ from the document.
        own = ["node-name {name}", "bind *", "port {port}", "cluster-port {peer_port}", "dir {dir}", "wal-max-size 16mb", *node.lines]
        node.lines = ["include " + site.path("printed.conf"), *own]
        node.start()
    run(TOOL, "status", "--wait", "--timeout", 60, "-h", "127.0.0.1", "-p", members[0].port)


def test_scheduled_backups(site):
    """The cron job and the systemd service of docs/operating/full-backups.md, with no more environment than these give."""
    cluster = Production(site)
    node = cluster.members[0]
    cluster.client().ok("SET", "key", "value")
    cron, service, _ = (text.replace("10.0.0.1:6379", "localhost:%d" % node.tls)
                        for text in printed("operating/full-backups.md", "Scheduling backups"))
    *variables, job = cluster.localized(cron).splitlines()
    user, command = job.split(None, 6)[5:]
    assert user == "skein" and "User=skein" in service and "%" not in cron + service
    run("env", "-i", *variables, "sh", "-c", command)
    service = cluster.localized(service)
    for command in re.findall("(?m)^ExecStart=(.*)", service):
        run("env", "-i", "PATH=" + os.path.dirname(TOOL), *re.findall(r"(?m)^Environment=(\S*)$", service), *command.split())
    assert run(TOOL, "backup", "verify", node.backup_dir, "--encryption-key-file", cluster.key_file).count("intact, 1 key") == 2
