"""A cluster is called healthy, and a backup good, only if it is."""

import glob
import json
import os
import subprocess

from .. import nodes
from .production import Production
from .support import TOOL, run, same, trial, wait


def status(*options):
    return json.loads(run(TOOL, "status", "-o", "json", *options, code=None))


@trial
def refused_writes(site):
    """The gateway's node holds no keys, so it must hear of a full memory from the group's leader."""
    cluster = Production(site, 3, "replication-factor 1", "busy-reply-threshold 50", gateway=True)
    options = cluster.options()
    wait(lambda: status(*options)["verdict"] == "healthy", "the cluster is healthy")
    holder = status(*options)["groups"][1]["leader"]
    node = next(node for node in cluster.members if node.name != holder)
    admin = cluster.client(node)
    # Otherwise the group would move away from a full node.
    for other in {"n1", "n2", "n3"} - {holder}:
        admin.ok("SKEIN.DRAIN", other)

    def get(path):
        return node.request("GET", path, None, ("admin", cluster.password), cluster.context)[1].decode()

    def is_told(reason, remedy):
        wait(lambda: json.loads(get("/health")) == {"status": "degraded", "reason": reason}, "/health says " + reason)
        same(admin("SKEIN.HEALTH"), b"$degraded")
        assert b"%s=1" % reason.encode() in admin("INFO")
        assert 'skein_writes_refused{reason="%s"} 1' % reason in get("/metrics")
        wait(lambda: remedy in run(TOOL, "status", *options, code=1), "skein status says " + remedy)
        same(json.loads(get("/api/admin/status"))["writes_refused"], [reason])

    def is_over():
        wait(lambda: json.loads(get("/health")) == {"status": "ok"}, "/health is ok")
        wait(lambda: status(*options)["verdict"] == "healthy", "the cluster is healthy again")

    source = nodes.Redis("--repl-diskless-sync-delay", "0", parent=site.directory)
    site.cleanup.callback(source.stop)
    with open(site.path("import.log"), "w") as log:
        importer = nodes.spawn(site.cleanup, TOOL, "import", "redis://127.0.0.1:%d" % source.port, *options,
                               stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    is_told("import-mode", "until the importer cuts over")
    importer.kill()
    is_told("import-mode", "no importer is connected")
    same(admin("SET", "key", 1)[:9], b"-READONLY")
    run(TOOL, "config", "set", "import-mode", "no", *options)
    is_over()

    admin.ok("SET", "large", "x" * 3_000_000)
    run(TOOL, "config", "set", "maxmemory", "2mb", "--node", holder, *options)
    same(admin("SET", "key", 1)[:4], b"-OOM")
    is_told("memory-full", "-OOM")
    same(admin("DEL", "large"), b":1")
    is_over()

    admin.ok("CLIENT", "PAUSE", 600_000, "WRITE")
    is_told("client-pause", "CLIENT UNPAUSE")
    admin.ok("CLIENT", "UNPAUSE")
    is_over()

    looping = cluster.client(node)
    looping.send(b'EVAL "while true do end" 0\r\n')
    wait(lambda: status(*options)["writes_refused"] == ["busy-script"], "the script is reported")
    admin.ok("SCRIPT", "KILL")
    is_over()


@trial
def removals(site):
    members = site.cluster(3)
    first = members[0]
    options, client = ("-p", first.port), first.client()
    # n5 gets the number 4.
    for name in "n5", "n4":
        members.append(site.node(name, "join 127.0.0.1:%d" % first.port).start().ready())
    run(TOOL, "status", "--wait", *options)
    assert "it is the number of n5" in run(TOOL, "node", "remove", "4", *options, code=1)
    client.ok("SKEIN.TRANSFER", 0, "n1")
    client.ok("SKEIN.FORGET", "n4")
    wait(lambda: [node["name"] for node in status(*options)["nodes"]] == ["n1", "n2", "n3", "n5"], "n4 is gone")

    # Three nodes would be left, but one of them is down.
    run(TOOL, "status", "--wait", *options)
    members[2].kill()
    wait(lambda: client("SKEIN.HEALTH") != b"$healthy" or "down" in run(TOOL, "node", "list", *options), "n3 is missed")
    assert "next failure" in run(TOOL, "node", "remove", "n5", *options, code=1)
    members[2].start().ready()
    run(TOOL, "status", "--wait", *options)
    assert "warning" not in run(TOOL, "node", "remove", "n5", *options)

    run(TOOL, "status", "--wait", *options)
    assert "--yes" in run(TOOL, "node", "remove", "n3", *options, code=1, stdin="y\n")
    for reply, code, count in (b"\n", 1, 3), (b"y\n", 0, 2):
        ours, theirs = os.openpty()
        os.write(ours, reply)
        done = subprocess.run([TOOL, "node", "remove", "n3", "-p", str(first.port)], stdin=theirs, capture_output=True, text=True, timeout=120)
        os.close(ours), os.close(theirs)
        assert done.returncode == code and "each key has 2 copies" in done.stderr, done
        same(len(status(*options)["nodes"]), count)
    run(TOOL, "node", "remove", "n2", "--yes", *options)
    assert "too few nodes: 1 for replication-factor 3" in run(TOOL, "status", "--wait", *options, code=1)
    same([status(*options)["verdict"], client("SKEIN.HEALTH")], ["degraded", b"$degraded"])
    client.ok("CONFIG", "SET", "replication-factor", 1)
    wait(lambda: status(*options)["verdict"] == "healthy", "one copy is what was asked for")


@trial
def shrunken_backups(site):
    node, = site.cluster(1)
    client, folder = node.client(), site.path("backups")
    new = site.node("r1", "initial-cluster r1=127.0.0.1:{peer_port},r2=127.0.0.1:1,r3=127.0.0.1:2")
    new.write()

    def back_up(keys, *options):
        client.ok("FLUSHALL")
        for number in range(keys):
            client.ok("SET", number, "value")
        output = run(TOOL, "backup", folder, "--keep", 1, "-p", node.port, *options)
        listed = json.loads(run(TOOL, "backup", "list", folder, "-o", "json"))["backups"]
        return "warning" in output, [backup["keys"] for backup in listed]

    same(back_up(40), (False, [40]))
    same(client("SKEIN.HEALTH"), b"$healthy", "a standalone node")
    same(back_up(30), (False, [30]))
    same(back_up(0), (True, [0, 30]))
    same(back_up(3), (True, [3, 30]), "another backup does not clear the suspicion")
    good, suspect = sorted(glob.glob(folder + "/2*"))
    run(TOOL, "backup", "verify", "--newest", folder, code=3)
    assert good in run(TOOL, "restore", folder, "--config", new.file, code=2) and not os.path.exists(new.dir)
    assert good in run(TOOL, "export", site.path("dump.rdb"), "--from", folder, code=1)
    assert "3 keys" in run(TOOL, "restore", suspect, "--config", new.file)
    same(back_up(3, "--accept-shrinkage"), (False, [3]))
    run(TOOL, "backup", "verify", "--newest", folder)

    new.start().ready()
    wait(lambda: "too few nodes" in run(TOOL, "status", "-p", new.port, code=None), "the restored node misses the others")
